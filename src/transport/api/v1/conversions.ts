// Converts the requests of the native interface to operations. The limit of each field has been checked before; the
// checks here concern several fields at once.

import { hash, randomUUID } from "node:crypto";
import {
  type LeaseId,
  type LogIndex,
  leaseId,
  logIndex,
  type Millis,
  memberId,
  millis,
  type RegionId,
  type RequestId,
  regionId,
  requestId as requestIdOf,
  type WallTime,
  wallTime,
} from "../../../actors/core/scalars.ts";
import type { RunResult } from "../../../actors/formats/history.ts";
import {
  type AcquireAll,
  isMark,
  type LocalQuery,
  type Operation,
  type PartyId,
  type QueuesQuery,
  type ViewQuery,
  type WatchOptions,
} from "../../../actors/formats/operations.ts";
import { id as idKind, type Kind, peerAddress } from "../../../config/kinds.ts";
import type * as clusterProto from "../../generated/lockmgr/v1/cluster.ts";
import type * as electionProto from "../../generated/lockmgr/v1/election.ts";
import * as lockProto from "../../generated/lockmgr/v1/lock.ts";
import { type Demand, Mode } from "../../generated/lockmgr/v1/types.ts";
import {
  filter,
  id,
  type LimitsOf,
  leaseNamed,
  limitProblem,
  name,
  number,
  optionalId,
  pageDefault,
  text,
  textProblem,
  tokenNamed,
  waitMs,
} from "../limits.ts";
import { invalidField, type RejectedRequest } from "../requests/method.ts";
import * as messages from "./messages.ts";

export const orInvalid = (query: LocalQuery | string) => (typeof query === "string" ? invalidField(query) : query);

/** The revision after which a watch continues; null for 0. */
export const revisionAfter = (value: bigint): LogIndex | null => (value === 0n ? null : logIndex(Number(value)));

export const spanOf = (value: bigint): Millis => millis(value === 0n ? 0 : Number(value));

/** The lease of a request, which may be the implicit lease of a grant. */
export const anyLeaseNamed = (value: bigint): LeaseId => leaseId(Number(value));

/** A page of a list whose items have numbers. */
export const pageOf = ({ pageToken, pageSize }: { readonly pageToken: string; readonly pageSize: number }) => ({
  after: messages.numberOfToken(pageToken),
  limit: pageSize || pageDefault,
});

export const openLease = ({ owner, ttlMs, metadata }: lockProto.OpenLeaseRequest): Operation => ({
  type: "openLease",
  owner,
  ttl: spanOf(ttlMs),
  ...(metadata === "" ? {} : { metadata }),
});

export const renewLease = ({ leaseId }: lockProto.RenewLeaseRequest): Operation => ({
  type: "renewLease",
  lease: leaseNamed(leaseId),
});

const modes: Readonly<Record<number, "exclusive" | "shared" | "semaphore">> = {
  [Mode.MODE_UNSPECIFIED]: "exclusive",
  [Mode.MODE_EXCLUSIVE]: "exclusive",
  [Mode.MODE_SHARED]: "shared",
  [Mode.MODE_SEMAPHORE]: "semaphore",
};

const toDemand = ({ lock, mode, permits, limit }: Demand) => ({
  lock,
  mode: modes[mode] ?? "exclusive",
  permits: Math.max(1, permits),
  limit,
});

export function acquire(request: lockProto.AcquireRequest, arrivedAt: WallTime): AcquireAll | RejectedRequest {
  const { demands, owner, under, waitMs, priority, lockDelayMs, metadata, context } = request;
  const problem = acquireProblem(request);
  if (problem !== null) return invalidField(problem);
  const conflict = conflictProblem(demands);
  if (conflict !== null) return { type: "rejected", reason: "conflict", message: conflict };
  const hold = spanOf(request.holdAtLeastMs);
  return {
    type: "acquireAll",
    demands: demands.map(hold === 0 ? toDemand : (demand) => ({ ...toDemand(demand), hold })),
    owner,
    under: under?.$case === "leaseId" ? { lease: leaseNamed(under.value) } : { ttl: spanOf(under?.value ?? 0n) },
    context,
    wait: spanOf(waitMs),
    priority,
    delay: spanOf(lockDelayMs),
    metadata,
    requestedAt: arrivedAt,
    ...(request.election === true && { isElection: true }),
    ...(under?.$case === "ttlMs" && isMark(context) && { mimicsMark: true }),
    ...(request.within && { within: request.within.parties.map(toPartyId) }),
  };
}

