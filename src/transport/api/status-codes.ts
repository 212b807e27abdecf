// The status codes of all outcomes and errors: one table for each protocol. The compiler checks that no row is missing.

import { status } from "@grpc/grpc-js";
import type { Outcome, Refusal } from "../../actors/operations.ts";
import { LockStatus } from "../generated/com/geastalt/lock/grpc/lock.ts";

/** The successful outcomes, and `queued`, which is not final. */
type Success =
  | "leaseOpened"
  | "leaseRenewed"
  | "granted"
  | "released"
  | "locked"
  | "free"
  | "queued"
  | "cancelled"
  | "leaseClosed"
  | "proclaimed"
  | "yieldAsked"
  | "forced"
  | "lockView"
  | "lockList"
  | "waiterList"
  | "leaseList"
  | "waitGraph"
  | "queueList"
  | "deadlockList"
  | "memberList";

/** Why a request has failed, for interfaces that report failures as a status. */
export type Reason =
  | Refusal
  | Exclude<Outcome["type"], Success>
  /** A field, a header or the whole message is invalid. */
  | "invalid"
  /** Every field is valid, but the request contradicts itself, or an earlier one with the same request id. */
  | "conflict"
  /** The client has not proved its identity. */
  | "unauthenticated"
  /** A stream: the rights or the credentials of its client have changed. The client can open it again. */
  | "accessChanged"
  /** The call exists, but this node does not serve it. */
  | "unserved"
  /** A watch: the events after the given revision are no longer available. */
  | "revisionGone"
  /** A stream: its client is a slow consumer. */
  | "unread"
  /** The response does not belong to the request: a node of another version, or a defect. */
  | "unexpected";

/** An error as a client receives it. The message is for people, the reason for programs. */
export interface Failure {
  readonly reason: Reason;
  readonly message: string;
}

export const isFailure = (result: object): result is Failure => "reason" in result;

export const grpcStatus = {
  "no-leader": status.UNAVAILABLE,
  "unknown-outcome": status.UNAVAILABLE,
  overloaded: status.RESOURCE_EXHAUSTED,
  "waiting-full": status.RESOURCE_EXHAUSTED,
  "disk-full": status.RESOURCE_EXHAUSTED,
  "log-full": status.RESOURCE_EXHAUSTED,
  "lock-table-full": status.RESOURCE_EXHAUSTED,
  "no-quorum": status.UNAVAILABLE,
  stopping: status.UNAVAILABLE,
  "not-upgraded": status.UNIMPLEMENTED,
  held: status.FAILED_PRECONDITION,
  grantEnded: status.FAILED_PRECONDITION,
  leaseUnknown: status.NOT_FOUND,
  leaseEnded: status.FAILED_PRECONDITION,
  leaseOfAnother: status.PERMISSION_DENIED,
  notHeld: status.NOT_FOUND,
  grantExpired: status.FAILED_PRECONDITION,
  staleToken: status.FAILED_PRECONDITION,
  heldByAnotherLease: status.PERMISSION_DENIED,
  heldByAnotherOwner: status.PERMISSION_DENIED,
  forgotten: status.UNAVAILABLE,
  busy: status.FAILED_PRECONDITION,
  waitTimedOut: status.FAILED_PRECONDITION,
  requestCancelled: status.FAILED_PRECONDITION,
  deadlock: status.FAILED_PRECONDITION,
  limitDiffers: status.FAILED_PRECONDITION,
  queueFull: status.RESOURCE_EXHAUSTED,
  quota: status.RESOURCE_EXHAUSTED,
  rateLimited: status.RESOURCE_EXHAUSTED,
  forbidden: status.PERMISSION_DENIED,
  unauthenticated: status.UNAUTHENTICATED,
  accessChanged: status.UNAVAILABLE,
  memberRejected: status.FAILED_PRECONDITION,
  invalid: status.INVALID_ARGUMENT,
  conflict: status.INVALID_ARGUMENT,
  unserved: status.UNIMPLEMENTED,
  revisionGone: status.OUT_OF_RANGE,
  unread: status.RESOURCE_EXHAUSTED,
  unexpected: status.INTERNAL,
} as const satisfies Record<Reason, status>;

/** A reason as one word for programs, for instance "no-leader", "stale-token", "lease-ended". */
export const reasonWord = (reason: Reason): string => reason.replace(/[A-Z]/g, (char) => `-${char.toLowerCase()}`);

/** The reason of a failure. An outcome that only another call can have is unexpected. */
export const reasonOf = (row: Success | Reason): Reason => (row in grpcStatus ? (row as Reason) : "unexpected");

/**
 * The native interface. 409: the state of the lock, the lease or the request does not allow it; the reason says which.
 */
export const httpStatus = {
  "no-leader": 503,
  "unknown-outcome": 503,
  overloaded: 429,
  "waiting-full": 429,
  "disk-full": 507,
  "log-full": 429,
  "lock-table-full": 429,
  "no-quorum": 503,
  stopping: 503,
  "not-upgraded": 501,
  held: 409,
  grantEnded: 409,
  leaseUnknown: 404,
  leaseEnded: 409,
  leaseOfAnother: 403,
  notHeld: 404,
  grantExpired: 409,
  staleToken: 409,
  heldByAnotherLease: 403,
  heldByAnotherOwner: 403,
  forgotten: 503,
  busy: 409,
  waitTimedOut: 409,
  requestCancelled: 409,
  deadlock: 409,
  limitDiffers: 409,
  queueFull: 429,
  quota: 429,
  rateLimited: 429,
  forbidden: 403,
  unauthenticated: 401,
  accessChanged: 503,
  memberRejected: 409,
  invalid: 400,
  conflict: 409,
  unserved: 501,
  revisionGone: 410,
  unread: 429,
  unexpected: 500,
} as const satisfies Record<Reason, number>;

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
} as const satisfies Record<(typeof grpcStatus)[Reason], number>;

/** The stateless interface returns outcomes in a field of the response. Null: it returns a gRPC error instead. */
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
  conflict: null,
  leaseOpened: null,
  leaseRenewed: null,
  leaseUnknown: null,
  leaseEnded: null,
  leaseOfAnother: null,
  queued: null,
  waitTimedOut: null,
  requestCancelled: null,
  deadlock: null,
  limitDiffers: null,
  queueFull: null,
  quota: null,
  rateLimited: null,
  forbidden: null,
  unauthenticated: null,
  accessChanged: null,
  cancelled: null,
  leaseClosed: null,
  proclaimed: null,
  yieldAsked: null,
  forced: null,
  lockView: null,
  lockList: null,
  waiterList: null,
  leaseList: null,
  waitGraph: null,
  queueList: null,
  deadlockList: null,
  memberList: null,
  memberRejected: null,
  unserved: null,
  revisionGone: null,
  unread: null,
  unexpected: null,
  "no-leader": LockStatus.LOCK_STATUS_NOT_LEADER,
  "unknown-outcome": LockStatus.LOCK_STATUS_TIMEOUT,
  "no-quorum": LockStatus.LOCK_STATUS_QUORUM_FAILED,
  overloaded: null,
  "waiting-full": null,
  "disk-full": null,
  "log-full": null,
  "lock-table-full": null,
  stopping: null,
  "not-upgraded": null,
} as const satisfies Record<Success | Reason, LockStatus | null>;
