// Finds the clients at which the chains of the wait-for graph end: they hold what others wait for, and wait for no
// other client in the same task. It decides which of them the console names as the cause of a stall.

import type { Party, Queue, Wait } from "./responses.ts";

export interface Blocker {
  readonly party: Party;
  /** The number of parties that wait for it, directly or through others. */
  readonly blocked: number;
  /** Its locks that others wait for, the one that has stalled longest first. */
  readonly locks: readonly string[];
  /** How long the queue of the first one has not moved, at most since the party itself has stopped waiting. */
  readonly stalledMs: number;
  /** Whether it has had enough time to finish its work. */
  readonly isCulprit: boolean;
  /** The locks that the parties behind it wait for. */
  readonly stalls: ReadonlySet<string>;
}

/** A shorter stall is the normal work of a busy lock. */
export const stalledMsMin = 3_000;
/** A client that has waited itself gets this time for its work. */
export const turnMs = 10_000;

/** The queue of an election does not move while all is well. */
export const isStalled = ({ stalled_ms, election }: Queue): boolean => !election && stalled_ms >= stalledMsMin;

export const keyOf = ({ lease_id, context }: Party): string => `${lease_id} ${context}`;

export function groupBy<Item, Key>(items: Iterable<Item>, key: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const group = groups.get(key(item));
    if (group === undefined) groups.set(key(item), [item]);
    else group.push(item);
  }
  return groups;
}

/**
 * The worst blocker comes first. The time counts as well as the number of waiters, because the holder of a busy lock
 * also blocks many, but only for a moment.
 */
export function blockersOf(all: readonly Wait[], queues: readonly Queue[]): Blocker[] {
  // A candidate is not kept from its work, and its leader blocks nothing.
  const waits = all.filter(({ election }) => !election);
  const waiting = new Set(waits.map(({ waiter }) => keyOf(waiter)));
  const behind = groupBy(waits, ({ blocker }) => keyOf(blocker));
  const stalls = new Map(queues.map(({ lock, stalled_ms }) => [lock, stalled_ms]));
  const stallOf = (lock: string): number => stalls.get(lock) ?? 0;
  const blockers = [...behind]
    .filter(([key]) => !waiting.has(key))
    .map(([key, edges]): Blocker => {
      const reached = new Set([key]);
      for (const each of reached) for (const { waiter } of behind.get(each) ?? []) reached.add(keyOf(waiter));
      const locks = [...new Set(edges.map(({ lock }) => lock))].sort((one, other) => stallOf(other) - stallOf(one));
      const { blocker: party, blocker_waited_ago_ms: workedMs = Infinity } = edges[0] as Wait;
      const stalledMs = Math.min(stallOf(locks[0] as string), workedMs);
      // The first request of a queue behind a lock-delay ends a chain too, but holds nothing.
      const isHolder = edges.some(({ blocker_holds }) => blocker_holds);
      return {
        party,
        blocked: reached.size - 1,
        locks,
        stalledMs,
        isCulprit: isHolder && stalledMs >= stalledMsMin && workedMs >= turnMs,
        stalls: new Set([...reached].flatMap((each) => behind.get(each) ?? []).map(({ lock }) => lock)),
      };
    });
  const weight = ({ blocked, stalledMs }: Blocker): number => blocked * (stalledMs + 1);
  return blockers.sort((one, other) => weight(other) - weight(one));
}

/**
 * Returns a cycle of stalled waits between leases, or no wait. The service refuses only cycles between tasks. This one
 * is a deadlock if each client keeps its lock until its other request is granted, which only the program knows.
 */
export function possibleDeadlock(waits: readonly Wait[], queues: readonly Queue[]): readonly Wait[] {
  const stalled = new Set(queues.filter(isStalled).map(({ lock }) => lock));
  // Workers of one client that take turns are no cycle.
  const edges = waits.filter(
    ({ lock, waiter, blocker, blocker_holds }) =>
      blocker_holds && stalled.has(lock) && waiter.lease_id !== blocker.lease_id,
  );
  const ahead = groupBy(edges, ({ waiter }) => `${waiter.lease_id}`);
  const visited = new Set<Wait>();
  const search = (path: readonly Wait[], next: readonly Wait[]): readonly Wait[] => {
    for (const wait of next) {
      // Clients that take turns at one semaphore are no cycle either.
      if (visited.has(wait) || wait.lock === path.at(-1)?.lock) continue;
      visited.add(wait);
      const { lease_id } = wait.blocker;
      const longer = [...path, wait];
      const start = path.findIndex(({ waiter, lock }) => waiter.lease_id === lease_id && lock !== wait.lock);
      const cycle = start >= 0 ? longer.slice(start) : search(longer, ahead.get(`${lease_id}`) ?? []);
      if (cycle.length > 0) return cycle;
    }
    return [];
  };
  return search([], edges);
}

/** The stalled queues that no culprit explains: the holder waits in a queue that moves, or there is a lock-delay. */
export const unexplained = (queues: readonly Queue[], blockers: readonly Blocker[]): Queue[] =>
  queues.filter(
    (queue) => isStalled(queue) && !blockers.some(({ isCulprit, stalls }) => isCulprit && stalls.has(queue.lock)),
  );
