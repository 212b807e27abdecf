// Finds the longest queues, or those with the longest waiting times or the oldest grants. The table has no index for
// this, because every request that waits would pay for it. A scan examines all queues instead, a few in each turn of the
// event loop, while the table continues to change. Locks without a queue cost nothing.

import { firstOf, itemAt, sizeOf } from "../../collections/sorted-list.ts";
import { invariant } from "../../core/invariant.ts";
import type { CallId } from "../../core/messages.ts";
import { type LogIndex, type Millis, millis } from "../../core/scalars.ts";
import type { Outcome, QueuesQuery, QueueView } from "../../formats/operations.ts";
import { isWithin } from "../../formats/principals.ts";
import { compareNames, type Queue, type Table } from "../table/table.ts";
import { pageOf } from "./views.ts";

/** The maximum number of queues that are examined in one turn of the event loop, and in one scan. */
export const sliceQueuesMax = 2_000;
export const scannedMax = 200_000;

type SinceGrant = (lock: string) => Millis | null;
type Ranked = Pick<QueueView, "lock" | "length" | "requestedAt" | "isElection"> & {
  readonly candidates: number;
  /** The time that the order of the query compares. Only the difference between two queues has a meaning. */
  readonly age: number;
};
/** The time since this node has applied an entry. */
type SinceEntry = (index: LogIndex) => Millis;

export interface QueueScan {
  readonly call: CallId;
  readonly query: QueuesQuery;
  /**
   * The places of `Table.queues` below this one are still to be examined. A queue only moves to a lower place, so none
   * is missed. One that moves may be examined twice.
   */
  end: number;
  examined: number;
  total: number;
  /** The first queues so far, and up to as many others. */
  best: Ranked[];
  /** A queue that comes after this one is not among the first. */
  last: Ranked | null;
}

export const newScan = (call: CallId, query: QueuesQuery): QueueScan => ({
  call,
  query,
  end: Number.MAX_SAFE_INTEGER,
  examined: 0,
  total: 0,
  best: [],
  last: null,
});

const byAge =
  (isLast: (queue: Ranked) => boolean) =>
  (a: Ranked, b: Ranked): number =>
    Number(isLast(a)) - Number(isLast(b)) || b.age - a.age || orders.waitingTime(a, b);

// The queue of a healthy election never moves.
const byStall = byAge(({ isElection }) => isElection === true);

const orders: Readonly<Record<QueuesQuery["order"], (a: Ranked, b: Ranked) => number>> = {
  length: (a, b) => b.length - a.length || a.requestedAt - b.requestedAt || compareNames(a.lock, b.lock),
  waitingTime: (a, b) => a.requestedAt - b.requestedAt || b.length - a.length || compareNames(a.lock, b.lock),
  stalled: byStall,
  noProgress: byStall,
  grantAge: byAge(({ candidates, length }) => candidates === length),
};

/** Examines the next queues. Returns the outcome, or null if more of them remain. */
export function scanSlice(
  table: Table,
  scan: QueueScan,
  sinceGrant: SinceGrant,
  sinceEntry: SinceEntry = () => millis(0),
): Outcome | null {
  const clocks = { sinceGrant, sinceEntry };
  const { queues } = table;
  const { prefix, visible, order, limit } = scan.query;
  const compare = orders[order];
  const end = Math.min(scan.end, queues.size);
  scan.end = Math.max(0, end - sliceQueuesMax);
  scan.examined += end - scan.end;
  for (let place = scan.end; place < end; place += 1) {
    const lock = queues.keyAt(place);
    if (!lock.startsWith(prefix) || !isWithin(lock, visible)) continue;
    scan.total += 1;
    const queue = ranked(table, lock, queues.valueAt(place), order, clocks);
    if (scan.last !== null && compare(queue, scan.last) >= 0) continue;
    if (scan.best.push(queue) < 2 * limit) continue;
    scan.best = scan.best.sort(compare).slice(0, limit);
    scan.last = scan.best[limit - 1] ?? null;
  }
  return scan.end > 0 && scan.examined < scannedMax ? null : outcomeOf(table, scan, clocks);
}

interface Clocks {
  readonly sinceGrant: SinceGrant;
  readonly sinceEntry: SinceEntry;
}

function ranked(table: Table, lock: string, queue: Queue, order: QueuesQuery["order"], clocks: Clocks): Ranked {
  const first = firstOf(queue.waiters);
  invariant(first !== undefined, "a queue has at least one request");
  const held = table.locks.get(lock);
  // If the requests of a queue time out and are replaced, the first one is always young, however long the lock is
  // stuck. So `noProgress` counts from the start of the queue.
  const start = order === "noProgress" ? queue.begunBy : order === "stalled" ? first.index : null;
  const stalled = start === null ? 0 : Math.min(clocks.sinceEntry(start), clocks.sinceGrant(lock) ?? Infinity);
  const age = order === "grantAge" ? -(held?.grantedAt ?? queue.begunAt) : stalled;
  const { waiters, candidates } = queue;
  const rank = { lock, length: sizeOf(waiters), candidates, requestedAt: first.requestedAt, age };
  return first.isElection || held?.terms?.isElection ? { ...rank, isElection: true } : rank;
}

/** The queues are read again, because they may have changed during the scan. */
function outcomeOf(table: Table, { query, best, total, end }: QueueScan, clocks: Clocks): Outcome {
  const queues = [...new Set(best.map(({ lock }) => lock))].flatMap((lock) => {
    const queue = table.queues.get(lock);
    return queue === undefined ? [] : { ...ranked(table, lock, queue, query.order, clocks), begunAt: queue.begunAt };
  });
  const examined = queues
    .sort(orders[query.order])
    .map((queue) => [true, queueView(table, queue, clocks.sinceGrant(queue.lock))] as const);
  const { page } = pageOf(examined, query.limit, ({ lock, oldest }) => lock.length + (oldest?.owner.length ?? 0));
  return { type: "queueList", queues: page, total, isWhole: end === 0 };
}

function queueView(
  { locks, sharers }: Table,
  { age: _, ...queue }: Ranked & Pick<QueueView, "begunAt">,
  sinceGrant: Millis | null,
): QueueView {
  const [first, others] = [locks.get(queue.lock), sharers.get(queue.lock)];
  if (first === undefined) return { ...queue, sinceGrant, holders: 0, oldest: null };
  const { owner, lease, token, grantedAt } = first;
  const holders = 1 + (others === undefined ? 0 : sizeOf(others));
  const view = { ...queue, sinceGrant, holders, oldest: { owner, lease, token, grantedAt } };
  const newest = others && itemAt(others, sizeOf(others) - 1);
  return newest === undefined ? view : { ...view, newestGrantedAt: newest.grantedAt };
}
