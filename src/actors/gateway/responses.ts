// Matches responses to callers: results from the lock and lease actors, responses from the leader's gateway, and
// refusals when a deadline expires. A response without a caller is ignored.
//
// A response to an attempt goes to every caller that joined before that attempt. The end of a wait goes to every caller
// that has received `queued`.

import { send } from "../core/actor.ts";
import type { AttemptResult, CallId, RequestResult } from "../core/messages.ts";
import { between, type Instant, isGatewayRequestId, type NodeId } from "../core/scalars.ts";
import { isWrite, type Refusal, type Result } from "../formats/operations.ts";
import { addCredit, settle } from "./accounts.ts";
import {
  type Caller,
  dropIfAbandoned,
  endPreview,
  endResuming,
  type GatewayEffect,
  type GatewayState,
  held,
  isPeer,
  needsUpgrade,
  type Pending,
  setWaitsAs,
} from "./state.ts";
import { schedule, takeDue, wake } from "./timers.ts";

type Queued = Extract<Result, { type: "queued" }>;

export const refused = (refusal: Refusal): Result => ({ type: "refused", refusal });

/** Counts a refusal, and returns it as a result. */
export function countRefusal(state: GatewayState, refusal: Refusal): Result {
  state.refused[refusal] = (state.refused[refusal] ?? 0) + 1;
  return refused(refusal);
}

/** Responds to a call that was not admitted. */
export const rejectCall = (call: CallId, result: Result): GatewayEffect =>
  send("clients", { type: "responded", call, result });

export const refuseCall = (state: GatewayState, call: CallId, refusal: Refusal): GatewayEffect =>
  rejectCall(call, countRefusal(state, refusal));

/** Responses to be sent: one message per call, and one per node. */
export interface Outgoing {
  readonly now: Instant;
  readonly effects: GatewayEffect[];
  /** A list, because it is usually empty and otherwise short. */
  readonly replies: { readonly type: "reply"; readonly to: NodeId; readonly results: AttemptResult[] }[];
}

export const nothingOutgoing = (now: Instant): Outgoing => ({ now, effects: [], replies: [] });

/** All messages of `outgoing`, those to calls first. */
export function messagesOf({ effects, replies }: Outgoing): GatewayEffect[] {
  for (const message of replies) effects.push(send("peers", message));
  return effects;
}

/** Adds a response to the message for `node`. */
export function reply({ replies }: Outgoing, node: NodeId, result: AttemptResult): void {
  const message = replies.find(({ to }) => to === node);
  if (message === undefined) replies.push({ type: "reply", to: node, results: [result] });
  else message.results.push(result);
}

/**
 * Reports how long a request took, if it was slow or is traced. The time ends with the first response to a caller,
 * which may be `queued`, so the time in the queues of locks never counts. The report must precede the response, which
 * ends the call.
 */
export function reportTiming(
  { node }: GatewayState,
  { effects, now }: Outgoing,
  { requestId, operation, progress, attempt, attempts, routedAt, lackedLeader }: Pending,
  { from, isWaiting, receivedAt, trace }: Caller,
  result: Result | null,
): void {
  const isSlow = between(receivedAt, now) >= (node.slowRequestMs ?? Number.POSITIVE_INFINITY);
  if (isWaiting || (trace === undefined && !isSlow)) return;
  const sent = progress.type === "held" ? null : { to: progress.to, at: routedAt, attempt };
  const timing = { requestId, operation, result, attempts, receivedAt, lackedLeader, sent, endedAt: now };
  const caller = "call" in from ? { call: from.call } : { forwardedBy: from.node };
  effects.push(send("clients", { type: "timed", ...caller, ...(trace !== undefined && { trace }), timing }));
}

function respondTo(state: GatewayState, outgoing: Outgoing, pending: Pending, caller: Caller, result: Result): void {
  const { requestId } = pending;
  reportTiming(state, outgoing, pending, caller, result);
  if (result.type === "refused") countRefusal(state, result.refusal);
  else state.responded += 1;
  if ("node" in caller.from) {
    reply(outgoing, caller.from.node, { requestId, result, attempt: caller.from.attempt });
  } else {
    const { call } = caller.from;
    state.calls.delete(call);
    outgoing.effects.push(send("clients", { type: "responded", call, result: settle(pending, result, outgoing.now) }));
  }
}

/**
 * Passes a response on to its callers. `from` is the node whose gateway responds, or null for the actors of this node.
 * Returns the request if it must be resent at once for callers that joined later. The lock table treats that attempt as
 * a renewal.
 */
