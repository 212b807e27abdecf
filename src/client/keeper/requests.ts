// Open requests for locks. A request is sent under a lease, and again under a new one if that is lost. A request that
// fails is cancelled if the service may have executed it: its lease is renewed, so its grant would never end.

import type { AcquireRequest } from "../../transport/generated/lockmgr/v1/lock.ts";
import { formatDuration } from "../durations.ts";
import { demandToWire, waitEnds } from "../enums.ts";
import type { AcquireSpec, CallNumber, ClientPayload, ErrorData, ServerPayload } from "../threads/messages.ts";
import { dropCall, outlastsOverload, startCall } from "./calls.ts";
import { detachFailure, startDetach, undoDetach } from "./detaching.ts";
import { closed, failureFrom, isRateLimited, unknownResponse } from "./errors.ts";
import { addLock, cancellation, noteEnded } from "./locks.ts";
import { openLease } from "./openings.ts";
import { hasTriedAll, outageError } from "./outage.ts";
import {
  cancelTimer,
  firstUnawaited,
  isInOutage,
  type Keeper,
  newRequestId,
  notify,
  type Request,
  setTimer,
} from "./state.ts";
import { beginSilence } from "./waits.ts";

/** The longest wait that the service accepts. A request without a limit is sent again after it. */
const waitMsMax = 86_400_000;
/** The service ends a wait. If its response is later than this, the client ends the wait itself. */
const waitMarginMs = 250;
/** How long a failed request waits for the service to confirm its cancellation. */
export const cancelMsMax = 500;
/** Leaves room for releases within the limit of calls per session. */
const requestsMax = 9_000;

const nameOf = ({ spec }: Request): string => spec.demands[0]?.lock ?? "";
const ttlOf = ({ config }: Keeper, { spec }: Request): number => spec.ttlMs ?? config.ttlMs;

export function startRequest(keeper: Keeper, number: CallNumber, spec: AcquireSpec, traceparent?: string): void {
  if (keeper.phase !== "running") return notify(keeper, { type: "failed", call: number, error: closed });
  if (keeper.requests.size >= requestsMax) {
    const message = `too many open requests on this client (limit ${requestsMax})`;
    return notify(keeper, { type: "failed", call: number, error: { code: "OVERLOADED", message } });
  }
  const id = ++keeper.lastId;
  const stage = { type: "needsLease" } as const;
  const request: Request = { id, number, spec, traceparent, startedAt: keeper.now, wasQueued: false, stage };
  keeper.requests.set(number, request);
  if (spec.waitMs !== null) {
    setTimer(
      keeper,
      "request",
      number,
      spec.waitMs === 0 ? keeper.config.requestTimeoutMs : spec.waitMs + waitMarginMs,
    );
  }
  // It may have to wait for a lease before it becomes a call.
  beginSilence(keeper);
  sendRequest(keeper, request);
}

/** The requests that wait for a lease with this ttl. */
export const needingLease = (keeper: Keeper, ttlMs: number): Request[] =>
  [...keeper.requests.values()].filter((each) => each.stage.type === "needsLease" && ttlOf(keeper, each) === ttlMs);

/** Sends the request with a new request id, or first opens the lease that it needs. */
export function sendRequest(keeper: Keeper, request: Request): void {
  keeper.heldBack.delete(request);
  const lease = keeper.leases.get(ttlOf(keeper, request));
  if (lease === undefined) return openLease(keeper, ttlOf(keeper, request));
  const { spec, startedAt } = request;
  const leftMs = spec.waitMs === null ? waitMsMax : spec.waitMs - Math.floor(keeper.now - startedAt);
  const requestId = newRequestId(keeper);
  const waitMs = spec.waitMs === 0 ? 0 : Math.max(1, leftMs);
  const under = { $case: "leaseId", value: lease.id } as const;
  const value = acquireToWire(spec, { owner: keeper.config.owner, under, waitMs: BigInt(waitMs), requestId });
  const { ticket } = spec;
  const payload: ClientPayload =
    ticket === undefined ? { $case: "acquire", value } : { $case: "takeOver", value: { ...value, ticket } };
  const call = startCall(keeper, { type: "acquire", lease, request }, payload, request.traceparent);
  const isEarly = request.id > firstUnawaited(keeper);
  request.stage = { type: "sent", lease, call, requestId, isEarly, isQueued: false, mustVerify: false };
}

