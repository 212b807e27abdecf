// The waiting requests and lock-delays of the lock table. Like table.ts, this file keeps the derived indexes and the
// digest consistent, and contains no rule about which requests are granted.

import {
  type Compare,
  countUntil,
  firstOf,
  itemAt,
  itemsFrom,
  put,
  remove,
  type Sorted,
  sizeOf,
  sortedOf,
} from "../../collections/sorted-list.ts";
import { invariant } from "../../core/invariant.ts";
import type { DelayRecord, LeaseRecord, WaiterRecord } from "../../core/messages.ts";
import type { LeaseId } from "../../core/scalars.ts";
import type { Demand } from "../../formats/operations.ts";
import { delayAlarm } from "../../rules/alarms.ts";
import { countRecord } from "./accounts.ts";
import { delayHash, waiterHash } from "./digest.ts";
import { countPermits, noPermits } from "./permits.ts";
import { countUsage } from "./quotas.ts";
import {
  addName,
  addToSet,
  countLocksOf,
  type Delays,
  dropNameIfUnused,
  type PartyKey,
  partiesOf,
  partyKey,
  principalOf,
  putLease,
  putSorted,
  type QueuePosition,
  removeFromSet,
  removeSorted,
  type Table,
} from "./table.ts";

/** One level of priority is worth this many log entries: a request that has waited longer comes first. */
export const priorityEntries = 10_000;

/** The order of the queues: negative if `a` comes first. The order of two requests never changes while both wait. */
export const compareWaiters: Compare<QueuePosition> = (a, b) => rankOf(a) - rankOf(b) || a.index - b.index;

const rankOf = ({ index, priority }: QueuePosition): number => index - priority * priorityEntries;

type Waiters = Sorted<WaiterRecord, QueuePosition>;

/** Adds a request to the queues of its locks. The caller must also call `park`. */
export function putWaiter(table: Table, waiter: WaiterRecord): void {
  invariant(!table.waiters.has(waiter.requestId), "a request is queued only once");
  table.waiters.set(waiter.requestId, waiter);
  countWaiter(table, waiter, 1);
  for (const demand of waiter.demands) putInQueue(table, demand, waiter);
  putSorted(table.waitersOf, waiter.lease, waiter, compareAge);
  changeParties(table, waiter, addToSet);
  link(table, waiter);
}

/** Adds a request to its parties, or removes it. That can change the link of another request, see `linkOf`. */
function changeParties(table: Table, waiter: WaiterRecord, change: typeof addToSet): void {
  for (const party of partiesOf(waiter)) {
    const key = partyKey(party);
    const other = onlyOther(table, key, waiter);
    if (other !== undefined) unlink(table, other);
    change(table.waitersBy, key, waiter);
    if (other !== undefined) link(table, other);
  }
}

const compareAge: Compare<Pick<WaiterRecord, "index">> = (a, b) => a.index - b.index;

function putInQueue(table: Table, { lock, mode, limit }: Demand, waiter: WaiterRecord): void {
  let queue = table.queues.get(lock);
  if (queue === undefined) {
    addName(table, lock);
    const [waiters, barriers, parked] = [noWaiters(), noWaiters(), noWaiters()];
    const { index: begunBy, requestedAt: begunAt } = waiter;
    queue = { begunBy, begunAt, waiters, barriers, parked, semaphores: 0, limit: 0, candidates: 0 };
    table.queues.set(lock, queue);
  }
  countQueue(table, sizeOf(queue.waiters), 1);
  put(queue.waiters, waiter);
  if (waiter.isElection) queue.candidates += 1;
  if (mode !== "shared") put(queue.barriers, waiter);
  if (mode !== "semaphore") return;
  queue.semaphores += 1;
  queue.limit = limit;
}

/** A queue has become longer than `length`, or has shrunk to it. */
function countQueue({ queuesLongerThan }: Table, length: number, sign: 1 | -1): void {
  const count = (queuesLongerThan[length] ?? 0) + sign;
  if (count === 0) queuesLongerThan.pop();
  else queuesLongerThan[length] = count;
}

