// The grants with which a watch begins. They are sent page by page, in an order in which a watcher can keep its
// position while the table changes.

import { countUntil, itemsFrom } from "../../collections/sorted-list.ts";
import type { LockRecord } from "../../core/messages.ts";
import { type FencingToken, fencingToken, millis } from "../../core/scalars.ts";
import type { LockEvent, WatchOptions } from "../../formats/operations.ts";
import { isWithin } from "../../formats/principals.ts";
import { termsOf } from "../rules/apply-context.ts";
import { queueLength } from "../table/queue-table.ts";
import { holdersOf, type Table } from "../table/table.ts";

/** A grant of a lock: all grants are ordered by the lock's name, then by their tokens. */
export interface GrantPosition {
  readonly lock: string;
  readonly token: FencingToken;
}

export const isAfter = (a: GrantPosition, b: GrantPosition): boolean =>
  a.lock === b.lock ? a.token > b.token : a.lock > b.lock;

/** The initial grants for a watcher, from a position on. */
export function* presentFrom(
  table: Table,
  { what, visible }: { readonly what: WatchOptions["what"]; readonly visible: WatchOptions["visible"] },
  { lock, token }: GrantPosition,
): Iterable<LockRecord> {
  const from = { lock, token: fencingToken(token + 1) };
  if ("lock" in what) return yield* holdersOf(table, what.lock, from.token);
  if ("holder" in what) return;
  if ("lease" in what) {
    const held = table.locksOf.get(what.lease);
    if (held === undefined) return;
    for (const record of itemsFrom(held, countUntil(held, from))) if (isWithin(record.lock, visible)) yield record;
    return;
  }
  const { names } = table;
  for (const prefix of visible ?? [what.prefix]) {
    for (const name of itemsFrom(names, countUntil(names, lock < prefix ? prefix : lock))) {
      if (!name.startsWith(prefix)) break;
      yield* holdersOf(table, name, name === lock ? from.token : fencingToken(0));
    }
  }
}

export function presentEvent(table: Table, record: LockRecord): LockEvent {
  const { lock, owner, lease, token } = record;
  const [text, queue] = [termsOf(record).metadata, queueLength(table, lock)];
  return { revision: table.index, kind: "present", lock, owner, lease, token, text, span: millis(0), queue };
}
