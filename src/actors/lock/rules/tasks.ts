// The tasks of a log entry, which handle any number of grants and requests. They run in small steps, so that the other
// actors of the thread can run in between.

import { firstOf } from "../../collections/sorted-list.ts";
import { invariant } from "../../core/invariant.ts";
import type { LockRecord } from "../../core/messages.ts";
import { isImplicit } from "../../core/scalars.ts";
import { yieldAlarm } from "../../rules/alarms.ts";
import { recordFailedWait } from "../history/attempts.ts";
import { firstUnder } from "../table/queue-table.ts";
import { grantAfter, removeLease } from "../table/table.ts";
import {
  type ApplyContext,
  addEvent,
  changeTerms,
  endUnusedLease,
  type Force,
  finishGrant,
  finishWait,
  type Task,
  termsOf,
} from "./apply-context.ts";
import { endHold, lastingHolds } from "./delays.ts";
import { advance } from "./grant-rules.ts";

type Kind<Type extends Task["type"]> = Extract<Task, { type: Type }>;

/**
 * Does the next step of an entry: first it ends grants, then it grants waiting requests. Returns whether there was
 * anything to do.
 */
export function runNextStep(context: ApplyContext): boolean {
  const task = context.tasks.at(-1);
  if (task === undefined) return advance(context);
  if (isDone(context, task)) context.tasks.pop();
  return true;
}

/** Does the next step of a task. Returns whether it was the last one. */
function isDone(context: ApplyContext, task: Task): boolean {
  switch (task.type) {
    case "endLease":
      return endNextOfLease(context, task);
    case "forceRelease":
      return forceReleaseNext(context, task);
    case "askYield":
      return requestNextYield(context, task);
  }
}

/** Ends the next waiting request or grant of a lease, and finally the lease itself. */
function endNextOfLease(context: ApplyContext, { lease: id, how, by }: Kind<"endLease">): boolean {
  const { table, changes } = context;
  const waiter = firstUnder(table, id);
  if (waiter !== undefined) {
    recordFailedWait(context, waiter, "givenUp");
    finishWait(context, waiter, { type: "leaseEnded", lease: id });
    return false;
  }
  const held = table.locksOf.get(id);
  const record = held === undefined ? undefined : firstOf(held);
  if (record !== undefined) {
    // Under a lease that a client has opened, a late retry cannot be granted again: that lease has ended.
    finishGrant(context, record, how, { mayRetry: isImplicit(id), revokedBy: by });
    return false;
  }
  const lease = table.leases.get(id);
  invariant(lease !== undefined, "a lease is live until it ends");
  removeLease(table, lease);
  changes.push({ type: "ended", lease: id });
  if (how === "expired" && context.statistics !== null) context.statistics.leasesExpired += 1;
  return true;
}

function forceReleaseNext(context: ApplyContext, { lock, force }: Kind<"forceRelease">): boolean {
  const record = context.table.locks.get(lock);
  const [ended] = lastingHolds(context.table, lock, null);
  if (record !== undefined) forceReleaseGrant(context, record, force);
  else if (ended !== undefined) endHold(context, ended);
  return record === undefined && ended === undefined;
}

/** Force-releases a grant in all its locks. */
export function forceReleaseGrant(context: ApplyContext, record: LockRecord, force: Force): void {
  finishGrant(context, record, "forced", { force, endsHold: true });
  endUnusedLease(context, record.lease);
}

function requestNextYield(context: ApplyContext, task: Kind<"askYield">): boolean {
  const record = grantAfter(context.table, task.lock, task.after);
  if (record === undefined) return true;
  task.after = record.token;
  requestYield(context, record, task);
  return false;
}

/**
 * Sends a yield request to the holder of a lock. `mayWithdraw`: it can replace a request that ends with a
 * force-release.
 */
export function requestYield(
  context: ApplyContext,
  record: LockRecord,
  { yielding, mayWithdraw }: Omit<Kind<"askYield">, "type" | "lock" | "after">,
): void {
  const { lock, owner, lease, token } = record;
  const { reason, grace, force, by } = yielding;
  const alarm = yieldAlarm(lock, token);
  const isForced = termsOf(record).yielding?.force === true;
  if (isForced && !force && !mayWithdraw) return;
  if (force) context.changes.push({ type: "alarmSet", alarm, span: grace });
  else if (isForced) context.changes.push({ type: "alarmCancelled", alarm });
  changeTerms(context.table, record, { yielding });
  addEvent(context, "yieldAsked", {
    lock,
    owner,
    lease,
    token,
    text: reason,
    span: grace,
    ...(by !== undefined && { by }),
  });
}