const noWaiters = (): Waiters => sortedOf(compareWaiters);

export function removeWaiter(table: Table, waiter: WaiterRecord): void {
  table.waiters.delete(waiter.requestId);
  countWaiter(table, waiter, -1);
  for (const demand of waiter.demands) removeFromQueue(table, demand, waiter);
  removeSorted(table.waitersOf, waiter.lease, waiter);
  unlink(table, waiter);
  changeParties(table, waiter, removeFromSet);
}

function countWaiter(table: Table, waiter: WaiterRecord, sign: 1 | -1): void {
  const { lease, demands, owner, context, metadata, requestId } = waiter;
  const principal = principalOf(table, lease);
  const hash = waiterHash(waiter);
  // Each lock of the grant will count these texts, and the grant cannot be rejected then.
  hash.bytes += (demands.length - 1) * 2 * (owner.length + context.length + metadata.length + requestId.length);
  countRecord(table, principal, hash, sign);
  countUsage(table.usage, principal, { waiting: sign, locks: sign * demands.length });
}

/** Gives a lease without a principal to one, with its locks and waiting requests. */
export function adoptLease(table: Table, lease: LeaseRecord, principal: string): void {
  const waiters = table.waitersOf.get(lease.id);
  const count = (sign: 1 | -1): void => {
    countLocksOf(table, lease.id, sign);
    for (const waiter of waiters === undefined ? [] : itemsFrom(waiters)) countWaiter(table, waiter, sign);
  };
  count(-1);
  putLease(table, { ...lease, principal });
  count(1);
}

function removeFromQueue(table: Table, { lock, mode }: Demand, waiter: WaiterRecord): void {
  const queue = table.queues.get(lock);
  invariant(queue !== undefined, "a waiting request is in the queues of all its locks");
  remove(queue.waiters, waiter);
  countQueue(table, sizeOf(queue.waiters), -1);
  remove(queue.parked, waiter);
  if (waiter.isElection) queue.candidates -= 1;
  if (mode !== "shared") remove(queue.barriers, waiter);
  if (mode === "semaphore") queue.semaphores -= 1;
  if (sizeOf(queue.waiters) > 0) return;
  table.queues.delete(lock);
  dropNameIfUnused(table, lock);
}

/** The other waiting request of a party, if there is exactly one. */
function onlyOther({ waitersBy }: Table, party: PartyKey, waiter: WaiterRecord): WaiterRecord | undefined {
  const waiters = waitersBy.get(party);
  if (waiters === undefined || waiters.size !== (waiters.has(waiter) ? 2 : 1)) return undefined;
  return [...waiters].find((each) => each !== waiter);
}

/**
 * Identifies what else a request in a queue waits for: its party, if that has several requests, otherwise its own
 * demands. Null if it waits for nothing else. Of the requests in one queue with the same result, the last one waits for
 * everything that the others wait for.
 */
function linkOf({ waitersBy }: Table, waiter: WaiterRecord): string | null {
  const party = partyKey(waiter);
  if ((waitersBy.get(party)?.size ?? 0) > 1) return party;
  if (waiter.demands.length === 1) return null;
  return JSON.stringify(waiter.demands.map(({ lock, mode, permits, limit }) => [lock, mode, permits, limit]));
}

function link(table: Table, waiter: WaiterRecord): void {
  const text = linkOf(table, waiter);
  if (text === null) return;
  for (const { lock } of waiter.demands) {
    const links = table.links.get(lock) ?? new Map<string, Waiters>();
    table.links.set(lock, links);
    putSorted(links, text, waiter, compareWaiters);
  }
}

