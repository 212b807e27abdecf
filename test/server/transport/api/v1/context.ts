// A request context that collects the messages to the gateway, and builders for requests and views of the native
// interface.

import type { ClientsToGateway } from "../../../../../src/actors/core/messages.ts";
import { fencingToken, instant, leaseId, logIndex, millis, wallTime } from "../../../../../src/actors/core/scalars.ts";
import type {
  Blocker,
  GrantView,
  LockEvent,
  LockView,
  WaitEdge,
} from "../../../../../src/actors/formats/operations.ts";
import type { Settings } from "../../../../../src/config/settings.ts";
import { newAdmission } from "../../../../../src/transport/api/admission/admission.ts";
import { newCutOff } from "../../../../../src/transport/api/cut-off.ts";
import { newMetrics } from "../../../../../src/transport/api/metrics.ts";
import type { RequestContext } from "../../../../../src/transport/api/request-context.ts";
import { newCalls } from "../../../../../src/transport/api/requests/calls.ts";
import { OpenStreams } from "../../../../../src/transport/api/stream.ts";
import type { NativeMethod } from "../../../../../src/transport/api/v1/native-methods.ts";
import type { AcquireRequest } from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { LimitHits } from "../../../../../src/transport/limit-hits.ts";
import { acquireRequest as acquireLocks, under } from "../../../../cluster/clients/native-calls.ts";
import { access, audit } from "../../security/callers.ts";
import { holder, machine, settings } from "../scripted-gateway.ts";

export const arrivedAt = wallTime(1_700_000_000_000);

export const ownCluster = { type: "cluster", uid: "ours", isMember: true, waitingReason: null } as const;
/** A ticket of that cluster. Tickets wait in queues during an upgrade, so never change this text. */
export const recordedTicket = "lmt1rgvsnp0zxWMAAAAAAAAACZD-njCQKbT0BVyqZLU9";

export function openContext(changes: Partial<Settings> = {}) {
  const messages: ClientsToGateway[] = [];
  const post = (message: ClientsToGateway): void => void messages.push(message);
  let at = 0;
  const now = () => instant(at);
  const context: RequestContext = {
    settings: settings(changes),
    post,
    now,
    admission: newAdmission(settings(changes), now, machine),
    wallNow: () => arrivedAt,
    calls: newCalls(post),
    streams: new OpenStreams(),
    clusterStatus: () => null,
    cutOff: newCutOff(settings(changes).requestMsMax),
    regions: { views: () => [], voters: () => 1 },
    links: async () => [],
    inspectNode: async () => ({}),
    cluster: () => null,
    access,
    logLevel: { get: () => "info", set: async () => undefined },
    audit,
    limitHits: new LimitHits(now),
    meter: newMetrics().meter,
  };
  const advance = (ms: number): void => {
    at += ms;
  };
  return { context, messages, advance };
}

export const acquireRequest = (changes: Partial<AcquireRequest> = {}): AcquireRequest =>
  acquireLocks(["a lock"], { owner: "me", under: under(7n), ...changes });

/** A request with these fields, and the defaults for all others. */
export const requestOf = <Request>({ codec }: NativeMethod<Request, unknown>, fields: Partial<Request>): Request => ({
  ...codec.decode(Buffer.of()),
  ...fields,
});

export const grantView: GrantView = {
  ...holder,
  mode: "semaphore",
  permits: 2,
  limit: 3,
  context: "task",
  delay: millis(50),
  metadata: "about it",
  yielding: { reason: "please", grace: millis(10), force: true },
};

export const lockView: LockView = {
  lock: "a lock",
  grants: [grantView],
  delays: [{ token: fencingToken(41), owner: "before", how: "expired", delay: millis(100), remaining: millis(12.3) }],
  queue: 4,
};

export const blocker: Blocker = {
  lock: "a lock",
  holder,
  metadata: "about it",
  delayed: null,
  delayedBy: null,
  queue: 2,
};

export const edge: WaitEdge = {
  waiter: { lease: leaseId(7), context: "task", owner: "me" },
  lock: "a lock",
  blocker: { lease: leaseId(8), context: "", owner: "you" },
  isHolder: true,
};

export const event = (revision: number, changes: Partial<LockEvent> = {}): LockEvent => ({
  revision: logIndex(revision),
  kind: "granted",
  lock: "a lock",
  owner: "me",
  lease: leaseId(7),
  token: fencingToken(revision),
  text: "",
  span: millis(0),
  queue: 0,
  ...changes,
});
