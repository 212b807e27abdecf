// Reads the requests that still wait from the lock table, for a query of the history. Each is an attempt without an
// end, with what blocks it now. The history keeps no state for them. The work is bounded, however long the queues are.

import { countUntil, itemsFrom } from "../../collections/sorted-list.ts";
import type { WaiterRecord } from "../../core/messages.ts";
import { logIndex } from "../../core/scalars.ts";
import type { AttemptsRecord, HistoryQuery, LastingPage, QueuePlace } from "../../formats/history.ts";
import { frontOf, lastingCursorOf, queueCursorOf } from "../../rules/history-pages.ts";
import { countAhead, demandOn } from "../table/queue-table.ts";
import { principalOf, type Table } from "../table/table.ts";
import { blockerOf } from "./attempts.ts";
import { charactersMax, selectedSteps, stepsMax } from "./lasting-holds.ts";

export const noneWaiting: LastingPage["waiting"] = { requests: [], next: null };

interface Step {
  readonly lock: string;
  /** Null for a lock without a queue. */
  readonly waiter: WaiterRecord | null;
}

function* stepsFrom(table: Table, from: QueuePlace): Iterable<Step> {
  for (const lock of itemsFrom(table.names, countUntil(table.names, from.lock))) {
    const queue = table.queues.get(lock);
    const passed = lock === from.lock && from.index > 0 ? countAhead(table, lock, from) : 0;
    if (queue === undefined) yield { lock, waiter: null };
    else for (const waiter of itemsFrom(queue.waiters, passed)) yield { lock, waiter };
  }
}

const placeOf = ({ lock, waiter }: Step): QueuePlace =>
  waiter === null ? frontOf(lock) : { lock, index: waiter.index, priority: waiter.priority };

function requestOf(table: Table, lock: string, waiter: WaiterRecord): AttemptsRecord {
  const demand = demandOn(waiter, lock);
  return {
    type: "attempts",
    lock,
    mode: demand.mode,
    owner: waiter.owner,
    principal: principalOf(table, waiter.lease) ?? "",
    beganAt: waiter.requestedAt,
    endedAt: null,
    waitedMs: 0,
    index: logIndex(0),
    tier: "notable",
    firstIndex: logIndex(0),
    how: "refused",
    count: 1,
    ...blockerOf(table, demand, waiter),
  };
}

/** They follow the lasting holds. On a page that has no room for them, only `next` says where they begin. */
export function waitingRequestsOf(
  table: Table,
  query: HistoryQuery,
  { holds, last }: Pick<LastingPage, "holds" | "last">,
): LastingPage["waiting"] {
  const cursor = queueCursorOf(query.after);
  const isAmongHolds = lastingCursorOf(query.after) !== null;
  const isAmongStored = query.after !== "" && cursor === null && !isAmongHolds;
  if (!query.withWaits || isAmongStored || table.waiters.size === 0) return noneWaiting;
  const room = isAmongHolds || last !== null ? 0 : query.limit - holds.length;
  const { next: from, lastIndex } = cursor ?? { next: frontOf(""), lastIndex: table.index };
  const requests: AttemptsRecord[] = [];
  let steps = 0;
  let characters = 0;
  for (const step of selectedSteps(query, (start) => stepsFrom(table, from.lock < start ? frontOf(start) : from))) {
    const { lock, waiter } = step;
    if (++steps > stepsMax) return { requests, next: placeOf(step) };
    if (waiter === null || waiter.index > lastIndex || waiter.requestedAt > query.until) continue;
    if (requests.length === room || characters > charactersMax) return { requests, next: placeOf(step) };
    const request = requestOf(table, lock, waiter);
    requests.push(request);
    characters += lock.length + request.owner.length + request.blockerOwner.length;
  }
  return { requests, next: null };
}
