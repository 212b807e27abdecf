// One lock as a sequential object: which responses it may give, and its state afterwards. This is the specification
// for the search in `linearizability.ts`. A grant may expire at any moment after its client must have stopped, and
// never before.

import type { Header, Operation } from "./recording.ts";
import { validUntil } from "./recording.ts";

export interface Grant {
  /** Null until a response contains it: the response to its acquire was lost. */
  readonly token: number | null;
  readonly until: number;
}

export interface Lock {
  readonly grant: Grant | null;
  /** The highest token of this lock in a response. */
  readonly highest: number;
}

export interface LockModel {
  readonly initial: Lock;
  /**
   * The lock after `operation`, or null if its result is impossible. Returns the same object if the lock has not
   * changed. `latest` is the latest time at which the operation can have taken effect, because a later one in the
   * order ended then.
   */
  readonly step: (lock: Lock, operation: Operation, latest: number) => Lock | null;
}

type Bounds = Pick<Header, "rho" | "epsMs">;

export const lockModel = (bounds: Bounds): LockModel => ({
  initial: { grant: null, highest: 0 },
  step: (lock, operation, latest) => {
    switch (operation.action) {
      case "acquire":
        return acquire(lock, operation, { latest, bounds });
      case "release":
        return release(lock, operation, latest);
      case "check":
        return check(lock, operation, latest);
      case "renew":
        return renew(lock, operation, { latest, bounds });
      default:
        return lock;
    }
  },
});

const isFree = ({ grant }: Lock, latest: number): boolean => grant === null || grant.until < latest;
const freed = (lock: Lock): Lock => (lock.grant === null ? lock : { ...lock, grant: null });

/**
 * The end of a grant. If the outcome is unknown, it is also unknown which attempt took effect. Then the ttl counts
 * from the first attempt, so that a correct expiry is never reported as too early.
 */
const endOf = (operation: Operation, bounds: Bounds): number =>
  validUntil(operation.result === "unknown" ? { ...operation, sentAt: operation.invokedAt } : operation, bounds);

interface Moment {
  readonly latest: number;
  readonly bounds: Bounds;
}

function acquire(lock: Lock, operation: Operation, { latest, bounds }: Moment): Lock | null {
  if (operation.result === "held") return lock.grant === null ? null : lock;
  if (!isFree(lock, latest)) return null;
  const until = endOf(operation, bounds);
  if (operation.result === "unknown") return { ...lock, grant: { token: null, until } };
  const token = operation.token ?? 0;
  return token > lock.highest ? { grant: { token, until }, highest: token } : null;
}

function release(lock: Lock, operation: Operation, latest: number): Lock | null {
  switch (operation.result) {
    case "released":
    case "unknown":
      return lock.grant !== null && lock.grant.token === operation.token ? freed(lock) : null;
    case "notHeld":
    case "expired":
      return isFree(lock, latest) ? freed(lock) : null;
    case "stale":
      return lock.grant !== null && lock.grant.token !== operation.token ? lock : null;
    case "lost":
      return lost(lock, operation, latest);
    default:
      return null;
  }
}

/** The client does not hold the lock. The response does not say whether another client does. */
function lost(lock: Lock, operation: Operation, latest: number): Lock | null {
  if (lock.grant === null || lock.grant.token !== operation.token) return lock;
  return isFree(lock, latest) ? freed(lock) : null;
}

function check(lock: Lock, operation: Operation, latest: number): Lock | null {
  if (operation.result === "unknown") return lock;
  if (operation.result === "free") return isFree(lock, latest) ? freed(lock) : null;
  const { grant } = lock;
  const token = operation.token ?? 0;
  if (grant === null) return null;
  if (grant.token !== null) return grant.token === token ? lock : null;
  return token > lock.highest ? { grant: { ...grant, token }, highest: token } : null;
}

/**
 * A successful renewal extends the grant. One with an unknown outcome is ignored: it could only forbid more results.
 */
function renew(lock: Lock, operation: Operation, { latest, bounds }: Moment): Lock | null {
  const { grant } = lock;
  const isHeld = grant !== null && grant.token === operation.token;
  switch (operation.result) {
    case "renewed": {
      if (!isHeld) return null;
      const until = validUntil(operation, bounds);
      return until > grant.until ? { ...lock, grant: { ...grant, until } } : lock;
    }
    case "lost":
      return lost(lock, operation, latest);
    default:
      return lock;
  }
}