export function respond(
  state: GatewayState,
  outgoing: Outgoing,
  response: RequestResult,
  from: NodeId | null = null,
): Pending | null {
  const pending = state.pending.get(response.requestId);
  if (pending === undefined) return null;
  const { result, attempt = pending.attempt } = response;
  const isQueued = result.type === "queued";
  if (isQueued && from === null) setWaitsAs(state, pending, response.waitsAs);
  if (from === null && attempt !== null) addCredit(pending.account, pending.operation, result);
  for (const caller of pending.callers) {
    if (!isFor(caller, attempt)) continue;
    if (!isQueued) respondTo(state, outgoing, pending, caller, result);
    else if (!caller.mayWait) respondTo(state, outgoing, pending, caller, { type: "busy", blocker: result.blocker });
    else if (!caller.isWaiting) reportWaiting(state, outgoing, pending, caller, result);
  }
  pending.callers = pending.callers.filter((caller) => (isQueued && caller.mayWait) || !isFor(caller, attempt));
  const isNext = isExpected(pending, { result, attempt, from });
  if (isNext) proceed(state, pending, { result, attempt, from });
  dropIfAbandoned(state, pending);
  return isNext && pending.progress.type === "held" && pending.callers.length > 0 ? pending : null;
}

/** Whether a response is for this caller. `attempt` is null for the end of a wait. */
const isFor = (caller: Caller, attempt: number | null): boolean =>
  attempt === null ? caller.isWaiting : caller.since <= attempt;

interface Response {
  readonly result: Result;
  readonly attempt: number | null;
  readonly from: NodeId | null;
}

/**
 * Whether the gateway expects this response. The actors of this node respond to every attempt, another gateway to the
 * first attempt that it received.
 */
function isExpected({ progress, attempt: last }: Pending, response: Response): boolean {
  const { result, attempt, from } = response;
  if (progress.type === "sent") return from === null ? attempt === last : progress.to === from;
  return progress.type === "queued" && result.type !== "queued";
}

/**
 * If the request waits in the queues and all callers have received `queued`, it becomes `queued`. Otherwise it becomes
 * `held`, for the callers that still need a response.
 */
function proceed(state: GatewayState, pending: Pending, { result, attempt }: Response): void {
  const { progress, callers } = pending;
  endResuming(state, pending);
  endPreview(state, pending);
  if (result.type !== "queued" || progress.type !== "sent" || callers.some(({ isWaiting }) => !isWaiting)) {
    pending.progress = held;
    return;
  }
  state.lastQueued = pending.requestId;
  // The timer entry of the next attempt also serves the first reminder, which is later.
  pending.progress = { type: "queued", to: progress.to, at: progress.at, attempt: attempt ?? pending.attempt };
}

/** A node that gets `queued` for a later attempt needs no response to its earlier one. */
function reportWaiting(
  state: GatewayState,
  outgoing: Outgoing,
  pending: Pending,
  caller: Caller,
  queued: Queued,
): void {
  const { from } = caller;
  reportTiming(state, outgoing, pending, caller, queued);
  if ("call" in from) {
    outgoing.effects.push(send("clients", { type: "waiting", call: from.call, result: queued }));
  } else {
    reply(outgoing, from.node, { requestId: pending.requestId, result: queued, attempt: from.attempt });
    pending.callers = pending.callers.filter((other) => !other.isWaiting || !isPeer(other, from.node));
  }
  caller.isWaiting = true;
}

/**
 * Whether a response of another node settles the request. An outcome always does. A refusal means that *this* attempt
 * did nothing. An earlier attempt may have been executed, so a write is retried until its deadline.
 */
export function settles(state: GatewayState, { requestId, result, attempt }: AttemptResult, from: NodeId): boolean {
  const pending = state.pending.get(requestId);
  if (result.type !== "refused" || pending === undefined) return true;
  const { progress, attempts, operation, callers } = pending;
  if (progress.type !== "sent" || progress.to !== from || pending.attempt !== attempt) return false;
  return !callers.some(({ isWaiting }) => isWaiting) && (attempts === 1 || !isWrite(operation));
}

/**
 * Refuses callers whose deadline has expired. `no-leader` and `no-quorum` ("nothing was done") are only for requests
 * that were never sent. A write with an id chosen by its client may be a retry of an executed one, and only a leader
 * knows. Other nodes get no refusal: they keep the same deadline themselves.
 */
export function failOverdue(state: GatewayState, now: Instant): GatewayEffect[] {
  const outgoing = nothingOutgoing(now);
  for (;;) {
    const pending = takeDue(state, "deadline", now);
    if (pending === undefined) return [...messagesOf(outgoing), ...wake(state, "deadline", now)];
    const { requestId, operation } = pending;
    const isUntried = pending.attempts === 0 && (isGatewayRequestId(requestId) || !isWrite(operation));
    const reason = state.isQuorumReachable ? "no-leader" : "no-quorum";
    const isTooNew = pending.attempts === 0 && state.clusterStatus.leader !== null && needsUpgrade(state, pending);
    const result = refused(isTooNew ? "not-upgraded" : isUntried ? reason : "unknown-outcome");
    const isOverdue = ({ deadline }: Caller): boolean =>
      deadline <= now || (pending.attempts === 0 && pending.sendBy <= now);
    for (const caller of pending.callers) {
      if (!isOverdue(caller)) continue;
      if ("call" in caller.from) respondTo(state, outgoing, pending, caller, result);
      else reportTiming(state, outgoing, pending, caller, null);
    }
    pending.callers = pending.callers.filter((caller) => !isOverdue(caller));
    dropIfAbandoned(state, pending);
    schedule(state, "deadline", pending);
  }
}
