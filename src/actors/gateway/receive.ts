// The gateway: all requests enter a node here. It decides which requests are admitted, chooses their ids, sends them to
// the leader, resends them, and returns the results to the callers. It never decides the outcome of a request.
//
// Invariants: every admitted call gets exactly one final response or is cancelled. The number and size of requests in
// progress and of waiting requests are bounded. A request from another node is never forwarded.

import { type Behaviour, both, type Inbox, send } from "../core/actor.ts";
import type {
  CallId,
  ClientsToGateway,
  ForwardedRequest,
  PeersToGateway,
  RaftToGateway,
  RequestResult,
} from "../core/messages.ts";
import {
  after,
  gatewayRequestId,
  type Instant,
  instant,
  type Millis,
  millis,
  type NodeId,
  type RequestId,
} from "../core/scalars.ts";
import {
  isLocalQuery,
  isReleaseOrRenewal,
  isSameOperation,
  isWrite,
  mayWait,
  type Operation,
} from "../formats/operations.ts";
import { accountFor, accountOf, countRequest, type GatewayAccount } from "./accounts.ts";
import { committedAt, noteCommitted } from "./commit-history.ts";
import {
  countRefusal,
  failOverdue,
  messagesOf,
  nothingOutgoing,
  refuseCall,
  rejectCall,
  reply,
  reportTiming,
  respond,
  settles,
} from "./responses.ts";
import {
  onLevel,
  onPreviewed,
  proposeElapsed,
  reachableLeader,
  reportStatus,
  rerouteAll,
  resend,
  resume,
  route,
  routeAll,
} from "./routing.ts";
import {
  type Caller,
  cancelledBy,
  dropIfAbandoned,
  type GatewayEffect,
  type GatewayState,
  held,
  isPeer,
  limitFor,
  needsUpgrade,
  overload,
  type Pending,
  recount,
  start,
} from "./state.ts";
import { schedule, wake } from "./timers.ts";
import { cancelWatch, onBackUp, onWatch, onWatched } from "./watches.ts";

/** How many calls can wait for one request. A client that reconnects needs another before the former one has ended. */
const callersMax = 16;
/** A moment in the past: the request is due now. */
const immediately: Instant = instant(Number.NEGATIVE_INFINITY);
/** How long a request waits for the level that it needs, if a leader is known. Shorter than timeouts of clients. */
const levelWaitMs: Millis = millis(3_000);

function receive(state: GatewayState, message: Inbox<"gateway">, now: Instant): GatewayEffect[] {
  const effects = dispatch(state, message, now);
  if (!state.isDrainAwaited || state.inflight > 0) return effects;
  state.isDrainAwaited = false;
  return [...effects, send("supervisor", { type: "drained" })];
}

function dispatch(state: GatewayState, message: Inbox<"gateway">, now: Instant): GatewayEffect[] {
  switch (message.type) {
    case "request":
      return onRequest(state, message, now);
    case "quotas":
      for (const account of state.accounts.byName.values()) account.perSecond = null;
      for (const quotas of message.all) accountFor(state.accounts, quotas);
      return [];
    case "denied": {
      const overQuota = countRequest(accountFor(state.accounts, message.quotas), now);
      return [rejectCall(message.call, overQuota ?? { type: "forbidden", lock: "" })];
    }
    case "previewed":
      return onPreviewed(state, message, now);
    case "count":
      return [send("lock", { type: "count", call: message.call })];
    case "catchUp":
      return [send("lock", { type: "catchUp", call: message.call, committed: state.committed })];
    case "watch":
      return onWatch(state, message, now);
    case "backUp":
      return onBackUp(state, message);
    case "continueWatch":
      return state.watches.has(message.call) ? [send("lock", message)] : [];
    case "watched":
    case "watchTooOld":
    case "backedUp":
      return onWatched(state, message);
    case "cancelled":
      return cancelWatch(state, message.call) ?? onCancelled(state, message.call, now);
    case "clusterStatus":
      return onClusterStatus(state, message, now);
    case "results":
      // From the lock actor, with the last applied index, or from the lease actor.
      if ("applied" in message) noteCommitted(state, message.applied, now);
      return sendResults(state, message.results, null, now);
    case "handedOver":
      return sendResults(state, message.results, null, now);
    case "counted":
    case "caughtUp":
    case "audit":
    case "responded":
      return [send("clients", message)];
    case "forwarded":
      return onForwarded(state, message.from, message.requests, now);
    case "replied": {
      const { from, results } = message;
      return sendResults(
        state,
        results.filter((response) => settles(state, response, from)),
        from,
        now,
      );
    }
    case "link":
      return onLink(state, message, now);
    case "level":
      return onLevel(state, message.level, now);
    case "limit":
      if (message.limit === "log-full") state.accounts.logBytesOverLimit = 0;
      if (message.isReached) state.limits.add(message.limit);
      else state.limits.delete(message.limit);
      return [send("raft", message)];
    case "leaseReserves":
      state.leaseReserves = message;
      return [];
    case "quorum":
      state.isQuorumReachable = message.isReachable;
      state.hasRegions = message.regions > 1;
      return [];
    case "drain":
      state.draining = true;
      state.isDrainAwaited = true;
      return [];
    case "timeout":
      state.timers[message.timer].expiresAt = null;
      return message.timer === "deadline" ? failOverdue(state, now) : resend(state, now);
  }
}

