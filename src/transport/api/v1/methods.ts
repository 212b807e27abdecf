// The table of methods of the native interface, from which gRPC, sessions, HTTP and the OpenAPI document derive. A row
// has a method's routes, the limits of its fields, and the conversions from its request to an operation, and from the
// outcome to its response. Its name, its messages and its cases in a session come from the proto.

import type { MethodDefinition } from "@grpc/grpc-js";
import { type Millis, nodeId, type WallTime } from "../../../actors/core/scalars.ts";
import type { Operation, Outcome } from "../../../actors/formats/operations.ts";
import type { Settings } from "../../../config/settings.ts";
import * as clusterProto from "../../generated/lockmgr/v1/cluster.ts";
import * as electionProto from "../../generated/lockmgr/v1/election.ts";
import * as historyProto from "../../generated/lockmgr/v1/history.ts";
import { LeaseServiceService as leases } from "../../generated/lockmgr/v1/lease.ts";
import * as lockProto from "../../generated/lockmgr/v1/lock.ts";
import { TicketServiceService as tickets } from "../../generated/lockmgr/v1/ticket.ts";
import type { Demand } from "../../generated/lockmgr/v1/types.ts";
import {
  type FieldLimits,
  filter,
  id,
  type LimitsOf,
  leaseNamed,
  leaseTtl,
  lockDelayMs,
  lockTtl,
  metadata,
  name,
  number,
  optionalId,
  pageAfterEdge,
  pageAfterName,
  pageAfterNumber,
  pageSize,
  permits,
  reason,
  requestId,
  text,
  tokenNamed,
  waitMs,
} from "../limits.ts";
import type { RequestContext } from "../request-context.ts";
import type { RejectedRequest } from "../requests/method.ts";
import {
  acquire,
  addMember,
  addMemberLimits,
  anyLeaseNamed,
  asAcquire,
  cancel,
  getWaitGraph,
  listLeases,
  listLocks,
  listQueues,
  observeLimits,
  openLease,
  orInvalid,
  pageOf,
  proclaim,
  release,
  renewLease,
  resultLimits,
  type Scope,
  spanOf,
  waitOf,
  watchLimits,
  withinLimits,
} from "./conversions.ts";
import { selectionLimits, toHistoryPage, toHistoryQuery, toRankPage, toRankQuery } from "./history.ts";
import * as messages from "./messages.ts";
import { markOf, readTicket, unlessMember, writeTicket } from "./tickets.ts";

export type Context = Pick<RequestContext, "settings" | "cluster" | "clusterStatus" | "wallNow">;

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
export interface Row<Request, Response> extends Surface<LimitsOf<Request>> {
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
  { path, responseSerialize }: MethodDefinition<Request, Response>,
  given: NoInfer<Row<Request, Response>>,
) => ({ path, responseSerialize, ...given });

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
function underCase<Request extends lockProto.AcquireRequest | lockProto.TakeOverRequest | lockProto.CancelRequest>(
  request: Request,
  lease: bigint,
): Request {
  const { under } = request;
  const isOwn = under === undefined || (under.$case === "leaseId" && under.value === 0n);
  return isOwn ? { ...request, under: { $case: "leaseId", value: lease } } : request;
}

const demandLimits: LimitsOf<Demand> = { lock: name, permits, limit: permits };

/** The fields that an acquire and a take-over share. */
const grantLimits = (settings: Settings) =>
  ({
    demands: { type: "list", max: 64, of: demandLimits },
    owner: filter,
    leaseId: id,
    ttlMs: lockTtl(settings),
    lockDelayMs,
    holdAtLeastMs: number(0, 86_400_000),
    metadata,
    context: text(0, 128),
    requestId,
  }) as const;
const ofUnder = ({ under, owner }: Pick<lockProto.AcquireRequest, "under" | "owner">): Scope =>
  under?.$case === "leaseId" ? { lease: leaseNamed(under.value) } : { owner };
const withoutWait = (request: lockProto.TakeOverRequest) => ({ ...request, waitMs: 0n, priority: 0 });

export const rows = {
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
    limits: { leaseId: id, token: id },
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
      ...grantLimits(settings),
      waitMs,
      priority: number(0, 9),
      within: { type: "message", of: withinLimits },
    }),
    toOperation: acquire,
    scope: ofUnder,
    wait: waitOf,
    withLease: underCase,
    response: (outcome, request, { settings }) => messages.toAcquired(outcome, request, settings),
  }),
  detach: row(tickets.detach, {
    routes: ["POST /v1/locks/{name}:detach"],
    limits: (settings) => ({ ...grant, lock: name, ttlMs: leaseTtl(settings) }),
    toOperation: (request, _, context) => {
      const { lock, token, ttlMs } = request;
      const held = { ...ofGrant(request), lock, token: tokenNamed(token) };
      return unlessMember(context) ?? { type: "detach", ...held, ttl: spanOf(ttlMs), mark: markOf(request) };
    },
    scope: ofGrant,
    withLease: underLease,
    response: (outcome, request, context) =>
      outcome.type === "granted" ? { ticket: writeTicket(outcome.token, markOf(request), context) } : null,
  }),
  takeOver: row(tickets.takeOver, {
    routes: ["POST /v1/locks/{name}:takeOver", "POST /v1/locks:takeOver"],
    style: "acquired",
    limits: (settings) => ({ ...grantLimits(settings), ticket: text(1, 64) }),
    toOperation: (request, arrivedAt, context) => {
      const operation = acquire(withoutWait(request), arrivedAt);
      if (operation.type === "rejected") return operation;
      const ticket = readTicket(request.ticket, context);
      return "type" in ticket ? ticket : { ...operation, ticket };
    },
    scope: ofUnder,
    withLease: underCase,
    response: (outcome, request, { settings }) => messages.toAcquired(outcome, withoutWait(request), settings),
  }),
  releaseTicket: row(tickets.releaseTicket, {
    routes: ["POST /v1/tickets:release"],
    limits: { ticket: text(1, 64), requestId },
    toOperation: (request, _, context) => {
      const ticket = readTicket(request.ticket, context);
      return "type" in ticket ? ticket : { type: "releaseTicket", ticket };
    },
    scope: ({ ticket }) => ({ lock: ticket }),
    response: (outcome) => (outcome.type === "released" ? {} : null),
  }),
  release: row(locks.release, {
    routes: ["POST /v1/locks/{name}:release"],
    limits: { ...grant, lock: filter, result: { type: "message", of: resultLimits } },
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

const definitions = { ...locks, ...leases, ...tickets, ...elections, ...cluster, ...history };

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