const toPartyId = (party: lockProto.PartyId): PartyId => ({
  lease: anyLeaseNamed(party.leaseId),
  context: party.context,
});

export const withinLimits: LimitsOf<lockProto.Enclosing> = {
  parties: { type: "list", max: 64, of: { leaseId: id, context: text(0, 128) } },
};

function acquireProblem({ demands, owner, under, waitMs }: lockProto.AcquireRequest): string | null {
  for (const demand of demands) {
    const error = demandError(demand);
    if (error !== null) return `invalid demands[${demands.indexOf(demand)}].${error}`;
  }
  if (under === undefined) return "lease_id or ttl_ms is required";
  if (under.$case === "ttlMs" && waitMs > 0n) {
    return `invalid wait_ms: ${waitMs} (must be 0 with ttl_ms; only a request with lease_id can wait)`;
  }
  // With lease_id, the default is the lease's owner.
  return under.$case === "ttlMs" ? textProblem("owner", owner) : null;
}

/** Why a demand is invalid, beginning with the name of its field; null if it is valid. */
function demandError({ mode, permits, limit }: Demand): string | null {
  if (modes[mode] === undefined) return `mode: ${mode} (use MODE_EXCLUSIVE, MODE_SHARED or MODE_SEMAPHORE)`;
  if (mode === Mode.MODE_SEMAPHORE) return limit === 0 ? "limit: missing, a semaphore needs it" : null;
  if (permits > 1) return `permits: ${permits} (maximum 1, except for a semaphore)`;
  return limit === 0 ? null : `limit: ${limit} (only a semaphore has a limit)`;
}

/** Why demands that are valid one by one can never be granted together; null if they can. */
function conflictProblem(demands: readonly Demand[]): string | null {
  const names = demands.length > 1 ? new Set<string>() : null;
  for (let index = 0; index < demands.length; index += 1) {
    const { lock, permits, limit } = demands[index] as Demand;
    if (permits > Math.max(1, limit)) {
      return `invalid demands[${index}].permits: ${permits} (the limit of the semaphore is ${limit})`;
    }
    if (names?.has(lock)) return `invalid demands[${index}].lock: ${JSON.stringify(lock)} occurs twice`;
    names?.add(lock);
  }
  return null;
}

export const resultLimits: LimitsOf<lockProto.RunResult> = {
  exitCode: number(0, 255),
  signal: text(1, 32),
  returned: { type: "true" },
  errorType: text(1, 128),
};

export function release({ leaseId, token, lock, result }: lockProto.ReleaseRequest): Operation | RejectedRequest {
  const grant = { type: "releaseAll", lease: anyLeaseNamed(leaseId), token: tokenNamed(token) } as const;
  if (result === undefined) return lock === "" ? grant : { ...grant, lock };
  if (lock === "") return invalidField("invalid lock: missing (a result belongs to the lock that the release names)");
  return result.outcome === undefined
    ? invalidField("invalid result: empty (it needs one of exit_code, signal, returned and error_type)")
    : { ...grant, lock, result: toRunResult(result.outcome) };
}

function toRunResult({ $case, value }: NonNullable<lockProto.RunResult["outcome"]>): RunResult {
  switch ($case) {
    case "exitCode":
      return { type: "exited", code: value };
    case "signal":
      return { type: "signalled", signal: value };
    case "returned":
      return { type: "returned" };
    case "errorType":
      return { type: "threw", errorType: value };
  }
}

/**
 * Where a `request_id` is unique: within the lease; within the owner, if the request opens a lease or has a ttl of its
 * own; or within the lock, if the request names only that.
 */
export type Scope = { readonly lease: LeaseId } | { readonly owner: string } | { readonly lock: string };

/**
 * The internal id of the request that its client calls `clientId`. It includes the scope, so two clients may choose the
 * same `request_id`. It does not begin with "-", because `lockmgr cancel` would take it for an option.
 */