function unlink(table: Table, waiter: WaiterRecord): void {
  const text = linkOf(table, waiter);
  if (text === null) return;
  for (const { lock } of waiter.demands) {
    const links = table.links.get(lock);
    invariant(links !== undefined, "a request is linked at all its locks or at none");
    removeSorted(links, text, waiter);
    if (links.size === 0) table.links.delete(lock);
  }
}

/** The demand of a request on one of its locks. */
export function demandOn({ demands }: WaiterRecord, lock: string): Demand {
  const demand = demands.find((each) => each.lock === lock);
  invariant(demand !== undefined, "a request in the queue of a lock has a demand for it");
  return demand;
}

/** Records that a request is blocked at this lock. It is not checked again before the lock has changed. */
export function park({ queues }: Table, waiter: WaiterRecord, lock: string): void {
  const queue = queues.get(lock);
  invariant(queue !== undefined, "a request is parked at one of its locks");
  put(queue.parked, waiter);
}

export const unpark = ({ queues }: Table, waiter: WaiterRecord, lock: string): boolean => {
  const queue = queues.get(lock);
  return queue !== undefined && remove(queue.parked, waiter);
};

export const firstParked = ({ queues }: Table, lock: string): WaiterRecord | undefined => {
  const queue = queues.get(lock);
  return queue === undefined ? undefined : firstOf(queue.parked);
};

export const queueLength = ({ queues }: Table, lock: string): number => {
  const queue = queues.get(lock);
  return queue === undefined ? 0 : sizeOf(queue.waiters);
};

/** How many requests in the queue of a lock come before this one, which need not wait itself. */
export const countAhead = ({ queues }: Table, lock: string, queuePosition: QueuePosition): number => {
  const queue = queues.get(lock);
  return queue === undefined ? 0 : countUntil(queue.waiters, queuePosition);
};

/** The last waiter before `queuePosition`. */
export const lastBefore = (waiters: Waiters, queuePosition: QueuePosition): WaiterRecord | undefined => {
  const position = countUntil(waiters, queuePosition);
  return position === 0 ? undefined : itemAt(waiters, position - 1);
};

/** The oldest request that waits under a lease. */
export const firstUnder = ({ waitersOf }: Table, lease: LeaseId): WaiterRecord | undefined => {
  const waiters = waitersOf.get(lease);
  return waiters === undefined ? undefined : firstOf(waiters);
};

export function putDelay(table: Table, delay: DelayRecord): void {
  const { lock, token } = delay;
  addName(table, lock);
  const delays: Delays = table.delaysOf.get(lock) ?? { records: sortedOf(compareDelays), permits: noPermits() };
  table.delaysOf.set(lock, delays);
  put(delays.records, delay);
  countPermits(delays.permits, delay, 1);
  table.delays.set(delayAlarm(lock, token), delay);
  countRecord(table, delay.principal, delayHash(delay), 1);
  countUsage(table.usage, delay.principal, { locks: 1 });
}

const compareDelays: Compare<Pick<DelayRecord, "hold" | "delay" | "token">> = (a, b) =>
  (b.hold ?? 0) - (a.hold ?? 0) || b.delay - a.delay || b.token - a.token;

export function removeDelay(table: Table, delay: DelayRecord): void {
  const { lock, token } = delay;
  const delays = table.delaysOf.get(lock);
  invariant(delays !== undefined, "a lock-delay is removed only once");
  remove(delays.records, delay);
  countPermits(delays.permits, delay, -1);
  table.delays.delete(delayAlarm(lock, token));
  countRecord(table, delay.principal, delayHash(delay), -1);
  countUsage(table.usage, delay.principal, { locks: -1 });
  if (sizeOf(delays.records) > 0) return;
  table.delaysOf.delete(lock);
  dropNameIfUnused(table, lock);
}

/** The lock-delay with the longest minimum hold, or else the longest one. Of equal ones, the later grant's. */
export const longestDelay = ({ delaysOf }: Table, lock: string): DelayRecord | undefined => {
  const delays = delaysOf.get(lock);
  return delays === undefined ? undefined : firstOf(delays.records);
};
