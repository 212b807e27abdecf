// The second step of a detached acquire (H1, H2). Its request stays open, and the program never holds the grant.

import type { DetachRequest } from "../../transport/generated/lockmgr/v1/lock.ts";
import type { LossReason } from "../errors.cts";
import type { AcquireSpec, ErrorData, ServerPayload } from "../threads/messages.ts";
import { setCallTimeout, startCall } from "./calls.ts";
import { failureFrom, unknownResponse } from "./errors.ts";
import { cancellation } from "./locks.ts";
import { cancelTimer, type Keeper, type Lease, newRequestId, type Request, type Sent } from "./state.ts";

export const isDetaching = ({ stage }: Request): boolean => stage.type === "sent" && stage.detach !== undefined;

export function startDetach(keeper: Keeper, request: Request, sent: Sent, token: bigint): void {
  const { demands, detachMs = 0 } = request.spec;
  const grant = { lock: demands[0]?.lock ?? "", leaseId: sent.lease.id, token };
  const detach = { ...grant, ttlMs: BigInt(detachMs), requestId: newRequestId(keeper) };
  const call = startCall(keeper, sent.call.purpose, { $case: "detach", value: detach }, request.traceparent);
  request.stage = { ...sent, call, detach };
  cancelTimer(keeper, "request", request.number);
  setCallTimeout(keeper, call, keeper.config.requestTimeoutMs);
}

/** Ends both grants, because either of them may exist. */
export function undoDetach(keeper: Keeper, request: Request, lease: Lease, { requestId, token }: DetachRequest): void {
  const { spec } = request;
  keeper.undos.add(spec);
  startCall(keeper, { type: "undo", spec }, cancellation({ lease, requestId }));
  const value = { leaseId: lease.id, token, lock: "", requestId: newRequestId(keeper) };
  startCall(keeper, { type: "cancel", lease, request }, { $case: "release", value });
}

/** The request is undone, so its outcome is never unknown. */
export function detachFailure(spec: AcquireSpec, { $case, value }: ServerPayload): ErrorData {
  const error = $case === "error" ? failureFrom(value) : unknownResponse;
  if (error.code === "NOT_HELD" || error.code === "STALE_TOKEN") return lostBeforeDetach(spec, "forced");
  return error.code === "UNKNOWN_OUTCOME" ? { ...error, code: "NO_QUORUM" } : error;
}

export function lostBeforeDetach({ demands }: AcquireSpec, reason: LossReason): ErrorData {
  const lock = demands[0]?.lock ?? "";
  const message = `${JSON.stringify(lock)} was granted, but lost before its ticket arrived (${reason})`;
  return { code: "LOST", message, details: { lock, reason } };
}
