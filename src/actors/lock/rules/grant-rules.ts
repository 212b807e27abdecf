// Decides which requests are granted. One rule applies to all modes: a request is granted when it conflicts with no
// holder and no earlier request on any of its locks. So no request is overtaken or starves, and a waiting request holds
// nothing.

import { firstOf, put, remove } from "../../collections/sorted-list.ts";
import { invariant } from "../../core/invariant.ts";
import type { DelayRecord, GrantTerms, LeaseRecord, LockRecord, WaiterRecord } from "../../core/messages.ts";
import { fencingToken, millis } from "../../core/scalars.ts";
import type { Blocker, Demand, Outcome } from "../../formats/operations.ts";
import { holdAlarm } from "../../rules/alarms.ts";
import { lowestLimit, type Permits } from "../table/permits.ts";
import { demandOn, firstParked, lastBefore, longestDelay, park, queueLength, unpark } from "../table/queue-table.ts";
import { holder, putLock, type QueuePosition, type Table } from "../table/table.ts";
import { type ApplyContext, addEvent, finishWait, termsOf } from "./apply-context.ts";

/** What blocks a demand. */
export type Conflict =
  | { readonly type: "holder"; readonly record: LockRecord }
  | { readonly type: "delay"; readonly record: DelayRecord }
  | { readonly type: "waiter"; readonly record: WaiterRecord };

/**
 * Whether two grants with these modes can hold a lock at the same time. For a semaphore, the permits matter as well.
 */
export const isCompatible = (held: Demand["mode"], demanded: Demand["mode"]): boolean =>
  held === demanded && held !== "exclusive";

/**
 * A conflicting holder or lock-delay; null if there is none. All holders of a lock have the same mode, and so have its
 * lock-delays, so it is enough to check one of them.
 */
export function heldConflict(table: Table, demand: Demand): Conflict | null {
  const first = table.locks.get(demand.lock);
  if (first !== undefined && isBlocking(table, demand, first)) return { type: "holder", record: first };
  const delay = longestDelay(table, demand.lock);
  return delay !== undefined && isBlocking(table, demand, delay) ? { type: "delay", record: delay } : null;
}

/**
 * Whether a holder or a lock-delay blocks a demand. The holders of a semaphore block it if too few permits are left;
 * `used` counts those in use.
 */
export const isBlocking = (
  table: Table,
  demand: Demand,
  record: LockRecord | DelayRecord,
  used: (table: Table, lock: string) => Use = permitsTaken,
): boolean =>
  !isCompatible("mode" in record ? record.mode : termsOf(record).mode, demand.mode) ||
  (demand.mode === "semaphore" && !fits(demand, used(table, demand.lock)));

/** How many permits of a semaphore are in use, and the lowest limit that was named for them. */
type Use = Pick<Demand, "permits" | "limit">;

/** No client sees more permits in use than its own limit, so the limit can be changed one client at a time. */
const fits = (demand: Demand, use: Use): boolean => use.permits + demand.permits <= Math.min(demand.limit, use.limit);

const plus = ({ permits, limit }: Use, more: Permits | undefined): Use => ({
  permits: permits + (more?.total ?? 0),
  limit: Math.min(limit, lowestLimit(more)),
});

const unused: Use = { permits: 0, limit: Number.POSITIVE_INFINITY };

/** The permits that the holders of the lock have. */
export function permitsHeld(table: Table, lock: string): Use {
  const first = table.locks.get(lock);
  return first === undefined ? unused : plus(termsOf(first), table.permitsOfSharers.get(lock));
}

/** The permits that are not available: those of the holders and those in a lock-delay. */
export const permitsTaken = (table: Table, lock: string): Use =>
  plus(permitsHeld(table, lock), table.delaysOf.get(lock)?.permits);

/** The last earlier request that blocks this one; null if there is none. */
export function queuedBefore(table: Table, { lock, mode }: Demand, queuePosition: QueuePosition): WaiterRecord | null {
  const queue = table.queues.get(lock);
  if (queue === undefined) return null;
  return lastBefore(mode === "shared" ? queue.barriers : queue.waiters, queuePosition) ?? null;
}

export const conflictOf = (table: Table, demand: Demand, queuePosition: QueuePosition): Conflict | null => {
  const held = heldConflict(table, demand);
  if (held !== null) return held;
  const before = queuedBefore(table, demand, queuePosition);
  return before === null ? null : { type: "waiter", record: before };
};

/** The first lock that is not available, and why. */
export function blockerFor(table: Table, demands: readonly Demand[], queuePosition: QueuePosition): Blocker | null {
  for (const demand of demands) {
    const conflict = conflictOf(table, demand, queuePosition);
    if (conflict !== null) return blockerOf(table, demand.lock, conflict);
  }
  return null;
}

