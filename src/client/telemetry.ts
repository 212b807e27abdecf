// What a client reports about itself: log messages, and spans for OpenTelemetry if the program has set it up.

import type { ContextManager, Span, SpanStatusCode, TraceFlags, TracerProvider } from "@opentelemetry/api";
import type { Logger } from "./api/options.ts";
import { LockError } from "./errors.cts";
import { outcomeOf } from "./locks/observer.ts";
import { version } from "./version.ts";

/** The message is only made if the logger has this level. */
export type Log = (level: keyof Logger, message: () => string) => void;

/** Calls `run` in a new span, which is the active one until `run` has ended. */
export type Trace = <Result>(
  name: string,
  locks: readonly string[],
  run: (span?: Span) => Promise<Result>,
) => Promise<Result>;

interface Registered {
  readonly trace?: TracerProvider;
  readonly context?: ContextManager;
}

// All copies of `@opentelemetry/api` 1.x in a process find each other through these two symbols. An import of the
// package would fail in a bundler if it is missing, and at run time if it is outside the bundle.
const apiKey = Symbol.for("opentelemetry.js.api.1");
const spanKey = Symbol.for("OpenTelemetry Context Key SPAN");
const sampled: TraceFlags.SAMPLED = 1;
const failed: SpanStatusCode.ERROR = 2;

/** Read for each call, because a program may set up tracing after it has connected. */
const registered = (): Registered | undefined => (globalThis as { [apiKey]?: Registered })[apiKey];

/** The W3C `traceparent` of the active span, if there is a valid one. */
export function traceparent(): string | undefined {
  try {
    const span = registered()?.context?.active().getValue(spanKey) as Span | undefined;
    if (span === undefined) return undefined;
    const { traceId, spanId, traceFlags } = span.spanContext();
    const ids = `${traceId}-${spanId}`;
    return /^(?!0+-)[\da-f]{32}-(?!0+$)[\da-f]{16}$/i.test(ids) ? `00-${ids}-0${traceFlags & sampled}` : undefined;
  } catch {
    // A broken tracer must not hold back a release: the lock would be renewed for ever.
    return undefined;
  }
}

export const trace: Trace = (name, locks, run) => {
  const tracer = registered()?.trace?.getTracer("lockmgr", version);
  if (tracer === undefined) return run();
  return tracer.startActiveSpan(name, { attributes: { "lockmgr.locks": [...locks] } }, async (span) => {
    try {
      return await run(span);
    } catch (error) {
      // A skipped job is no failure. In the span of a hold, the function has thrown this error.
      if (name === "lockmgr.acquire" && outcomeOf(error) === "busy") span.setAttribute("lockmgr.outcome", "busy");
      else {
        span.setAttribute("error.type", error instanceof LockError ? error.code : "_OTHER");
        span.setStatus({ code: failed, message: error instanceof Error ? error.message : "" });
      }
      throw error;
    } finally {
      span.end();
    }
  });
};