export const nativeRequestId = (scope: Scope, clientId: string): RequestId =>
  requestIdOf(
    hash("sha256", `lockmgr.v1\0${scopeKey(scope)}\0${clientId}`, "base64url")
      .slice(0, 24)
      .replace(/^-/, "_"),
  );

/** Names can contain any character, so their length is part of the key. */
function scopeKey(scope: Scope): string {
  if ("lease" in scope) return String(scope.lease);
  const [kind, name] = "owner" in scope ? ["owner", scope.owner] : ["lock", scope.lock];
  return `${kind}\0${name.length}\0${name}`;
}

export function cancel({ requestId, under }: lockProto.CancelRequest): Operation | RejectedRequest {
  switch (under?.$case) {
    case undefined:
      return invalidField("lease_id, owner or listed is required");
    case "listed":
      // A request id from a list of waiters.
      return { type: "cancel", request: requestIdOf(requestId), lease: null, onlyWaiting: true };
    case "owner":
      return { type: "cancel", request: nativeRequestId({ owner: under.value }, requestId), lease: null };
    case "leaseId": {
      const lease = anyLeaseNamed(under.value);
      return { type: "cancel", request: nativeRequestId({ lease }, requestId), lease };
    }
  }
}

export function listLocks(request: lockProto.ListLocksRequest, arrivedAt: WallTime): ViewQuery {
  const { prefix, owner, leaseId, minAgeMs, pageSize, pageToken } = request;
  return {
    type: "list",
    prefix,
    owner,
    lease: leaseId === 0n ? null : anyLeaseNamed(leaseId),
    grantedBefore: minAgeMs === 0n ? null : wallTime(Math.max(0, Math.floor(arrivedAt) - Number(minAgeMs))),
    after: messages.nameOfToken(pageToken),
    limit: pageSize || pageDefault,
    ...(request.withoutOtherHolders && { isOnlyLease: true }),
  };
}

const onlyOnePage = (cause: string): RejectedRequest => ({
  type: "rejected",
  reason: "conflict",
  message: `page_token cannot be combined with ${cause}, which has only one page`,
});

export function listLeases(request: lockProto.ListLeasesRequest): ViewQuery | RejectedRequest {
  const { owner, ownerContains, principal, order = 0, pageToken } = request;
  if (order < 0 || order > lockProto.LeaseOrder.LEASE_ORDER_LOCKS)
    return invalidField(`invalid order: ${order} (use LEASE_ORDER_ID or LEASE_ORDER_LOCKS)`);
  const byLocks = order === lockProto.LeaseOrder.LEASE_ORDER_LOCKS;
  if (byLocks && pageToken !== "") return onlyOnePage("LEASE_ORDER_LOCKS");
  const { after, limit } = pageOf(request);
  const filters = { ...(ownerContains && { ownerPart: ownerContains }), ...(principal && { principal }) };
  return { type: "leases", owner, after: leaseId(after), limit, ...filters, ...(byLocks && { byLocks }) };
}

export function getWaitGraph({
  limit: given,
  locks,
  pageToken,
}: lockProto.GetWaitGraphRequest): Operation | RejectedRequest {
  const limit = given || 1_000;
  if (locks.length > 0) return pageToken ? onlyOnePage("locks") : { type: "waitChains", locks, limit };
  return { type: "waits", limit, ...(pageToken && { after: messages.cursorOfToken(pageToken) }) };
}

export const proclaim = ({ lock, leaseId, token, metadata }: lockProto.ProclaimRequest): Operation => ({
  type: "proclaim",
  lock,
  lease: anyLeaseNamed(leaseId),
  token: tokenNamed(token),
  metadata,
});

const queueOrders: Readonly<Record<number, QueuesQuery["order"]>> = {
  [lockProto.QueueOrder.QUEUE_ORDER_UNSPECIFIED]: "length",
  [lockProto.QueueOrder.QUEUE_ORDER_LENGTH]: "length",
  [lockProto.QueueOrder.QUEUE_ORDER_WAITING_TIME]: "waitingTime",
  [lockProto.QueueOrder.QUEUE_ORDER_STALLED]: "stalled",
  [lockProto.QueueOrder.QUEUE_ORDER_NO_PROGRESS]: "noProgress",
  [lockProto.QueueOrder.QUEUE_ORDER_GRANT_AGE]: "grantAge",
};

