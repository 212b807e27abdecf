// Finds the clients at which the chains of the wait-for graph end: they block others, and wait for no other client.

import type { Party, Queue, Wait } from "./responses.ts";

export interface Blocker {
  readonly party: Party;
  /** The number of parties that wait for it, directly or through others. */
  readonly blocked: number;
  /** Its locks that others wait for, the one that has stalled longest first. */
  readonly locks: readonly string[];
  /** How long the queue of the first one has not moved. */
  readonly stalledMs: number;
}

export const keyOf = ({ lease_id, context }: Party): string => `${lease_id} ${context}`;

export function groupBy<Item>(items: Iterable<Item>, key: (item: Item) => string): Map<string, Item[]> {
  const groups = new Map<string, Item[]>();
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
export function blockersOf(waits: readonly Wait[], queues: readonly Queue[]): Blocker[] {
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
      const { blocker: party } = edges[0] as Wait;
      return { party, blocked: reached.size - 1, locks, stalledMs: stallOf(locks[0] as string) };
    });
  const weight = ({ blocked, stalledMs }: Blocker): number => blocked * (stalledMs + 1);
  return blockers.sort((one, other) => weight(other) - weight(one));
}