export const acquireToWire = (
  { demands, priority, lockDelayMs, holdAtLeastMs, metadata, context, election, within }: AcquireSpec,
  { owner, under, waitMs, requestId }: Pick<AcquireRequest, "owner" | "under" | "waitMs" | "requestId">,
): AcquireRequest => ({
  owner,
  under,
  waitMs,
  requestId,
  demands: demands.map(demandToWire),
  priority,
  lockDelayMs: BigInt(lockDelayMs),
  holdAtLeastMs: BigInt(holdAtLeastMs),
  metadata,
  context,
  ...(election && { election }),
  ...(within && { within: { parties: within.map((task) => ({ ...task, leaseId: BigInt(task.leaseId) })) } }),
});

export function onAcquireResponse(keeper: Keeper, request: Request, response: ServerPayload): void {
  const { $case, value } = response;
  const { stage, number, spec } = request;
  if (stage.type !== "sent") return;
  if (stage.detach !== undefined) {
    if ($case !== "detached") return abortRequest(keeper, request, detachFailure(spec, response));
    noteEnded(stage, spec, stage.detach.token);
    removeRequest(keeper, request);
    return notify(keeper, { type: "detached", call: number, ticket: value.ticket });
  }
  if ($case === "queued") {
    stage.isQueued = true;
    request.wasQueued = true;
    if (spec.ignoresQueue) return;
    const { position, obstacle: blocker } = value;
    const queued = { position, lock: blocker?.lock ?? nameOf(request), owner: blocker?.holder?.owner ?? null };
    return notify(keeper, { type: "queued", call: number, queued });
  }
  if ($case === "error") {
    // An error says nothing about earlier attempts, and an overload nothing about a copy of a forwarded request.
    const error = failureFrom(value);
    const mayBeExecuted = stage.call.attempts > 1 || error.code === "OVERLOADED";
    if (mayBeExecuted) return abortRequest(keeper, request, error);
    return stage.isEarly ? askAgain(keeper, request) : failRequest(keeper, request, error);
  }
  if ($case !== "acquired" || value.result === undefined) return abortRequest(keeper, request, unknownResponse);
  const { result } = value;
  if (result.$case !== "granted" && spec.waitMs !== 0) noteEnded(stage, spec);
  const isTimeout = result.$case === "waitEnded" && waitEnds[result.value.reason] === "timeout";
  const isDenied = isTimeout || result.$case === "held" || result.$case === "deadlock";
  if (isDenied && stage.isEarly) return askAgain(keeper, request);
  if (isTimeout) {
    if (spec.waitMs !== null) return failRequest(keeper, request, waitTimeout(request));
    reportLostPosition(keeper, request);
    return sendRequest(keeper, request);
  }
  if (result.$case === "granted" && spec.detachMs !== undefined)
    return startDetach(keeper, request, stage, result.value.token);
  removeRequest(keeper, request);
  if (result.$case === "granted") addLock(keeper, request, stage, result.value.token);
  else notify(keeper, { type: "refused", call: number, refusal: result });
}

/** The request is about to get a new request id (R4, R5), with which it joins the end of the queue. */
export function reportLostPosition(keeper: Keeper, { stage, number }: Request): void {
  if (stage.type === "sent" && stage.isQueued) notify(keeper, { type: "positionLost", call: number });
}

/** The lock of an unawaited release may have caused the response. The order of the responses does not rule that out. */
function askAgain(keeper: Keeper, request: Request): void {
  request.stage = { type: "needsLease" };
  if (request.id > firstUnawaited(keeper)) keeper.heldBack.add(request);
  else sendRequest(keeper, request);
}

