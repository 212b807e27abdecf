// Tells where the time of requests went: in the log for slow requests, and in spans for sampled ones. It sits between
// `clients` and the gateway, so all interfaces share it. The modules of OpenTelemetry are loaded only if tracing is on.

import type { IncomingHttpHeaders } from "node:http";
import type { ClientsToGateway, GatewayToClients, Timed } from "../../actors/core/messages.ts";
import { between } from "../../actors/core/scalars.ts";
import { outcomeName } from "../../actors/formats/operations.ts";
import { batchTimesOf } from "../../host/batch-times.ts";
import type { ActorContext } from "../../host/io-actor.ts";
import { limitLines } from "../../host/logger.ts";
import { locksOf } from "../security/rights.ts";
import { type Stage, stagesOf } from "./stages.ts";

export interface RequestObserver {
  /** Sends a message to the gateway. `headers` may contain the trace context of a request. */
  readonly post: (message: ClientsToGateway, headers?: IncomingHttpHeaders) => void;
  readonly timed: (message: Timed) => void;
  /** Null while tracing is off. */
  readonly responded: ((message: Extract<GatewayToClients, { type: "responded" }>) => void) | null;
  /** Exports the remaining spans. */
  readonly stop: () => Promise<void>;
}

/** How many requests that are not slow are logged per second at the level `debug`. */
const debugLinesMax = 100;

export async function openRequestObserver(actor: ActorContext<"clients">): Promise<RequestObserver> {
  const { settings, log, instance, batchTimes } = actor;
  const { nodeId, slowRequestMs = Number.POSITIVE_INFINITY } = settings.config.node;
  const { tracing } = settings;
  const spans = tracing === null ? null : await (await import("./spans.ts")).openSpans(actor, tracing);
  const logSlow = limitLines(log);
  const logOther = limitLines(log, { level: "debug", linesMax: debugLinesMax });
  const debugLevel = log.levels.values.debug as number;
  const isDebugging = (): boolean => log.levelVal <= debugLevel;
  return {
    post: (message, headers) => {
      if (message.type === "cancelled") spans?.cancel(message.call);
      if (message.type !== "request") return actor.post("gateway", message);
      const trace = spans?.begin(message, headers) ?? (isDebugging() ? "" : null);
      actor.post("gateway", trace === null ? message : { ...message, trace });
    },
    timed: (message) => {
      // All instances receive the reports that belong to no call.
      if (message.call === undefined && instance > 0) return;
      const { timing } = message;
      const stages = stagesOf(timing, nodeId, (attempt) => batchTimesOf(batchTimes, attempt));
      if (between(timing.receivedAt, timing.endedAt) >= slowRequestMs) logSlow(lineOf(message, stages), "slow request");
      else if (isDebugging()) logOther(lineOf(message, stages), "request");
      spans?.addStages(message, stages);
    },
    responded: spans?.end ?? null,
    stop: async () => spans?.stop(),
  };
}

const rounded = (ms: number): number => Math.round(ms * 10) / 10;

function lineOf({ timing, forwardedBy, trace }: Timed, stages: readonly Stage[]): object {
  const { operation, requestId, result, sent, attempts, receivedAt, endedAt } = timing;
  const [slowest] = stages.toSorted((a, b) => between(b.from, b.until) - between(a.from, a.until));
  return {
    operation: operation.type,
    locks: locksOf(operation),
    outcome: outcomeName(result),
    totalMs: rounded(between(receivedAt, endedAt)),
    slowest: slowest?.name,
    stagesMs: Object.fromEntries(stages.map(({ name, from, until }) => [name, rounded(between(from, until))])),
    leader: sent?.to,
    forwardedBy,
    attempts,
    requestId,
    traceId: trace?.split("-")[1],
  };
}