function onRequest(
  state: GatewayState,
  request: Extract<ClientsToGateway, { type: "request" }>,
  now: Instant,
): GatewayEffect[] {
  const { call, operation, bytes, receivedAt = now, trace } = request;
  if (state.draining) return [refuseCall(state, call, "stopping")];
  const account = accountFor(state.accounts, request.quotas);
  const refusal = overload(state, account, bytes, operation);
  if (refusal !== null) return [refuseCall(state, call, refusal)];
  // A client that sends too many requests must not lose its leases, or keep locks that others wait for.
  const overQuota = isReleaseOrRenewal(operation) ? null : countRequest(account, now);
  if (overQuota !== null) return [rejectCall(call, overQuota)];
  if ((operation.type === "history" || operation.type === "ranking") && reachableLeader(state) !== null) {
    return [send("lock", { type: "query", call, query: { ...operation, committed: state.committed } })];
  }
  if (isLocalQuery(operation)) return [send("lock", { type: "query", call, query: operation })];
  const caller = { from: { call }, deadline: after(now, request.budget), receivedAt, trace };

  // Reads and renewals are never deduplicated, because the response to an earlier one would be older than this call. A
  // different write with a request id that is in use gets an id of its own.
  let requestId = isWrite(operation) ? request.requestId : null;
  const known = requestId === null ? undefined : state.pending.get(requestId);
  if (known !== undefined) {
    if (isSameOperation(known.operation, operation)) {
      if (known.callers.length >= callersMax) return [refuseCall(state, call, "overloaded")];
      join(state, known, caller, operation);
      return [...wake(state, "deadline", now), ...routeJoined(state, [known], now)];
    }
    requestId = null;
  }
  const limit = state.clusterStatus.leader === state.node.nodeId ? limitFor(state, account, operation) : null;
  if (limit !== null) return [refuseCall(state, call, limit), ...proposeElapsed(state, limit, now)];
  const isTooNew = state.clusterStatus.leader !== null && needsUpgrade(state, request);
  const sendBy = after(now, isTooNew ? levelWaitMs : state.node.leaderWaitMs);
  // Without an id of the client, no other copy exists.
  const isDated = request.sentAfter !== undefined && requestId !== null;
  const committedAtArrival = isDated ? committedAt(state, request.sentAfter) : null;
  const arrival = { requestId: requestId ?? ownRequestId(state), operation, bytes, committedAtArrival, sendBy };
  const pending = admit(state, arrival, account, caller);
  return both(wake(state, "deadline", now), route(state, [pending], now));
}

/** A new request id. It is unique among all nodes and all starts of this one. */
function ownRequestId(state: GatewayState): RequestId {
  state.ids += 1;
  return gatewayRequestId(state.node.incarnation, state.ids);
}

type NewCaller = Pick<Caller, "from" | "deadline" | "receivedAt" | "trace">;

/** Admits a request. */
function admit(
  state: GatewayState,
  request: Pick<Pending, "requestId" | "operation" | "committedAtArrival" | "bytes" | "sendBy">,
  account: GatewayAccount,
  caller: NewCaller,
): Pending {
  state.admitted += 1;
  const pending: Pending = {
    requestId: request.requestId,
    number: state.admitted,
    operation: request.operation,
    bytes: request.bytes,
    account,
    hadWaiter: cancelledBy(state, request.operation) !== undefined,
    waitsAs: undefined,
    preview: null,
    committedAtArrival: request.committedAtArrival,
    callers: [],
    progress: held,
    attempt: 0,
    attempts: 0,
    sendBy: request.sendBy,
    routedAt: caller.receivedAt,
    lackedLeader: false,
    counted: { inflight: 0, waiting: 0 },
  };
  state.pending.set(pending.requestId, pending);
  join(state, pending, caller);
  return pending;
}

