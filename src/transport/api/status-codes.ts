// The status codes of all outcomes and errors, for each protocol. Outcomes and refusals have theirs in their rows.

import { status } from "@grpc/grpc-js";
import { type Outcome, outcomeRows, type Refusal, refusalRows, type Success } from "../../actors/formats/operations.ts";
import { LockStatus } from "../generated/com/geastalt/lock/grpc/lock.ts";

/** The errors that the interfaces find themselves. */
const errorRows = {
  /** The client has not proved its identity. */
  unauthenticated: { status: "UNAUTHENTICATED" },
  /** The key of a token is unknown, and its issuer cannot be asked. The client can try again, or at another node. */
  keysUnavailable: { status: "UNAVAILABLE" },
  /** A stream: the rights or the credentials of its client have changed. The client can open it again. */
  accessChanged: { status: "UNAVAILABLE" },
  /** A field, a header or the whole message is invalid. */
  invalid: { status: "INVALID_ARGUMENT" },
  /** Every field is valid, but the request contradicts itself, or an earlier one with the same request id. */
  conflict: { status: "INVALID_ARGUMENT" },
  /** The deadline of a gRPC client has come while the leader is healthy. */
  deadlineExceeded: { status: "DEADLINE_EXCEEDED" },
  /** The call exists, but this node does not serve it. */
  unserved: { status: "UNIMPLEMENTED" },
  /** A watch: the events after the given revision are no longer available. */
  revisionGone: { status: "OUT_OF_RANGE" },
  ticketOfAnotherCluster: { status: "NOT_FOUND" },
  /** A stream: its client is a slow consumer. */
  unread: { status: "RESOURCE_EXHAUSTED" },
  /** The response does not belong to the request: a node of another version, or a defect. */
  unexpected: { status: "INTERNAL" },
} as const;

/** Why a request has failed, for interfaces that report failures as a status. */
export type Reason = Refusal | Exclude<Outcome, Success>["type"] | keyof typeof errorRows;

/** An error as a client receives it. The message is for people, the reason for programs. */
export interface Failure {
  readonly reason: Reason;
  readonly message: string;
}

export const isFailure = (result: object): result is Failure => "reason" in result;

/** The HTTP status of each gRPC status in `lowkey.v1`, as in grpc-gateway, which the earlier system used. */
export const leasedHttpStatus = {
  [status.INVALID_ARGUMENT]: 400,
  [status.FAILED_PRECONDITION]: 400,
  [status.OUT_OF_RANGE]: 400,
  [status.UNAUTHENTICATED]: 401,
  [status.PERMISSION_DENIED]: 403,
  [status.NOT_FOUND]: 404,
  [status.RESOURCE_EXHAUSTED]: 429,
  [status.INTERNAL]: 500,
  [status.UNIMPLEMENTED]: 501,
  [status.UNAVAILABLE]: 503,
  [status.DEADLINE_EXCEEDED]: 504,
} as const;

/** 409: the state of the lock, the lease or the request does not allow it; the reason says which. */
const nativeHttpStatus = {
  ...leasedHttpStatus,
  [status.FAILED_PRECONDITION]: 409,
  [status.OUT_OF_RANGE]: 410,
} as const;

type ErrorCode = keyof typeof leasedHttpStatus;

function byReason<Value>(valueFor: (code: ErrorCode) => Value): Readonly<Record<Reason, Value>> {
  const entries = Object.entries({ ...refusalRows, ...outcomeRows, ...errorRows }).flatMap(([reason, row]) =>
    row.status === "OK" ? [] : [[reason, valueFor(status[row.status])]],
  );
  return Object.fromEntries(entries);
}

export const grpcStatus = byReason((code) => code);

/** The HTTP status in the native interface. */
export const httpStatus = { ...byReason((code) => nativeHttpStatus[code]), "disk-full": 507, conflict: 409 } as const;

/** A reason as one word for programs, for instance "no-leader", "stale-token", "lease-ended". */
export const reasonWord = (reason: Reason): string => reason.replace(/[A-Z]/g, (char) => `-${char.toLowerCase()}`);

/** The reason of a failure. An outcome that only another call can have is unexpected. */
export const reasonOf = (row: Success["type"] | Reason): Reason =>
  row === "ticketOfAnother" ? "forbidden" : row in grpcStatus ? (row as Reason) : "unexpected";

/** The stateless interface returns these in a field of the response, and all others as a gRPC error. */
export const lockStatus = {
  granted: LockStatus.LOCK_STATUS_OK,
  released: LockStatus.LOCK_STATUS_OK,
  locked: LockStatus.LOCK_STATUS_OK,
  free: LockStatus.LOCK_STATUS_NOT_FOUND,
  held: LockStatus.LOCK_STATUS_ALREADY_LOCKED,
  busy: LockStatus.LOCK_STATUS_ALREADY_LOCKED,
  grantEnded: LockStatus.LOCK_STATUS_EXPIRED,
  notHeld: LockStatus.LOCK_STATUS_NOT_FOUND,
  grantExpired: LockStatus.LOCK_STATUS_EXPIRED,
  staleToken: LockStatus.LOCK_STATUS_INVALID_TOKEN,
  heldByAnotherLease: LockStatus.LOCK_STATUS_INVALID_TOKEN,
  heldByAnotherOwner: LockStatus.LOCK_STATUS_ERROR,
  forgotten: LockStatus.LOCK_STATUS_TIMEOUT,
  invalid: LockStatus.LOCK_STATUS_ERROR,
  "no-leader": LockStatus.LOCK_STATUS_NOT_LEADER,
  "unknown-outcome": LockStatus.LOCK_STATUS_TIMEOUT,
  "no-quorum": LockStatus.LOCK_STATUS_QUORUM_FAILED,
} satisfies Partial<Record<Success["type"] | Reason, LockStatus>>;
