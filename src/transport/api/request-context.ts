// What the calls of all interfaces share: the services of the node that they use, and the time that a request may take.

import type { IncomingHttpHeaders } from "node:http";
import type { Inspection } from "../../actors/core/actor.ts";
import type { ClientsToGateway, OwnCluster } from "../../actors/core/messages.ts";
import { type Millis, millis, type WallTime } from "../../actors/core/scalars.ts";
import type { LinkView } from "../../actors/formats/members.ts";
import type { ClusterStatus } from "../../actors/formats/operations.ts";
import type { Settings } from "../../config/settings.ts";
import type { LimitHits } from "../limit-hits.ts";
import type { Access } from "../security/access.ts";
import type { Audit } from "../security/audit.ts";
import type { CutOff } from "./cut-off.ts";
import { refusalMessage } from "./error-messages.ts";
import type { Metrics } from "./metrics.ts";
import type { Regions } from "./regions.ts";
import type { Failure } from "./status-codes.ts";
import type { StreamContext } from "./stream.ts";

/** What the implementation of every call needs. */
export interface RequestContext extends StreamContext {
  readonly settings: Settings;
  /** `headers` may contain the trace context of a request. They are read only if tracing is on. */
  readonly post: (message: ClientsToGateway, headers?: IncomingHttpHeaders) => void;
  /** The time of day, for the times that responses and the history show. */
  readonly wallNow: () => WallTime;
  /** The latest cluster status of this node; null until there is one. */
  readonly clusterStatus: () => ClusterStatus | null;
  readonly cutOff: Pick<CutOff, "watches" | "failure">;
  /** The cluster that this node belongs to; null until it has loaded its log. */
  readonly cluster: () => OwnCluster | null;
  readonly access: Access;
  readonly audit: Audit;
  readonly limitHits: LimitHits;
  /** For the calls that a server rejects before they reach their method. */
  readonly meter: Metrics["meter"];
  /** The level of the log. `set` resolves when all threads use it. */
  readonly logLevel: {
    readonly get: () => Settings["logLevel"];
    readonly set: (level: Settings["logLevel"]) => Promise<void>;
  };
  readonly regions: Pick<Regions, "views" | "voters">;
  /** The connections to the other voters. */
  readonly links: () => Promise<readonly LinkView[]>;
  /** The state that each actor reports, once all have started. */
  readonly inspectNode: () => Promise<Readonly<Record<string, Inspection>>>;
}

/**
 * Whether a request with this delay may have outlived its outcome. Outcomes last at least this long at the highest rate
 * of writes. Client libraries renew more often, so their requests are not suspected without a fault.
 */
export const isLongDelay = (delayMs: number): boolean => delayMs >= 10_000;

/** The memory that a request needs in addition to its encoded size. */
export const requestBytesExtra = 64;

/** The error of calls that arrive while the node shuts down. */
export const stopping: Failure = { reason: "stopping", message: refusalMessage("stopping", null) };

/**
 * How long a request is tried if its client waits for `left` ms: a little less, so that the response arrives in time.
 */
export function budgetWithin(left: number, { requestMsMax }: Pick<Settings, "requestMsMax">): Millis {
  if (left >= requestMsMax) return requestMsMax;
  return millis(Math.max(0, Math.floor(left - Math.min(50, left / 10))));
}

/** Concurrent calls get the result of a single one. */
export function shared<Result>(run: () => Promise<Result>): () => Promise<Result> {
  let running: Promise<Result> | null = null;
  return () => {
    running ??= run().finally(() => {
      running = null;
    });
    return running;
  };
}
