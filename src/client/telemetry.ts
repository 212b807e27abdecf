// What a client reports about itself: log messages, and spans for OpenTelemetry if the program has installed its API.

import type { Span } from "@opentelemetry/api";
import { LockError } from "./errors.cts";
import type { Logger } from "./options.ts";
import { version } from "./version.ts";

/** The message is only made if the logger has this level. */
export type Log = (level: keyof Logger, message: () => string) => void;

/** The logger is called later, so that an exception in it cannot interrupt the client. */
export const newLog =
  (logger: Logger | undefined): Log =>
  (level, message) => {
    if (logger?.[level] !== undefined) queueMicrotask(() => logger[level]?.(`lockmgr: ${message()}`));
  };

/** Calls `run` in a new span, which is the active one until `run` has ended. */
export type Trace = <Result>(
  name: string,
  locks: readonly string[],
  run: (span?: Span) => Promise<Result>,
) => Promise<Result>;

interface Telemetry {
  readonly trace: Trace;
  /** The W3C `traceparent` of the active span, if there is one. */
  readonly traceparent: () => string | undefined;
}

export async function loadTelemetry(): Promise<Telemetry> {
  const api = await import("@opentelemetry/api").catch((error: NodeJS.ErrnoException) => {
    if (error.code?.endsWith("MODULE_NOT_FOUND")) return null;
    throw error;
  });
  if (api === null) return { trace: (_name, _locks, run) => run(), traceparent: () => undefined };
  const tracer = api.trace.getTracer("lockmgr", version);
  const traceparent = (): string | undefined => {
    const context = api.trace.getSpanContext(api.context.active());
    if (context === undefined || !api.trace.isSpanContextValid(context)) return undefined;
    return `00-${context.traceId}-${context.spanId}-0${context.traceFlags & api.TraceFlags.SAMPLED}`;
  };
  const trace: Trace = (name, locks, run) =>
    tracer.startActiveSpan(name, { attributes: { "lockmgr.locks": [...locks] } }, async (span) => {
      try {
        return await run(span);
      } catch (error) {
        span.setAttribute("error.type", error instanceof LockError ? error.code : "_OTHER");
        span.setStatus({ code: api.SpanStatusCode.ERROR, message: error instanceof Error ? error.message : "" });
        throw error;
      } finally {
        span.end();
      }
    });
  return { trace, traceparent };
}
