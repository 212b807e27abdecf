// The spans of requests, and their export by OTLP. The SDK of OpenTelemetry samples, keeps a bounded queue of spans, and
// drops them if the collector does not take them. No request waits for an export.

import type { IncomingHttpHeaders } from "node:http";
import {
  type Attributes,
  type Context,
  defaultTextMapGetter,
  type HrTime,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
} from "@opentelemetry/api";
import { millisToHrTime, setGlobalErrorHandler, W3CTraceContextPropagator } from "@opentelemetry/core";
import { defaultResource, detectResources, envDetector, resourceFromAttributes } from "@opentelemetry/resources";
import {
  BatchSpanProcessor,
  ParentBasedSampler,
  type SpanExporter,
  TraceIdRatioBasedSampler,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import type { CallId, ClientsToGateway, Timed, Timing } from "../../actors/core/messages.ts";
import type { Instant } from "../../actors/core/scalars.ts";
import { type Operation, outcomeName, type Result } from "../../actors/formats/operations.ts";
import type { OtlpProtocol, Settings, Tracing } from "../../config/settings.ts";
import type { ActorContext } from "../../host/io-actor.ts";
import { limitLines } from "../../host/logger.ts";
import { wallOffset } from "../../host/timers.ts";
import { locksOf } from "../security/rights.ts";
import type { Stage } from "./stages.ts";

interface Spans {
  /** Begins the span of a call. Returns its `traceparent`, or null if it is not sampled. */
  readonly begin: (
    request: Extract<ClientsToGateway, { type: "request" }>,
    headers?: IncomingHttpHeaders,
  ) => string | null;
  /** Adds the stages to the span of a call. A request that another node has forwarded gets a span of its own. */
  readonly addStages: (timed: Timed, stages: readonly Stage[]) => void;
  readonly end: (response: { readonly call: CallId; readonly result: Result }) => void;
  readonly cancel: (call: CallId) => void;
  readonly stop: () => Promise<void>;
}

/** The span of a call that has not ended. */
interface OpenSpan {
  readonly span: Span;
  /** When the request began to wait for its locks. */
  queuedAt: Instant | null;
}

const exporters: Readonly<Record<OtlpProtocol, () => Promise<{ OTLPTraceExporter: new () => SpanExporter }>>> = {
  "http/protobuf": () => import("@opentelemetry/exporter-trace-otlp-proto"),
  "http/json": () => import("@opentelemetry/exporter-trace-otlp-http"),
  grpc: () => import("@opentelemetry/exporter-trace-otlp-grpc"),
};

/** How long a node that stops waits for the collector. */
const stopMsMax = 1_000;
/** Requests can wait for hours. Beyond this number of open spans, a thread traces no further calls. */
const openSpansMax = 10_000;

const propagator = new W3CTraceContextPropagator();

const contextIn = (headers: IncomingHttpHeaders = {}): Context =>
  propagator.extract(ROOT_CONTEXT, headers, defaultTextMapGetter);

const timeOf = (moment: Instant): HrTime => millisToHrTime(moment + wallOffset());

export async function openSpans(
  { settings, log, now }: ActorContext<"clients">,
  { protocol, ratio, isParentBased, batch, spanLimits }: Tracing,
): Promise<Spans> {
  const { OTLPTraceExporter } = await exporters[protocol]();
  // grpc-js would reach even a collector on this machine through a proxy, with the tokens in its headers.
  const exceptions = process.env.no_grpc_proxy || process.env.no_proxy;
  process.env.no_grpc_proxy = ["localhost", "127.0.0.0/8", "::1", ...(exceptions ? [exceptions] : [])].join(",");
  const warn = limitLines(log, { linesMax: 1 });
  const reportLoss = (error: unknown): void => warn({ problem: problemOf(error) }, "spans could not be exported");
  setGlobalErrorHandler(reportLoss);
  const root = new TraceIdRatioBasedSampler(ratio);
  const provider = new TracerProvider({
    resource: resourceOf(settings),
    sampler: isParentBased ? new ParentBasedSampler({ root }) : root,
    spanLimits,
    spanProcessors: [new BatchSpanProcessor({ exporter: new OTLPTraceExporter(), ...batch })],
  });
  const tracer = provider.getTracer("lockmgr", settings.version);
  const open = new Map<CallId, OpenSpan>();

  const startRequest = (operation: Operation, from: Instant, parent: Context): Span => {
    const attributes = { "lockmgr.locks": [...locksOf(operation)] };
    const options = { kind: SpanKind.SERVER, startTime: timeOf(from), attributes };
    return tracer.startSpan(`lockmgr.node.${operation.type}`, options, parent);
  };
  const addChild = (parent: Span, name: string, from: Instant, until: Instant): void =>
    tracer
      .startSpan(`lockmgr.${name}`, { startTime: timeOf(from) }, trace.setSpan(ROOT_CONTEXT, parent))
      .end(timeOf(until));
  const endCall = (call: CallId, result: Result | null): void => {
    const opened = open.get(call);
    if (opened === undefined) return;
    open.delete(call);
    const until = now();
    if (opened.queuedAt !== null) addChild(opened.span, "wait", opened.queuedAt, until);
    endRequest(opened.span, result, until);
  };

  return {
    begin: ({ call, operation, receivedAt = now() }, headers) => {
      if (open.size >= openSpansMax) return null;
      const span = startRequest(operation, receivedAt, contextIn(headers));
      if (!span.isRecording()) return null;
      open.set(call, { span, queuedAt: null });
      const { traceId, spanId } = span.spanContext();
      return `00-${traceId}-${spanId}-01`;
    },
    addStages: ({ call, trace: traceparent, timing }, stages) => {
      if (!traceparent) return;
      const { operation, result, receivedAt, endedAt } = timing;
      const opened = call === undefined ? undefined : open.get(call);
      const isForwarded = call === undefined;
      const span = isForwarded ? startRequest(operation, receivedAt, contextIn({ traceparent })) : opened?.span;
      if (span === undefined) return;
      span.setAttributes(attributesOf(timing));
      for (const { name, from, until } of stages) addChild(span, name, from, until);
      if (isForwarded) endRequest(span, result, endedAt);
      else if (opened !== undefined && result?.type === "queued") opened.queuedAt = endedAt;
    },
    end: ({ call, result }) => endCall(call, result),
    cancel: (call) => endCall(call, null),
    stop: async () => {
      for (const call of open.keys()) endCall(call, { type: "refused", refusal: "stopping" });
      const late = new Promise((resolve) => setTimeout(resolve, stopMsMax).unref());
      await Promise.race([provider.shutdown().catch(reportLoss), late]);
    },
  };
}

/** OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES take precedence. */
function resourceOf({ version, config: { node, cluster } }: Settings) {
  const own = resourceFromAttributes({
    "service.name": "lockmgr",
    "service.version": version,
    "service.instance.id": node.nodeId,
    "lockmgr.cluster": cluster.clusterId,
    "lockmgr.region": cluster.regionId,
  });
  return defaultResource()
    .merge(own)
    .merge(detectResources({ detectors: [envDetector] }));
}

const attributesOf = ({ requestId, attempts, sent }: Timing): Attributes => ({
  "lockmgr.request_id": requestId,
  "lockmgr.attempts": attempts,
  "lockmgr.leader": sent?.to,
});

/** A held lock is an outcome like any other. Only a refusal is an error of the service. */
function endRequest(span: Span, result: Result | null, until: Instant): void {
  const outcome = outcomeName(result);
  span.setAttribute("lockmgr.outcome", outcome);
  if (result?.type === "refused") span.setAttribute("error.type", outcome).setStatus({ code: SpanStatusCode.ERROR });
  span.end(timeOf(until));
}

/** An error of a connection to several addresses has only a code. */
const problemOf = (error: unknown): string =>
  (error as Error).message || String((error as NodeJS.ErrnoException).code ?? error);
