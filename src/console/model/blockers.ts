// Finds the clients at which the chains of the wait-for graph end, and decides which of them the console names as the
// cause of a stall. The nodes of the graph are tasks, and a library creates one for each request. An operator looks for
// a process, so the tasks of one lease are combined into one client here.

import type { Party, Queue, Wait } from "./responses.ts";

/** The tasks of one client that hold what others wait for, and wait for nothing themselves. */
export interface Blocker {
  readonly tasks: readonly Party[];
  /** The first of them. */
  readonly party: Party;
  /** The number of other clients that wait for it, directly or through others. */
  readonly blocked: number;
  /** The number of requests that wait for it, including its own. */
  readonly requests: number;
  /** Its locks that others wait for, the one that has stalled longest first. */
  readonly locks: readonly string[];
  /** How long the queue of the first one has not moved, at most since the task itself has stopped waiting. */
  readonly stalledMs: number;
  /** Whether it has had enough time to finish its work. */
  readonly isCulprit: boolean;
  /** The locks that the requests behind it wait for. */
  readonly stalls: ReadonlySet<string>;
  /**
   * For each stalled lock of another client that it waits for in another task, one edge. Only the program knows whether
   * its `tasks` need that lock to finish.
   */
  readonly otherWaits: readonly Wait[];
}

/** A shorter stall is the normal work of a busy lock. */
export const stalledMsMin = 3_000;
/** A client that has waited itself gets this time for its work. */
export const turnMs = 10_000;

/** The queue of an election does not move while all is well. */
export const isStalled = (queue: Queue): boolean => !queue.election && queue.no_progress_ms >= stalledMsMin;

export const keyOf = ({ lease_id, context }: Party): string => `${lease_id} ${context}`;

/** Behind a load balancer, a node of an earlier version may respond, which names no request. */
export const requestOf = ({ request, waiter }: Wait): string => request ?? keyOf(waiter);

export function groupBy<Item, Key>(items: Iterable<Item>, key: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const group = groups.get(key(item));
    if (group === undefined) groups.set(key(item), [item]);
    else group.push(item);
  }
  return groups;
}

/** A task at which a chain ends. */
type ChainEnd = Pick<Blocker, "party" | "locks" | "stalledMs" | "isCulprit">;

/**
 * The worst blocker comes first. The time counts as well as the number of requests, because the holder of a busy lock
 * also blocks many, but only for a moment. A client is listed twice if only some of its tasks are culprits.
 */
export function blockersOf(all: readonly Wait[], queues: readonly Queue[]): Blocker[] {
  // A candidate is not kept from its work, and its leader blocks nothing.
  const waits = all.filter(({ election }) => !election);
  const waiting = new Set(waits.map(({ waiter }) => keyOf(waiter)));
  const behind = groupBy(waits, ({ blocker }) => keyOf(blocker));
  const stalls = new Map(queues.map(({ lock, no_progress_ms }) => [lock, no_progress_ms]));
  const stallOf = (lock: string): number => stalls.get(lock) ?? 0;
  const ends = [...behind]
    .filter(([key]) => !waiting.has(key))
    .map(([, edges]) => chainEnd(edges, stallOf))
    .sort((one, other) => other.stalledMs - one.stalledMs);
  const stalledWaits = waits.filter(({ lock }) => stallOf(lock) >= stalledMsMin);
  const clients = groupBy(ends, ({ party, isCulprit }) => `${party.lease_id} ${isCulprit}`);
  const weight = ({ requests, stalledMs }: Blocker): number => requests * (stalledMs + 1);
  return [...clients.values()]
    .map((own) => combine(own, behind, stalledWaits))
    .sort((one, other) => weight(other) - weight(one));
}

/** `edges` lead to one task. */
function chainEnd(edges: readonly Wait[], stallOf: (lock: string) => number): ChainEnd {
  const locks = [...new Set(edges.map(({ lock }) => lock))].sort((one, other) => stallOf(other) - stallOf(one));
  const { blocker: party, blocker_waited_ago_ms: workedMs = Infinity } = edges[0] as Wait;
  const stalledMs = Math.min(stallOf(locks[0] as string), workedMs);
  // A task behind a lock-delay has no edge of its own, so it ends a chain too.
  const isWorking = edges.some(({ blocker_holds, blocker_waits }) => blocker_holds && !blocker_waits);
  return { party, locks, stalledMs, isCulprit: isWorking && stalledMs >= stalledMsMin && workedMs >= turnMs };
}

/** `ends` are tasks of one client, the longest stall first. `behind` has the edges that lead to each task. */
function combine(
  ends: readonly ChainEnd[],
  behind: ReadonlyMap<string, readonly Wait[]>,
  stalledWaits: readonly Wait[],
): Blocker {
  const first = ends[0] as ChainEnd;
  const lease = first.party.lease_id;
  const tasks = ends.map(({ party }) => party);
  const reached = new Set(tasks.map(keyOf));
  for (const each of reached) for (const { waiter } of behind.get(each) ?? []) reached.add(keyOf(waiter));
  const edges = [...reached].flatMap((each) => behind.get(each) ?? []);
  const locks = [...new Set(ends.flatMap((end) => end.locks))];
  const otherWaits = stalledWaits.filter(
    ({ waiter, lock, blocker }) => waiter.lease_id === lease && blocker.lease_id !== lease && !locks.includes(lock),
  );
  return {
    ...first,
    tasks,
    locks,
    blocked: new Set(edges.map(({ waiter }) => waiter.lease_id).filter((each) => each !== lease)).size,
    requests: new Set(edges.map(requestOf)).size,
    stalls: new Set(edges.map(({ lock }) => lock)),
    otherWaits: [...groupBy(otherWaits, ({ lock }) => lock).values()].map(([edge]) => edge as Wait),
  };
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

/** The stalled queues that no culprit explains: the holder waits in a queue that moves, or the lock is delayed. */
export const unexplained = (queues: readonly Queue[], blockers: readonly Blocker[]): Queue[] =>
  queues.filter(
    (queue) => isStalled(queue) && !blockers.some(({ isCulprit, stalls }) => isCulprit && stalls.has(queue.lock)),
  );
