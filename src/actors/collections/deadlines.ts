// A queue of deadlines: a binary heap, earliest first, whose entries may be outdated. The caller stores the current
// deadline of each key, and an entry is checked against it only when it is due. So a later deadline needs no change of
// the heap, and renewing a lease is O(1).

import type { Instant } from "../core/scalars.ts";

interface DeadlineEntry<Key> {
  readonly at: Instant;
  readonly key: Key;
}

/** Earliest first. Change it only through the functions of this file. */
export interface Deadlines<Key> {
  readonly heap: DeadlineEntry<Key>[];
}

export const noDeadlines = <Key>(): Deadlines<Key> => ({ heap: [] });

/** Adds an entry: `key` is not due before `at`. O(log n). */
export function addDeadline<Key>(deadlines: Deadlines<Key>, key: Key, at: Instant): void {
  const { heap } = deadlines;
  const entry = { at, key };
  let position = heap.length;
  heap.push(entry);
  while (position > 0) {
    const parent = (position - 1) >> 1;
    const above = heap[parent] as DeadlineEntry<Key>;
    if (above.at <= at) break;
    heap[position] = above;
    position = parent;
  }
  heap[position] = entry;
}

/** When the earliest entry is due. Null if there is none. */
export const nextDeadline = <Key>(deadlines: Deadlines<Key>): Instant | null => deadlines.heap[0]?.at ?? null;

/**
 * Removes and returns the next key whose deadline has passed, or null. `currentDeadline` returns the deadline of a key,
 * or null if the key no longer exists. An entry that is too early is added again with the current deadline. O(log n)
 * for each entry examined.
 */
export function takeOverdue<Key>(
  deadlines: Deadlines<Key>,
  now: Instant,
  currentDeadline: (key: Key) => Instant | null,
): Key | null {
  for (;;) {
    const earliest = deadlines.heap[0];
    if (earliest === undefined || earliest.at > now) return null;
    removeEarliest(deadlines.heap);
    const at = currentDeadline(earliest.key);
    if (at === null) continue;
    if (at <= now) return earliest.key;
    addDeadline(deadlines, earliest.key, at);
  }
}

function removeEarliest<Key>(heap: DeadlineEntry<Key>[]): void {
  const last = heap.pop() as DeadlineEntry<Key>;
  const size = heap.length;
  if (size === 0) return;
  let position = 0;
  for (;;) {
    const left = 2 * position + 1;
    if (left >= size) break;
    const right = left + 1;
    const child =
      right < size && (heap[right] as DeadlineEntry<Key>).at < (heap[left] as DeadlineEntry<Key>).at ? right : left;
    const below = heap[child] as DeadlineEntry<Key>;
    if (below.at >= last.at) break;
    heap[position] = below;
    position = child;
  }
  heap[position] = last;
}