export function listQueues(request: lockProto.ListQueuesRequest): LocalQuery | RejectedRequest {
  const order = queueOrders[request.order];
  return order === undefined
    ? invalidField(
        `invalid order: ${request.order} (use QUEUE_ORDER_LENGTH, QUEUE_ORDER_WAITING_TIME, QUEUE_ORDER_STALLED, QUEUE_ORDER_NO_PROGRESS or QUEUE_ORDER_GRANT_AGE)`,
      )
    : { type: "queues", prefix: request.prefix, order, limit: request.limit || pageDefault };
}

export const addMemberLimits = {
  nodeId: text(1, 64),
  regionId: text(0, 64),
  address: text(1, 300),
  directoryId: text(0, 64),
} satisfies LimitsOf<clusterProto.AddMemberRequest>;

/** By default, the new member is in the region of the node that receives the request. */
export function addMember(
  { nodeId, regionId: region, address, directoryId }: clusterProto.AddMemberRequest,
  { region: ownRegion, addressField = "address" }: { readonly region: RegionId; readonly addressField?: string },
): Operation | RejectedRequest {
  const problem =
    valueProblem("node_id", nodeId, idKind) ??
    (region === "" ? null : valueProblem("region_id", region, idKind)) ??
    valueProblem(addressField, address, peerAddress);
  if (problem !== null) return invalidField(problem);
  const inRegion = region === "" ? ownRegion : regionId(region);
  const node = memberId(inRegion, nodeId);
  return { type: "addMember", node, region: inRegion, address, directory: directoryId || null };
}

/** The error message for a field that has a type of settings. */
function valueProblem(field: string, text: string, { accepts, parse }: Kind<unknown>): string | null {
  const parsed = text === "" ? { problem: `missing (${accepts})` } : parse(text, 0);
  return "problem" in parsed ? `invalid ${field}: ${parsed.problem}` : null;
}

export const watchLimits: LimitsOf<lockProto.WatchRequest> = {
  prefix: filter,
  lock: name,
  leaseId: id,
  afterRevision: optionalId,
  recent: number(0, 10_000),
};

export function watch(request: lockProto.WatchRequest): WatchOptions | RejectedRequest {
  const problem = limitProblem(request, watchLimits);
  if (problem !== null) return invalidField(problem);
  const { what, recent = 0, deadlocks } = request;
  const events = {
    after: revisionAfter(request.afterRevision),
    ...(recent > 0 && { recent }),
    ...(deadlocks === true && { hasDeadlocks: true }),
  };
  switch (what?.$case) {
    case undefined:
      return invalidField("prefix, lock or lease_id is required; an empty prefix matches all locks");
    case "prefix":
      return { what: { prefix: what.value }, ...events };
    case "lock":
      return { what: { lock: what.value }, ...events };
    case "leaseId":
      return { what: { lease: anyLeaseNamed(what.value) }, ...events };
  }
}

/** A campaign is an acquire of one lock. */
export const asAcquire = (request: electionProto.CampaignRequest): lockProto.AcquireRequest => ({
  demands: [{ lock: request.election, mode: Mode.MODE_EXCLUSIVE, permits: 1, limit: 0 }],
  owner: request.owner,
  under: { $case: "leaseId", value: request.leaseId },
  waitMs: request.waitMs,
  priority: 0,
  lockDelayMs: request.lockDelayMs,
  holdAtLeastMs: 0n,
  metadata: request.value,
  // Each campaign is its own task, also in its retries.
  context: `campaign ${request.requestId ? hash("sha256", request.requestId, "base64url").slice(0, 12) : randomUUID()}`,
  requestId: request.requestId,
  election: true,
});

export const observeLimits: LimitsOf<electionProto.ObserveRequest> = {
  election: name,
  afterRevision: optionalId,
};

/** An observer watches the lock of the election. */
export function observe(request: electionProto.ObserveRequest): WatchOptions | RejectedRequest {
  const problem = limitProblem(request, observeLimits);
  if (problem !== null) return invalidField(problem);
  return { what: { lock: request.election }, after: revisionAfter(request.afterRevision) };
}

/** How long a request waits. It is called for invalid requests, too. */
export const waitOf = ({ waitMs: given }: { readonly waitMs: bigint }) =>
  millis(given > 0n ? Math.min(Number(given), waitMs.max) : 0);
