// Selects the parts of the wait-for graph that concern one lock, or the locks of a search.

import { type Blocker, groupBy, hasCard, keyOf } from "./blockers.ts";
import type { Queue, Wait } from "./responses.ts";

type End = "waiter" | "blocker";
const opposite = { waiter: "blocker", blocker: "waiter" } as const;

/** The edges of `first`, and all that are reached from them by way of these ends. */
function reachedFrom(waits: readonly Wait[], first: (wait: Wait) => boolean, ends: readonly End[]): Wait[] {
  const edgesAt = {
    waiter: groupBy(waits, (wait) => keyOf(wait.waiter)),
    blocker: groupBy(waits, (wait) => keyOf(wait.blocker)),
  };
  const reached = new Set(waits.filter(first));
  const visited = new Set<string>();
  for (const wait of reached) {
    for (const end of ends) {
      const task = keyOf(wait[end]);
      if (visited.has(task)) continue;
      visited.add(task);
      for (const each of ends) for (const next of edgesAt[opposite[each]].get(task) ?? []) reached.add(next);
    }
  }
  return waits.filter((wait) => reached.has(wait));
}

/** The waits for the sought locks, and all that are connected with them. */
export const waitsAround = (waits: readonly Wait[], isSought: (lock: string) => boolean): Wait[] =>
  reachedFrom(waits, ({ lock }) => isSought(lock), ["waiter", "blocker"]);

export interface Victims {
  /** The number of other clients that wait for a hold, directly or through others. */
  readonly all: number;
  /** Those of them that are not in the queue of its lock. */
  readonly indirect: number;
}

/** A blocker counts the clients behind all its locks. This counts those behind one. */
export function victimsOfHold(waits: readonly Wait[], { lock, lease_id }: Queue): Victims {
  const othersIn = (edges: readonly Wait[]): number =>
    new Set(edges.map(({ waiter }) => waiter.lease_id).filter((lease) => lease !== lease_id)).size;
  const edges = reachedFrom(waits, (wait) => wait.lock === lock, ["waiter"]);
  const all = othersIn(edges);
  return { all, indirect: all - othersIn(edges.filter((wait) => wait.lock === lock)) };
}

/**
 * Orders the blockers, and the holds of each, for a search: first the lock with exactly that name, then the locks that
 * it waits for, and then the same for all locks with the prefix.
 */
export function soughtFirst(blockers: readonly Blocker[], waits: readonly Wait[], prefix: string): Blocker[] {
  const locksAhead = (isSought: (lock: string) => boolean): Set<string> =>
    new Set(reachedFrom(waits, ({ lock }) => isSought(lock), ["blocker"]).map(({ lock }) => lock));
  const ahead = locksAhead((lock) => lock === prefix);
  const aheadOfAny = locksAhead((lock) => lock.startsWith(prefix));
  const rankOf = ({ lock }: Queue): number =>
    [lock === prefix, ahead.has(lock), lock.startsWith(prefix), aheadOfAny.has(lock), true].indexOf(true);
  const byRank = (one: Queue, other: Queue): number => rankOf(one) - rankOf(other);
  return blockers
    .filter(hasCard)
    .map((blocker) => ({ ...blocker, holds: blocker.holds.toSorted(byRank) }))
    .sort((one, other) => byRank(one.holds[0] as Queue, other.holds[0] as Queue));
}