/** Adds a caller to a request. */
function join(
  state: GatewayState,
  pending: Pending,
  { from, deadline, receivedAt, trace }: NewCaller,
  operation = pending.operation,
): void {
  const caller = {
    from,
    deadline,
    since: state.attempts + 1,
    mayWait: mayWait(operation),
    isWaiting: false,
    receivedAt,
    trace,
  };
  // `push` would allocate space for 17 callers.
  pending.callers = pending.callers.length === 0 ? [caller] : [...pending.callers, caller];
  if ("call" in from) state.calls.set(from.call, pending.requestId);
  recount(state, pending);
  schedule(state, "deadline", pending);
}

/**
 * The client has disconnected. Without other callers the request is dropped here. The lock table may still execute it;
 * a retry then gets its outcome.
 */
function onCancelled(state: GatewayState, call: CallId, now: Instant): GatewayEffect[] {
  const requestId = state.calls.get(call);
  if (requestId === undefined) return [];
  state.calls.delete(call);
  const pending = state.pending.get(requestId);
  if (pending === undefined) return [];
  const outgoing = nothingOutgoing(now);
  const caller = pending.callers.find(({ from }) => "call" in from && from.call === call);
  if (caller !== undefined) reportTiming(state, outgoing, pending, caller, null);
  pending.callers = pending.callers.filter((other) => other !== caller);
  dropIfAbandoned(state, pending);
  return both(outgoing.effects, resume(state, now));
}

function onClusterStatus(state: GatewayState, message: RaftToGateway, now: Instant): GatewayEffect[] {
  const { role, term, leader, isLearner } = message;
  const { clusterStatus } = state;
  const isChanged = role !== clusterStatus.role || term !== clusterStatus.term || leader !== clusterStatus.leader;
  state.clusterStatus = { role, term, leader, ...(isLearner && { isLearner }) };
  noteCommitted(state, message.committed, now);
  if (isChanged) return [...reportStatus(state), ...rerouteAll(state, now)];
  return isLearner === clusterStatus.isLearner ? [] : reportStatus(state);
}

function sendResults(
  state: GatewayState,
  results: readonly RequestResult[],
  from: NodeId | null,
  now: Instant,
): GatewayEffect[] {
  const outgoing = nothingOutgoing(now);
  const unanswered: Pending[] = [];
  for (const response of results) {
    const pending = respond(state, outgoing, response, from);
    if (pending !== null) unanswered.push(pending);
    // The end of a wait is also for the callers that know the request by its other id.
    const alias = response.attempt === null ? state.aliases.get(response.requestId) : undefined;
    const other = alias === undefined ? null : respond(state, outgoing, { ...response, requestId: alias }, from);
    if (other !== null) unanswered.push(other);
  }
  return messagesOf(outgoing).concat(route(state, unanswered, now), resume(state, now), wake(state, "resend", now));
}

/** Resends queued requests for new callers, which have not received `queued`. */
function routeJoined(state: GatewayState, requests: readonly Pending[], now: Instant): GatewayEffect[] {
  for (const pending of requests) {
    if (pending.progress.type === "queued") pending.progress = held;
  }
  return route(state, requests, now);
}

/**
 * Requests from a node that considers this one the leader. If another node leads, they are dropped: the sender will
 * learn about the leader, or retry. While no leader is known they are held, because this node may be elected soon. A
 * leader accepts them even while it is draining.
 */
function onForwarded(
  state: GatewayState,
  from: NodeId,
  requests: readonly ForwardedRequest[],
  now: Instant,
): GatewayEffect[] {
  const { leader } = state.clusterStatus;
  if (leader !== null && leader !== state.node.nodeId) return [];
  const refusals = nothingOutgoing(now);
  const admitted: Pending[] = [];
  const joined: Pending[] = [];
  for (const request of requests) {
    const { requestId, operation, bytes, attempt, gateway, trace } = request;
    const deadline = after(now, request.budget);
    const known = state.pending.get(requestId);
    if (known !== undefined) {
      if (joinFromPeer(state, known, { from, request, deadline, now })) joined.push(known);
      continue;
    }
    const account = forwardedAccount(state, operation, from);
    const refusal = overload(state, account, bytes, operation);
    if (refusal === null) {
      const arrival = { requestId, operation, bytes, committedAtArrival: request.committedAtArrival, sendBy: deadline };
      admitted.push(
        admit(state, arrival, account, { from: { node: from, gateway, attempt }, deadline, receivedAt: now, trace }),
      );
    } else {
      reply(refusals, from, { requestId, result: countRefusal(state, refusal), attempt });
    }
  }
  return [
    ...wake(state, "deadline", now),
    ...messagesOf(refusals),
    ...route(state, admitted, now),
    ...routeJoined(state, joined, now),
  ];
}