/** The maximum length of the holder's metadata in a rejection, because rejections are stored for deduplication. */
const metadataShown = 256;

/** A copy, because V8 keeps the whole text in memory for a slice of it. */
const shownPart = (metadata: string): string =>
  metadata.length <= metadataShown ? metadata : metadata.slice(0, metadataShown).split("").join("");

function blockerOf(table: Table, lock: string, { type, record }: Conflict): Blocker {
  const queue = queueLength(table, lock);
  const noHolder = { lock, holder: null, metadata: "", delayed: null, delayedBy: null, queue } as const;
  switch (type) {
    case "holder":
      return {
        ...noHolder,
        holder: holder(table, record),
        metadata: shownPart(termsOf(record).metadata),
      };
    case "delay":
      return { ...noHolder, delayed: record.delay, delayedBy: record.token };
    case "waiter":
      return noHolder;
  }
}

/** Grants a request. Every grant gets the next token; tokens are never reused. */
export function grant(context: ApplyContext, grantee: Grantee, lease: LeaseRecord): Outcome {
  const { table, index, loggedAt } = context;
  const { demands, owner, delay, metadata, requestedAt, requestId, isElection, mimicsMark } = grantee;
  table.fencingToken = nextToken(table);
  const token = table.fencingToken;
  const isPlain = grantee.context === "" && delay === 0 && metadata === "" && !isElection;
  const grantedAt = loggedAt ?? requestedAt;
  const waited = loggedAt === null || grantee.index === index ? null : millis(Math.max(0, loggedAt - requestedAt));
  for (const { lock, mode, permits, limit, hold } of demands) {
    const held = { lock, owner, lease: lease.id, token, grantedAt, requestId };
    const record: LockRecord = waited === null ? held : { ...held, waited };
    const terms: GrantTerms | null =
      isPlain && mode === "exclusive" && !hold
        ? null
        : {
            mode,
            permits,
            limit,
            context: grantee.context,
            delay,
            metadata,
            yielding: null,
            ...(hold && { hold }),
            ...(isElection && { isElection }),
            ...(mimicsMark && { mimicsMark }),
          };
    putLock(table, terms === null ? record : { ...record, terms });
    if (hold) context.changes.push({ type: "alarmSet", alarm: holdAlarm(lock, token), span: hold });
    addEvent(context, "granted", { lock, owner, lease: lease.id, token, text: metadata });
  }
  return { type: "granted", lease: lease.id, token, ttl: lease.ttl };
}

/** A request that is granted. One with `mimicsMark` has a ttl of its own, and so has never waited. */
export type Grantee = WaiterRecord & Pick<GrantTerms, "mimicsMark">;

export const nextToken = (table: Table) => fencingToken(table.fencingToken + 1);

/**
 * Does the next step after a change, and returns whether there was anything to do. In the end all requests that can be
 * granted are granted, in the order of the queue.
 *
 * Every request is parked at a lock that blocks it. It is checked again when that lock has changed, and only if the
 * requests parked before it are no longer blocked there. This is sufficient, because a lock that blocks a request also
 * blocks all requests after it in the queue. A later request that is not shared waits for all requests before it. A
 * later shared request waits for earlier ones that are not shared, and what blocks an earlier shared one blocks it too.
 */
export function advance(context: ApplyContext): boolean {
  const { table, changed, ready } = context;
  const lock = changed.at(-1);
  if (lock !== undefined) {
    const waiter = firstParked(table, lock);
    if (waiter === undefined || isBlockedAt(table, waiter, lock)) {
      changed.pop();
    } else {
      unpark(table, waiter, lock);
      put(ready, waiter);
    }
    return true;
  }
  const next = firstOf(ready);
  if (next === undefined) return false;
  remove(ready, next);
  const blocking = blockingLock(table, next);
  if (blocking === null) grantWaiter(context, next);
  else park(table, next, blocking);
  return true;
}

/** The first lock that blocks a request; null if it can be granted. */
export const blockingLock = (table: Table, waiter: WaiterRecord): string | null =>
  waiter.demands.find((demand) => conflictOf(table, demand, waiter) !== null)?.lock ?? null;

const isBlockedAt = (table: Table, waiter: WaiterRecord, lock: string): boolean =>
  conflictOf(table, demandOn(waiter, lock), waiter) !== null;

function grantWaiter(context: ApplyContext, waiter: WaiterRecord): void {
  const lease = context.table.leases.get(waiter.lease);
  invariant(lease !== undefined, "a request waits only under a live lease");
  const token = nextToken(context.table);
  finishWait(context, waiter, { type: "granted", lease: lease.id, token, ttl: lease.ttl });
  grant(context, waiter, lease);
}