/**
 * An outage must not look like a held lock. So `WAIT_TIMEOUT` requires that the service has queued the request, and
 * that it confirms the cancellation. While a node is silent, it is not known yet which of the two errors is right.
 */
export function onRequestTimeout(keeper: Keeper, request: Request): void {
  const { stage, spec, startedAt } = request;
  if (stage.type === "cancelling" && stage.error.code !== "WAIT_TIMEOUT")
    return failRequest(keeper, request, stage.error);
  const lock = nameOf(request);
  const fail = (error: ErrorData) => abortRequest(keeper, request, { ...error, details: { lock } });
  // C11: the first connection can take longer than a short wait, and that is no outage.
  const isStarting = keeper.disconnectedAt === Number.NEGATIVE_INFINITY && !hasTriedAll(keeper);
  if (keeper.session.type !== "up" && !isStarting) return fail(failureFrom(outageError(keeper)));
  if (stage.type === "sent") {
    const { lastError: error } = stage.call;
    if (error !== null && outlastsOverload(stage.call, error)) return fail(waitTimeout(request));
    if (error !== null)
      return fail({ code: isRateLimited(error) ? "QUOTA_EXCEEDED" : "NO_QUORUM", message: error.message });
    if (stage.isQueued) return fail(waitTimeout(request));
  }
  if (keeper.now < startedAt + (spec.waitMs ?? 0) + keeper.config.requestTimeoutMs) {
    return setTimer(keeper, "request", request.number, waitMarginMs);
  }
  if (isInOutage(keeper)) return fail(failureFrom(outageError(keeper)));
  fail({
    code: "NO_QUORUM",
    message: `no quorum for ${JSON.stringify(lock)} within ${formatDuration(keeper.now - startedAt)}`,
  });
}

function waitTimeout(request: Request): ErrorData {
  const lock = nameOf(request);
  const message = `timed out after ${formatDuration(request.spec.waitMs ?? 0)} waiting for ${JSON.stringify(lock)}`;
  return { code: "WAIT_TIMEOUT", message, details: { lock } };
}

export function abandonRequest(keeper: Keeper, request: Request): void {
  const message = `the request for ${JSON.stringify(nameOf(request))} was aborted`;
  abortRequest(keeper, request, { code: "ABORTED", message });
}

/** Cancels the request, and fails it when the service has confirmed that, but within `cancelMsMax`. */
export function abortRequest(keeper: Keeper, request: Request, error: ErrorData): void {
  if (!withdrawRequest(keeper, request) || keeper.session.type !== "up") return failRequest(keeper, request, error);
  request.stage = { type: "cancelling", error };
  setTimer(keeper, "request", request.number, cancelMsMax);
}

/** Removes the request from its queues on the service, or ends its grant. Returns whether there was a need. */
export function withdrawRequest(keeper: Keeper, request: Request): boolean {
  const { stage } = request;
  if (stage.type !== "sent") return false;
  request.stage = { type: "needsLease" };
  dropCall(keeper, stage.call);
  const { lease, call, detach } = stage;
  if (call.attempts === 0 && detach === undefined) return false;
  noteEnded(stage, request.spec, detach?.token);
  if (detach === undefined) startCall(keeper, { type: "cancel", lease, request }, cancellation(stage));
  else undoDetach(keeper, request, lease, detach);
  return true;
}

export function onCancelled(keeper: Keeper, request: Request): void {
  const { stage, number } = request;
  if (stage.type === "cancelling" && keeper.requests.has(number)) failRequest(keeper, request, stage.error);
}

export function failRequest(keeper: Keeper, request: Request, error: ErrorData): void {
  removeRequest(keeper, request);
  notify(keeper, { type: "failed", call: request.number, error });
}

function removeRequest(keeper: Keeper, request: Request): void {
  keeper.requests.delete(request.number);
  keeper.heldBack.delete(request);
  cancelTimer(keeper, "request", request.number);
}
