// The error class of the SDK and its closed set of codes. This is CommonJS, so that `import` and `require` return the
// same class. A bundler may still copy it, as Next.js does for pages and routes, so `instanceof` accepts every copy.

import type { Blocker, BlockingDelay, Wait } from "./api/views.ts" with { "resolution-mode": "import" };

/**
 * Why a call failed.
 *
 * The lock was not acquired:
 * - `LOCKED`: the lock is held, and the call does not wait
 * - `LOCK_DELAYED`: the lock is free, but its lock delay or minimum hold is not over
 * - `WAIT_TIMEOUT`: the lock was not granted within `waitMs`
 * - `DEADLOCK`: waiting would close a cycle of waiting tasks; see `details.cycle`
 * - `ABORTED`: the `signal` was aborted, or the request was cancelled
 *
 * The lock or lease is no longer held:
 * - `LOST`: the lock or its lease was lost; see `details.reason`
 * - `NOT_HELD`: the caller does not hold the lock, has released it, or has a spent ticket
 * - `STALE_TOKEN`: there is a newer fencing token
 * - `NOT_FOUND`: the lease does not exist, or the ticket is of another cluster
 *
 * The service is not available:
 * - `UNREACHABLE`: no endpoint responds
 * - `NO_QUORUM`: an endpoint responds, but there is no leader with a majority
 * - `OVERLOADED`: the service or this client has too many requests in progress; try again later
 * - `UNKNOWN_OUTCOME`: there was no response in time, so the change may or may not have been made
 * - `REVISION_GONE`: the service no longer has the events after this revision; start a new watch
 *
 * The service rejects the call:
 * - `UNAUTHENTICATED`: the token or the certificate of this client is missing, unknown or expired
 * - `FORBIDDEN`: this client may not do this
 * - `QUOTA_EXCEEDED`: this client has reached one of its quotas
 *
 * The call cannot succeed:
 * - `INVALID`: an argument is invalid
 * - `UNSUPPORTED`: the service does not support this call
 * - `CLOSED`: the client is closed
 * - `INTERNAL`: a bug in the SDK or the service
 */
export type LockErrorCode =
  | "LOCKED"
  | "LOCK_DELAYED"
  | "WAIT_TIMEOUT"
  | "ABORTED"
  | "DEADLOCK"
  | "LOST"
  | "NOT_HELD"
  | "STALE_TOKEN"
  | "NOT_FOUND"
  | "OVERLOADED"
  | "NO_QUORUM"
  | "UNREACHABLE"
  | "UNKNOWN_OUTCOME"
  | "REVISION_GONE"
  | "UNAUTHENTICATED"
  | "FORBIDDEN"
  | "QUOTA_EXCEEDED"
  | "INVALID"
  | "UNSUPPORTED"
  | "CLOSED"
  | "INTERNAL";

/**
 * How a lock was lost.
 *
 * - `expired`: its lease was not renewed in time, for example because this process was suspended
 * - `unreachable`: its lease could not be renewed, because the service did not respond or rejected the credentials
 * - `revoked`: its lease was revoked, or the service is another cluster now
 * - `forced`: the lock was force-released, or another request has released it with its token
 * - `closed`: the client was closed
 */
export type LossReason = "expired" | "revoked" | "forced" | "closed" | "unreachable";

/** More about an error. Fields that do not apply are absent. */
export interface LockErrorDetails {
  /** The lock. For a request for several locks, the one that blocks it. */
  readonly lock?: string;
  /**
   * `LOCKED`: a holder; absent if the lock is free but other requests wait for it. `WAIT_TIMEOUT`: a holder when the
   * wait ended, if it is known.
   */
  readonly holder?: Blocker;
  /** `LOCKED`, `LOCK_DELAYED`: the lock delay that blocks the request. */
  readonly delay?: BlockingDelay;
  /** `LOCKED`, `LOCK_DELAYED`, `WAIT_TIMEOUT`: the number of requests that wait for the lock. */
  readonly queueLength?: number;
  /** `DEADLOCK`: the cycle. Each task waits for the next one, and the last for the first. */
  readonly cycle?: readonly Wait[];
  /** `LOST`: how the lock was lost. */
  readonly reason?: LossReason;
  /** `LOST` with reason `forced`: the reason given to `forceRelease`, if it is known. */
  readonly why?: string;
  /** The reason code of the service. */
  readonly serviceReason?: string;
}

/** The error of every call of the SDK. Check `code`, not `message`. */
export class LockError extends Error {
  readonly code: LockErrorCode;
  readonly details: LockErrorDetails;

  constructor(
    code: LockErrorCode,
    message: string,
    more: { readonly cause?: unknown; readonly details?: LockErrorDetails } = {},
  ) {
    super(message, more.cause === undefined ? {} : { cause: more.cause });
    this.name = "LockError";
    this.code = code;
    this.details = more.details ?? {};
  }
}

/** Copies of different releases share this key, so it must never change. */
const brand = Symbol.for("lockmgr.LockError");

Object.defineProperty(LockError.prototype, brand, { value: true });
Object.defineProperty(LockError, Symbol.hasInstance, {
  configurable: true,
  value(this: unknown, value: unknown): boolean {
    // A subclass inherits this method, and must accept only its own instances.
    if (this !== LockError) return Function.prototype[Symbol.hasInstance].call(this, value);
    return typeof value === "object" && value !== null && Object.getPrototypeOf(value)?.[brand] === true;
  },
});
