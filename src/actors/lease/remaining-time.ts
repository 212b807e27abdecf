// Adds remaining times to results that contain a holder, a lock-delay or a lease. The lock table contains no deadlines;
// the caller provides the remaining times.
//
// Only responses with a remaining time pass the lease actor. A copy of that time elsewhere would cost a message for
// every renewal.

import type { AlarmId } from "../core/messages.ts";
import { type FencingToken, type LeaseId, type Millis, millis } from "../core/scalars.ts";
import { type Blocker, type Holder, type LockView, needsRemainingTime, type Result } from "../formats/operations.ts";
import { delayAlarm, holdAlarm } from "../rules/alarms.ts";

/** Returns remaining times. */
export interface TimeLeft {
  readonly ofLease: (lease: LeaseId) => Millis;
  readonly ofAlarm: (alarm: AlarmId) => Millis;
}

const timed = <Held extends Holder>(holder: Held, left: TimeLeft): Held => ({
  ...holder,
  remaining: left.ofLease(holder.lease),
});

const delayLeft = (lock: string, token: FencingToken, { ofAlarm }: TimeLeft): Millis =>
  millis(Math.max(ofAlarm(delayAlarm(lock, token)), ofAlarm(holdAlarm(lock, token))));

const blockerWith = (blocker: Blocker, left: TimeLeft): Blocker => ({
  ...blocker,
  holder: blocker.holder === null ? null : timed(blocker.holder, left),
  delayed: blocker.delayedBy === null ? null : delayLeft(blocker.lock, blocker.delayedBy, left),
});

const lockWith = (view: LockView, left: TimeLeft): LockView => ({
  ...view,
  grants: view.grants.map((grant) => timed(grant, left)),
  delays: view.delays.map((delay) => ({ ...delay, remaining: delayLeft(view.lock, delay.token, left) })),
});

export function withRemainingTime(result: Result, left: TimeLeft): Result {
  if (!needsRemainingTime(result)) return result;
  switch (result.type) {
    case "queued":
    case "busy":
      return { ...result, blocker: blockerWith(result.blocker, left) };
    case "lockView":
      return { ...result, lock: lockWith(result.lock, left) };
    case "lockList":
      return { ...result, locks: result.locks.map((lock) => lockWith(lock, left)) };
    case "leaseList":
      return {
        ...result,
        leases: result.leases.map((lease) => ({ ...lease, remaining: left.ofLease(lease.lease) })),
      };
    default:
      return "holder" in result ? { ...result, holder: timed(result.holder, left) } : result;
  }
}
