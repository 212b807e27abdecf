// The open calls to the service. A call is sent again, under the same request id, on every new stream and after errors
// that can pass. It ends with its final response, with its timeout, or when it is dropped.

import type { CallError } from "../../transport/generated/lockmgr/v1/lock.ts";
import type { ClientPayload, ServerPayload } from "../threads/messages.ts";
import { isLeaseGone, isRateLimited, isSlowConsumer, isTransient, status } from "./errors.ts";
import { type Call, cancelTimer, firstUnawaited, type Keeper, type Purpose, setTimer, toStream } from "./state.ts";
import { retryMs, withJitter } from "./timing.ts";
import { beginWait, endWait, onAnswered, provesService } from "./waits.ts";

const limitRetriesMax = 10;
const backgroundPurposes: ReadonlySet<Purpose["type"]> = new Set(["renew", "compare", "verify", "inspect"]);

export const write = (
  keeper: Keeper,
  stream: number,
  id: number | bigint,
  message: ClientPayload,
  traceparent?: string,
): void =>
  toStream(keeper, {
    type: "write",
    stream,
    message: { id: BigInt(id), message, ...(traceparent !== undefined && { traceparent }) },
  });

export function startCall(keeper: Keeper, purpose: Purpose, payload: ClientPayload, traceparent?: string): Call {
  const call = addCall(keeper, purpose, payload, traceparent);
  sendCall(keeper, call);
  return call;
}

/** Opens a call without sending it. */
export function addCall(keeper: Keeper, purpose: Purpose, payload: ClientPayload, traceparent?: string): Call {
  const id = ++keeper.lastId;
  const call: Call = {
    id,
    purpose,
    payload,
    traceparent,
    clusterUid: keeper.clusterUid,
    attempts: 0,
    sentAt: null,
    lastError: null,
    hasTimers: false,
    hasMoved: false,
    wait: backgroundPurposes.has(purpose.type) || payload.$case === "watch" ? "idle" : "answered",
  };
  beginWait(keeper, call);
  keeper.calls.set(id, call);
  if ("lease" in purpose) purpose.lease.calls.set(id, call);
  return call;
}

export function setCallTimeout(keeper: Keeper, call: Call, timeoutMs: number): void {
  call.hasTimers = true;
  setTimer(keeper, "call", call.id, timeoutMs);
}

/** A call has at most one attempt in progress, so a response always belongs to the attempt of `sentAt`. */
export function sendCall(keeper: Keeper, call: Call): void {
  if (keeper.session.type !== "up" || call.sentAt !== null) return;
  if (call.purpose.type === "query" && call.id > firstUnawaited(keeper)) return void keeper.heldBack.add(call);
  beginWait(keeper, call);
  call.sentAt = keeper.now;
  call.attempts += 1;
  write(keeper, keeper.session.stream, call.id, call.payload, call.traceparent);
}

/** Ends a call without its response. This does not undo it on the service. */
export function dropCall(keeper: Keeper, call: Call): void {
  if (!keeper.calls.has(call.id)) return;
  removeCall(keeper, call);
  if (call.sentAt === null || keeper.session.type !== "up") return;
  write(keeper, keeper.session.stream, ++keeper.lastId, { $case: "forget", value: BigInt(call.id) });
}

export function removeCall(keeper: Keeper, call: Call): void {
  keeper.calls.delete(call.id);
  endWait(keeper, call);
  keeper.heldBack.delete(call);
  if ("lease" in call.purpose) call.purpose.lease.calls.delete(call.id);
  if (!call.hasTimers) return;
  cancelTimer(keeper, "call", call.id);
  cancelTimer(keeper, "retry", call.id);
}

/** Records a response. Returns false if it is an error after which the call is retried. */
export function acceptResponse(keeper: Keeper, call: Call, response: ServerPayload): boolean {
  const { payload, purpose } = call;
  if (provesService(response)) onAnswered(keeper, call, response);
  if (response.$case === "error" && isRetried(call, response.value)) {
    if (call.limitRetries) call.limitRetries -= 1;
    call.lastError = response.value;
    call.sentAt = null;
    call.hasTimers = true;
    const { ttlMs } = "lease" in purpose ? purpose.lease : keeper.config;
    setTimer(keeper, "retry", call.id, ...withJitter(retryMs(keeper, call.attempts, ttlMs)));
    return false;
  }
  call.lastError = null;
  if (response.$case === "events" && payload.$case === "watch") {
    call.limitRetries = limitRetriesMax;
    // The next attempt resumes after this page.
    const { what, afterRevision } = payload.value;
    const { revision } = response.value;
    if (revision > afterRevision) call.payload = { $case: "watch", value: { what, afterRevision: revision } };
  } else if (response.$case !== "queued") removeCall(keeper, call);
  return true;
}

/** R8: a request that has been queued waits for its lock also while a node has no room for its repeat. */
export const outlastsOverload = ({ purpose, payload }: Call, { reason }: CallError): boolean =>
  reason === "overloaded" && purpose.type === "acquire" && payload.$case === "acquire" && purpose.request.wasQueued;

function isRetried(call: Call, error: CallError): boolean {
  const { hasMoved, limitRetries } = call;
  const { type } = call.purpose;
  if (isTransient(error) || isRateLimited(error) || isSlowConsumer(error)) return true;
  if (type === "renew") return !isLeaseGone(error);
  if ((hasMoved && error.reason === "overloaded") || outlastsOverload(call, error)) return true;
  if (limitRetries && error.code === status.resourceExhausted) return true;
  // The program learns of these errors. It cannot repeat the other calls, and without them a lock could stay held.
  if (type === "query" || type === "acquire" || type === "open") return false;
  return error.code === status.resourceExhausted || error.code === status.unauthenticated;
}
