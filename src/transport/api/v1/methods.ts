// The table of methods of the native interface, from which gRPC, sessions, HTTP and the OpenAPI document derive. A row
// has a method's routes, the limits of its fields, and the conversions from its request to an operation, and from the
// outcome to its response. Its name, its messages and its cases in a session come from the proto.

import { hash } from "node:crypto";
import type { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire";
import type { MethodDefinition } from "@grpc/grpc-js";
import type { CallId } from "../../../actors/core/messages.ts";
import {
  type LeaseId,
  type LogIndex,
  leaseId,
  logIndex,
  type Millis,
  memberId,
  millis,
  nodeId,
  type RegionId,
  type RequestId,
  regionId,
  requestId as requestIdOf,
  type WallTime,
  wallTime,
} from "../../../actors/core/scalars.ts";
import type {
  ClusterStatus,
  LocalQuery,
  Operation,
  Outcome,
  PartyId,
  QueuesQuery,
  Result,
  ViewQuery,
  WatchOptions,
} from "../../../actors/formats/operations.ts";
import { id as idKind, type Kind, peerAddress } from "../../../config/kinds.ts";
import type { Settings } from "../../../config/settings.ts";
import * as clusterProto from "../../generated/lockmgr/v1/cluster.ts";
import * as electionProto from "../../generated/lockmgr/v1/election.ts";
import * as historyProto from "../../generated/lockmgr/v1/history.ts";
import { LeaseServiceService as leases } from "../../generated/lockmgr/v1/lease.ts";
import * as lockProto from "../../generated/lockmgr/v1/lock.ts";
import { type Demand, Mode } from "../../generated/lockmgr/v1/types.ts";
import type { Caller } from "../../security/access.ts";
import { errorMessage } from "../error-messages.ts";
import { type Failure, reasonOf } from "../status-codes.ts";
import { selectionLimits, toHistoryPage, toHistoryQuery, toRankPage, toRankQuery } from "./history.ts";
import {
  type FieldLimits,
  filter,
  id,
  type LimitsOf,
  leaseNamed,
  leaseTtl,
  limitProblem,
  lockDelayMs,
  lockTtl,
  metadata,
  name,
  number,
  optionalId,
  pageAfterEdge,
  pageAfterName,
  pageAfterNumber,
  pageDefault,
  pageSize,
  permits,
  reason,
  requestId,
  text,
  textProblem,
  tokenNamed,
  waitMs,
} from "./limits.ts";
import * as messages from "./messages.ts";

// The conversions of requests that rows name. The limit of each field has been checked before; the checks here concern
// several fields at once.

/** A request that is invalid, or contradicts itself. */
export type RejectedRequest = Failure & { readonly type: "rejected" };

export const invalidField = (message: string): RejectedRequest => ({ type: "rejected", reason: "invalid", message });

const orInvalid = (query: LocalQuery | string) => (typeof query === "string" ? invalidField(query) : query);

/** The revision after which a watch continues; null for 0. */
export const revisionAfter = (value: bigint): LogIndex | null => (value === 0n ? null : logIndex(Number(value)));

const spanOf = (value: bigint): Millis => millis(value === 0n ? 0 : Number(value));

/** The lease of a request, which may be the implicit lease of a grant. */
const anyLeaseNamed = (value: bigint): LeaseId => leaseId(Number(value));

/** A page of a list whose items have numbers. */
const pageOf = ({ pageToken, pageSize }: { readonly pageToken: string; readonly pageSize: number }) => ({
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

function acquire(request: lockProto.AcquireRequest, arrivedAt: WallTime): Operation | RejectedRequest {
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
    ...(request.within && { within: request.within.parties.map(toPartyId) }),
  };
}

const toPartyId = (party: lockProto.PartyId): PartyId => ({
  lease: anyLeaseNamed(party.leaseId),
  context: party.context,
});

const withinLimits: LimitsOf<lockProto.Enclosing> = {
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

const release = ({ leaseId, token, lock }: lockProto.ReleaseRequest): Operation => ({
  type: "releaseAll",
  lease: anyLeaseNamed(leaseId),
  token: tokenNamed(token),
  ...(lock !== "" && { lock }),
});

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

function cancel({ requestId, under }: lockProto.CancelRequest): Operation | RejectedRequest {
  switch (under?.$case) {
    case undefined:
      return invalidField("lease_id, owner or listed is required");
    case "listed":
      // A request id from a list of waiters.
      return { type: "cancel", request: requestIdOf(requestId), lease: null, onlyWaiting: true };
    case "owner":
      return { type: "cancel", request: nativeRequestId({ owner: under.value }, requestId), lease: null };
    case "leaseId": {
      const lease = leaseNamed(under.value);
      return { type: "cancel", request: nativeRequestId({ lease }, requestId), lease };
    }
  }
}

function listLocks(request: lockProto.ListLocksRequest, arrivedAt: WallTime): ViewQuery {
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

function listLeases(request: lockProto.ListLeasesRequest): ViewQuery | RejectedRequest {
  const { owner, ownerContains, principal, order = 0, pageToken } = request;
  if (order < 0 || order > lockProto.LeaseOrder.LEASE_ORDER_LOCKS)
    return invalidField(`invalid order: ${order} (use LEASE_ORDER_ID or LEASE_ORDER_LOCKS)`);
  const byLocks = order === lockProto.LeaseOrder.LEASE_ORDER_LOCKS;
  if (byLocks && pageToken !== "") return onlyOnePage("LEASE_ORDER_LOCKS");
  const { after, limit } = pageOf(request);
  const filters = { ...(ownerContains && { ownerPart: ownerContains }), ...(principal && { principal }) };
  return { type: "leases", owner, after: leaseId(after), limit, ...filters, ...(byLocks && { byLocks }) };
}

function getWaitGraph({ limit: given, locks, pageToken }: lockProto.GetWaitGraphRequest): Operation | RejectedRequest {
  const limit = given || 1_000;
  if (locks.length > 0) return pageToken ? onlyOnePage("locks") : { type: "waitChains", locks, limit };
  return { type: "waits", limit, ...(pageToken && { after: messages.cursorOfToken(pageToken) }) };
}

const proclaim = ({ lock, leaseId, token, metadata }: lockProto.ProclaimRequest): Operation => ({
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
};

function listQueues(request: lockProto.ListQueuesRequest): LocalQuery | RejectedRequest {
  const order = queueOrders[request.order];
  return order === undefined
    ? invalidField(
        `invalid order: ${request.order} (use QUEUE_ORDER_LENGTH, QUEUE_ORDER_WAITING_TIME or QUEUE_ORDER_STALLED)`,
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

const watchLimits: LimitsOf<lockProto.WatchRequest> = {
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
const asAcquire = (request: electionProto.CampaignRequest): lockProto.AcquireRequest => ({
  demands: [{ lock: request.election, mode: Mode.MODE_EXCLUSIVE, permits: 1, limit: 0 }],
  owner: request.owner,
  under: { $case: "leaseId", value: request.leaseId },
  waitMs: request.waitMs,
  priority: 0,
  lockDelayMs: request.lockDelayMs,
  holdAtLeastMs: 0n,
  metadata: request.value,
  context: "",
  requestId: request.requestId,
  election: true,
});

const observeLimits: LimitsOf<electionProto.ObserveRequest> = {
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
const waitOf = ({ waitMs: given }: { readonly waitMs: bigint }) =>
  millis(given > 0n ? Math.min(Number(given), waitMs.max) : 0);

// The table.

interface Context {
  readonly settings: Settings;
  readonly clusterStatus: () => ClusterStatus | null;
  readonly wallNow: () => WallTime;
}

/**
 * How a route responds: with the response; with the result of a request for locks; with a stream of events; or with a
 * file.
 */
export type Style = "response" | "acquired" | "events" | "file";

/** What every method has. */
interface Surface<Limits> {
  /** As in OpenAPI: "POST /v1/locks/{name}:release". The request has the fields of path, query and body. */
  readonly routes: readonly string[];
  readonly style?: Style;
  /** Rules that concern several fields at once belong to `toOperation`. */
  readonly limits: Limits | ((settings: Settings) => Limits);
}

/** A unary method that is one operation. */
interface Row<Request, Response> extends Surface<LimitsOf<Request>> {
  /** The request is within its limits. `arrivedAt` is for people only. */
  readonly toOperation: (request: Request, arrivedAt: WallTime, context: Context) => Operation | RejectedRequest;
  /** The scope of the `request_id`, if the request has one. */
  readonly scope?: (request: Request) => Scope;
  readonly wait?: (request: Request) => Millis;
  /** In a session: fills in the session's lease, if the request names none. */
  readonly withLease?: (request: Request, lease: bigint) => Request;
  /** Null: the outcome is an error. */
  readonly response: (outcome: Outcome, request: Request, context: Context) => Response | null;
}

const row = <Request, Response>(
  { path }: MethodDefinition<Request, Response>,
  given: NoInfer<Row<Request, Response>>,
) => ({ path, ...given });

const locks = lockProto.LockServiceService;
const elections = electionProto.ElectionServiceService;
const cluster = clusterProto.ClusterServiceService;
const history = historyProto.HistoryServiceService;

const grant = { leaseId: id, token: id, requestId };
const ofGrant = (request: { readonly leaseId: bigint }) => ({ lease: anyLeaseNamed(request.leaseId) });
const ofLease = (request: { readonly leaseId: bigint }) => ({ lease: leaseNamed(request.leaseId) });
/** The token of one grant; null means all grants of the lock. */
const oneOrAll = (token: bigint) => (token === 0n ? null : tokenNamed(token));
const members = (outcome: Outcome) => (outcome.type === "memberList" ? messages.toMembers(outcome.members) : null);

const waiters = (outcome: Outcome, { pageToken }: { readonly pageToken: string }) =>
  outcome.type === "waiterList" ? messages.toWaitersPage(outcome, messages.numberOfToken(pageToken)) : null;

const underLease = <Request extends { readonly leaseId: bigint }>(request: Request, lease: bigint): Request =>
  request.leaseId === 0n ? { ...request, leaseId: lease } : request;

/** A request that names neither a lease nor an owner uses the session's lease. */
function underCase<Request extends lockProto.AcquireRequest | lockProto.CancelRequest>(
  request: Request,
  lease: bigint,
): Request {
  const { under } = request;
  const isOwn = under === undefined || (under.$case === "leaseId" && under.value === 0n);
  return isOwn ? { ...request, under: { $case: "leaseId", value: lease } } : request;
}

const demandLimits: LimitsOf<Demand> = { lock: name, permits, limit: permits };

const rows = {
  openLease: row(locks.openLease, {
    routes: ["POST /v1/leases"],
    limits: (settings) => ({ owner: name, ttlMs: leaseTtl(settings), metadata, requestId }),
    toOperation: openLease,
    scope: ({ owner }) => ({ owner }),
    response: (outcome, _, { settings }) =>
      outcome.type === "leaseOpened"
        ? { leaseId: BigInt(outcome.lease), ...messages.toTtl(outcome.ttl, settings) }
        : null,
  }),
  renewLease: row(locks.renewLease, {
    routes: ["POST /v1/leases/{lease_id}:renew"],
    limits: { leaseId: id },
    toOperation: renewLease,
    withLease: underLease,
    response: (outcome, _, { settings }) =>
      outcome.type === "leaseRenewed" ? messages.toTtl(outcome.ttl, settings) : null,
  }),
  setLeaseTtl: row(leases.setLeaseTtl, {
    routes: ["POST /v1/leases/{lease_id}:setTtl"],
    limits: (settings) => ({ leaseId: id, ttlMs: leaseTtl(settings), requestId }),
    toOperation: ({ leaseId, ttlMs }) => ({ type: "setLeaseTtl", lease: leaseNamed(leaseId), ttl: spanOf(ttlMs) }),
    scope: ofLease,
    response: (outcome, _, { settings }) =>
      outcome.type === "leaseTtlSet" ? messages.toTtl(outcome.ttl, settings) : null,
  }),
  revokeLease: row(locks.revokeLease, {
    routes: ["DELETE /v1/leases/{lease_id}"],
    limits: { leaseId: id, requestId },
    toOperation: ({ leaseId, onlyUnused }) => ({
      type: onlyUnused ? "endUnusedLease" : "endLease",
      lease: anyLeaseNamed(leaseId),
    }),
    scope: ofLease,
    withLease: underLease,
    response: (outcome) => (outcome.type === "leaseClosed" ? { locks: outcome.locks } : null),
  }),
  listLeases: row(locks.listLeases, {
    routes: ["GET /v1/leases"],
    limits: { owner: filter, ownerContains: filter, principal: filter, pageSize, pageToken: pageAfterNumber },
    toOperation: listLeases,
    response: (outcome, { order }) => {
      if (outcome.type !== "leaseList") return null;
      const page = messages.toLeasesPage(outcome);
      return order === lockProto.LeaseOrder.LEASE_ORDER_LOCKS ? { ...page, nextPageToken: "" } : page;
    },
  }),
  acquire: row(locks.acquire, {
    routes: ["POST /v1/locks/{name}:acquire", "POST /v1/locks:acquire"],
    style: "acquired",
    limits: (settings) => ({
      demands: { type: "list", max: 64, of: demandLimits },
      owner: filter,
      leaseId: id,
      ttlMs: lockTtl(settings),
      waitMs,
      priority: number(0, 9),
      lockDelayMs,
      holdAtLeastMs: number(0, 86_400_000),
      metadata,
      context: text(0, 128),
      within: { type: "message", of: withinLimits },
      requestId,
    }),
    toOperation: acquire,
    scope: ({ under, owner }) => (under?.$case === "leaseId" ? { lease: leaseNamed(under.value) } : { owner }),
    wait: waitOf,
    withLease: underCase,
    response: (outcome, request, { settings }) => messages.toAcquired(outcome, request, settings),
  }),
  release: row(locks.release, {
    routes: ["POST /v1/locks/{name}:release"],
    limits: { ...grant, lock: filter },
    toOperation: release,
    scope: ofGrant,
    withLease: underLease,
    response: messages.toReleased,
  }),
  cancel: row(locks.cancel, {
    routes: ["POST /v1/requests/{request_id}:cancel"],
    limits: {
      requestId: text(1, 128),
      leaseId: id,
      owner: name,
      listed: { type: "true" },
      lock: filter,
      leaseOwner: filter,
    },
    toOperation: cancel,
    withLease: underCase,
    response: (outcome) => (outcome.type === "cancelled" ? { token: BigInt(outcome.token ?? 0) } : null),
  }),
  verify: row(locks.verify, {
    routes: ["GET /v1/locks/{name}:verify"],
    limits: { lock: name, token: id },
    toOperation: ({ lock, token }) => ({ type: "inspect", lock, token: tokenNamed(token) }),
    response: (outcome, request) => {
      if (outcome.type !== "lockView") return null;
      const holder = messages.toLock(outcome.lock).holders.find(({ token }) => token === request.token);
      return { current: holder !== undefined, holder };
    },
  }),
  check: row(locks.check, {
    routes: ["GET /v1/locks/{name}"],
    limits: { lock: name },
    toOperation: ({ lock }) => ({ type: "inspect", lock, token: null }),
    response: (outcome) => (outcome.type === "lockView" ? { lock: messages.toLock(outcome.lock) } : null),
  }),
  listLocks: row(locks.listLocks, {
    routes: ["GET /v1/locks"],
    limits: {
      prefix: filter,
      owner: filter,
      leaseId: optionalId,
      minAgeMs: optionalId,
      pageSize,
      pageToken: pageAfterName,
    },
    toOperation: listLocks,
    response: (outcome) => (outcome.type === "lockList" ? messages.toLocksPage(outcome) : null),
  }),
  listWaiters: row(locks.listWaiters, {
    routes: ["GET /v1/locks/{name}/waiters"],
    limits: { lock: name, pageSize, pageToken: pageAfterNumber },
    toOperation: (request) => ({ type: "waiters", lock: request.lock, ...pageOf(request) }),
    response: waiters,
  }),
  proclaim: row(locks.proclaim, {
    routes: ["POST /v1/locks/{name}:proclaim"],
    limits: { ...grant, lock: name, metadata },
    toOperation: proclaim,
    scope: ofGrant,
    withLease: underLease,
    response: (outcome) => (outcome.type === "proclaimed" ? {} : null),
  }),
  askYield: row(locks.askYield, {
    routes: ["POST /v1/locks/{name}:yield"],
    limits: { lock: name, token: optionalId, reason, graceMs: number(0, 3_600_000), requestId },
    toOperation: ({ lock, token, reason, graceMs, force }) => {
      const grace = spanOf(graceMs);
      return { type: "askYield", lock, token: oneOrAll(token), reason, grace, force };
    },
    scope: ({ lock }) => ({ lock }),
    response: (outcome) => (outcome.type === "yieldAsked" ? { tokens: outcome.tokens.map(BigInt) } : null),
  }),
  forceRelease: row(locks.forceRelease, {
    routes: ["POST /v1/locks/{name}:forceRelease"],
    limits: { lock: name, token: optionalId, reason, requestId },
    toOperation: ({ lock, token, reason }) => ({ type: "forceRelease", lock, token: oneOrAll(token), reason }),
    scope: ({ lock }) => ({ lock }),
    response: (outcome) => (outcome.type === "forced" ? { tokens: outcome.tokens.map(BigInt) } : null),
  }),
  getWaitGraph: row(locks.getWaitGraph, {
    routes: ["GET /v1/waits"],
    limits: { limit: number(0, 10_000), locks: { type: "names", max: 100 }, pageToken: pageAfterEdge },
    toOperation: getWaitGraph,
    response: (outcome) => (outcome.type === "waitGraph" ? messages.toWaitsPage(outcome) : null),
  }),
  listQueues: row(locks.listQueues, {
    routes: ["GET /v1/queues"],
    limits: { prefix: filter, limit: pageSize },
    toOperation: listQueues,
    response: (outcome, _, { wallNow }) =>
      outcome.type === "queueList" ? messages.toQueues(outcome, wallNow()) : null,
  }),
  listLeaseWaiters: row(locks.listLeaseWaiters, {
    routes: ["GET /v1/waiters"],
    limits: { leaseId: id, pageSize, pageToken: pageAfterNumber },
    toOperation: (request) => ({ type: "leaseWaiters", ...ofGrant(request), ...pageOf(request) }),
    response: waiters,
  }),
  listDeadlocks: row(locks.listDeadlocks, {
    routes: ["GET /v1/deadlocks"],
    limits: {},
    toOperation: () => ({ type: "deadlocks" }),
    response: (outcome, _, { wallNow }) =>
      outcome.type === "deadlockList"
        ? { events: outcome.events.map((event) => messages.toEvent(event, wallNow())) }
        : null,
  }),
  campaign: row(elections.campaign, {
    routes: ["POST /v1/elections/{name}:campaign"],
    style: "acquired",
    limits: { election: name, owner: filter, leaseId: id, value: metadata, waitMs, requestId, lockDelayMs },
    toOperation: (request, arrivedAt) => acquire(asAcquire(request), arrivedAt),
    scope: ofLease,
    wait: waitOf,
    response: (outcome, request, { settings }) => {
      const result = messages.toAcquired(outcome, asAcquire(request), settings);
      return result === null ? null : { result };
    },
  }),
  proclaimLeader: row(elections.proclaimLeader, {
    routes: ["POST /v1/elections/{name}:proclaim"],
    limits: { ...grant, election: name, value: metadata },
    toOperation: ({ election, value, ...request }) => proclaim({ ...request, lock: election, metadata: value }),
    scope: ofGrant,
    response: (outcome) => (outcome.type === "proclaimed" ? {} : null),
  }),
  resign: row(elections.resign, {
    routes: ["POST /v1/elections/{name}:resign"],
    limits: grant,
    toOperation: (request) => release({ ...request, lock: "" }),
    scope: ofGrant,
    response: (outcome) => (messages.toReleased(outcome) === null ? null : {}),
  }),
  listMembers: row(cluster.listMembers, {
    routes: ["GET /v1/members"],
    limits: {},
    toOperation: () => ({ type: "listMembers" }),
    response: members,
  }),
  addMember: row(cluster.addMember, {
    routes: ["POST /v1/members"],
    limits: addMemberLimits,
    toOperation: (request, _, { settings }) => addMember(request, { region: settings.config.cluster.regionId }),
    response: members,
  }),
  removeMember: row(cluster.removeMember, {
    routes: ["DELETE /v1/members/{node_id}"],
    limits: { nodeId: text(1, 129) },
    toOperation: (request) => ({ type: "removeMember", node: nodeId(request.nodeId) }),
    response: members,
  }),
  transferLeader: row(cluster.transferLeader, {
    routes: ["POST /v1/leader:transfer"],
    limits: { nodeId: text(0, 129) },
    toOperation: (request, _, { clusterStatus }) => ({
      type: "transferLeader",
      to: request.nodeId === "" ? null : nodeId(request.nodeId),
      from: clusterStatus()?.leader ?? null,
    }),
    response: members,
  }),
  listHistory: row(history.listHistory, {
    routes: ["GET /v1/history"],
    limits: { lock: filter, ...selectionLimits },
    toOperation: (request) => orInvalid(toHistoryQuery(request)),
    response: (outcome, _, context) => (outcome.type === "historyPage" ? toHistoryPage(outcome, context) : null),
  }),
  rankLocks: row(history.rankLocks, {
    routes: ["GET /v1/ranking"],
    limits: selectionLimits,
    toOperation: (request) => orInvalid(toRankQuery(request)),
    response: (outcome, _, context) => (outcome.type === "rankPage" ? toRankPage(outcome, context) : null),
  }),
};

const definitions = { ...locks, ...leases, ...elections, ...cluster, ...history };

/** Also the methods that are no operation, and have a file of their own. A method without a row does not compile. */
const surfaces: Readonly<Record<keyof typeof definitions, Surface<FieldLimits>>> = {
  ...rows,
  watch: { routes: ["GET /v1/events"], style: "events", limits: watchLimits },
  observe: { routes: ["GET /v1/elections/{name}:observe"], style: "events", limits: observeLimits },
  backUp: { routes: ["GET /v1/backup"], style: "file", limits: {} },
  getCluster: { routes: ["GET /v1/cluster"], limits: {} },
  getUsage: { routes: ["GET /v1/usage"], limits: {} },
  setLogLevel: { routes: ["POST /v1/log-level"], limits: {} },
  session: { routes: [], limits: {} },
};

/** All methods in the order of the proto, by their names, such as "lockmgr.v1.LockService/Acquire". */
export const surfaceOf: ReadonlyMap<string, Surface<FieldLimits>> = new Map(
  Object.entries(definitions).map(([key, { path }]) => [path.slice(1), surfaces[key as keyof typeof definitions]]),
);

export function limitsOf(call: string, settings: Settings): FieldLimits {
  const limits = surfaceOf.get(call)?.limits;
  if (limits === undefined) throw new Error(`no limits are defined for ${call}`);
  return typeof limits === "function" ? limits(settings) : limits;
}

// The methods of a running node.

interface Codec<Message> {
  readonly encode: (message: Message) => BinaryWriter;
  readonly decode: (input: BinaryReader | Uint8Array) => Message;
}

export interface NativeMethod<Request, Response> {
  /** "lockmgr.v1.LockService/Acquire". */
  readonly name: string;
  readonly codec: Codec<Request>;
  /** The operation, or why the request is rejected. `arrivedAt` is for people only. */
  readonly toOperation: (request: Request, arrivedAt: WallTime) => Operation | RejectedRequest;
  /** The internal request id; null if the client has given none. Only for valid requests. */
  readonly requestId: (request: Request) => RequestId | null;
  /** How long the request may wait in its queues, in addition to the time limit of every call. */
  readonly wait: (request: Request) => Millis;
  /** The request as a session sends it on. */
  readonly withLease: (request: Request, lease: bigint) => object;
  /** The response for a final result. `toQueued` of messages.ts converts results that are not final. */
  readonly fromResult: (result: Result, request: Request) => Response | Failure;
  /** Replaces `beginNative`, for a method that needs more than the result of its operation. */
  readonly begin?: (
    call: { readonly caller: Caller; readonly request: Request },
    done: (result: Response | Failure) => void,
  ) => CallId | null;
}

type MethodOf<Given> = Given extends Row<infer Request, infer Response> ? NativeMethod<Request, Response> : never;
export type NativeMethods = { readonly [Key in keyof typeof rows]: MethodOf<(typeof rows)[Key]> };

export const newNativeMethods = (context: Context) =>
  Object.fromEntries(
    Object.entries(rows).map(([key, each]) => [key, method(context, each as never)]),
  ) as unknown as NativeMethods;

/** The fields of requests that all methods treat alike. */
interface AnyRequest {
  readonly requestId?: string;
  readonly lock?: string;
  readonly election?: string;
  readonly demands?: readonly Demand[];
}

/** The lock that error messages name. */
export const lockOf = ({ lock, election, demands }: AnyRequest): string => demands?.[0]?.lock ?? lock ?? election ?? "";

const generated: Readonly<Record<string, unknown>> = {
  ...lockProto,
  ...electionProto,
  ...clusterProto,
  ...historyProto,
};

/** Adds to a row what all methods have in common. */
function method(
  context: Context,
  { path, toOperation, scope, wait, withLease, response }: Row<AnyRequest, object> & { readonly path: string },
): NativeMethod<AnyRequest, object> {
  const limits = limitsOf(path.slice(1), context.settings);
  return {
    name: path.slice(1),
    // buf checks that the request of a method has this name.
    codec: generated[`${path.slice(path.lastIndexOf("/") + 1)}Request`] as Codec<AnyRequest>,
    toOperation: (request, arrivedAt) => {
      const problem = limitProblem(request, limits);
      return problem === null ? toOperation(request, arrivedAt, context) : invalidField(problem);
    },
    requestId: (request) =>
      scope === undefined || !request.requestId ? null : nativeRequestId(scope(request), request.requestId),
    wait: wait ?? (() => millis(0)),
    withLease: withLease ?? ((request) => request),
    fromResult: (result, request) => {
      const message = result.type === "refused" ? null : response(result, request, context);
      if (message !== null) return message;
      const reason = reasonOf(result.type === "refused" ? result.refusal : result.type);
      if (reason !== "unexpected")
        return { reason, message: errorMessage(result, lockOf(request), context.clusterStatus()) };
      return scope === undefined || !request.requestId
        ? { reason, message: `unexpected response: ${result.type}` }
        : { reason: "conflict", message: "request_id was already used for a different request" };
    },
  };
}