/** A forwarded read does not name its principal. Where there are principals, the reads of each node have an account. */
function forwardedAccount({ accounts }: GatewayState, operation: Operation, from: NodeId): GatewayAccount {
  if ("by" in operation && operation.by !== undefined) return accountOf(accounts, operation.by.name);
  const hasPrincipals = accounts.byName.size > (accounts.byName.has("") ? 1 : 0);
  return accountOf(accounts, hasPrincipals && !isWrite(operation) ? `node ${from}` : "");
}

/**
 * Another node forwards a request that this gateway already has. A repeated attempt changes nothing if its response is
 * still due or was `queued`. Returns whether a caller was added.
 */
function joinFromPeer(
  state: GatewayState,
  pending: Pending,
  { from, request, deadline, now }: { from: NodeId; request: ForwardedRequest; deadline: Instant; now: Instant },
): boolean {
  const { operation, bytes, attempt, gateway, trace } = request;
  if (!isSameOperation(pending.operation, operation)) return false;
  if (pending.committedAtArrival === null || request.committedAtArrival < pending.committedAtArrival)
    pending.committedAtArrival = request.committedAtArrival;
  const known = pending.callers.find(
    ({ from: peer, isWaiting }) =>
      "node" in peer && peer.gateway === gateway && (!isWaiting || peer.attempt >= attempt),
  );
  if (known === undefined) {
    if (overload(state, pending.account, bytes, operation) !== null) return false;
    join(state, pending, { from: { node: from, gateway, attempt }, deadline, receivedAt: now, trace }, operation);
    return true;
  }
  if (deadline > known.deadline) known.deadline = deadline;
  return false;
}

/**
 * A connection to another node was established or lost. Requests that were sent to that node are sent again. That node
 * also resends what it has forwarded here. It may have restarted, and could then match the response to an earlier
 * attempt with a new one. So when the connection is lost, its callers without a response are removed.
 */
function onLink(
  state: GatewayState,
  { node, clientAddress }: Extract<PeersToGateway, { type: "link" }>,
  now: Instant,
): GatewayEffect[] {
  const known = state.links.get(node);
  if (clientAddress !== null) state.links.set(node, { clientAddress, up: true });
  else if (known !== undefined) state.links.set(node, { clientAddress: known.clientAddress, up: false });
  for (const pending of state.pending.values()) {
    const { progress } = pending;
    if (clientAddress === null && pending.callers.some((caller) => isPeer(caller, node) && !caller.isWaiting)) {
      pending.callers = pending.callers.filter((caller) => !isPeer(caller, node) || caller.isWaiting);
      dropIfAbandoned(state, pending);
    }
    if (progress.type === "held" || progress.to !== node) continue;
    pending.lackedLeader = true;
    pending.progress =
      progress.type === "sent" ? { type: "held", retries: progress.retries } : { ...progress, at: immediately };
  }
  const effects = reportStatus(state);
  if (clientAddress === null || node !== state.clusterStatus.leader) return effects;
  return [...effects, ...routeAll(state, now)];
}

/** Admission control, deadlines, forwarding and retries. */
export const gateway: Behaviour<"gateway", GatewayState> = {
  start,
  receive,
  inspect: (state) => ({
    inflight: state.inflight,
    inflightBytes: state.inflightBytes,
    waiting: state.waiting,
    waitingBytes: state.waitingBytes,
    watches: state.watches.size,
    requestsAnswered: state.responded,
    refusedNoLeader: state.refused["no-leader"] ?? 0,
    refusedUnknownOutcome: state.refused["unknown-outcome"] ?? 0,
    refusedOverloaded: state.refused.overloaded ?? 0,
    refusedWaitingFull: state.refused["waiting-full"] ?? 0,
    refusedDiskFull: state.refused["disk-full"] ?? 0,
    refusedLogFull: state.refused["log-full"] ?? 0,
    refusedLockTableFull: state.refused["lock-table-full"] ?? 0,
    refusedNoQuorum: state.refused["no-quorum"] ?? 0,
    refusedNotUpgraded: state.refused["not-upgraded"] ?? 0,
    refusedStopping: state.refused.stopping ?? 0,
    ...Object.fromEntries(
      [...state.accounts.byName.values()]
        .filter(({ name, logged }) => name !== "" && logged.count > 0)
        .flatMap(({ name, logged }) => [
          [`logEntries:${name}`, logged.count],
          [`logBytes:${name}`, logged.bytes],
        ]),
    ),
  }),
};
