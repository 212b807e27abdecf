// Queries that this node executes on its own lock table, whether it leads or not: the longest queues, the waiting
// requests of a lease, chains of waits, the usage, and the last deadlocks.
// They are for operators, who need them most when there is no leader.
// Their outcomes may be out of date, and contain no remaining times, which only the leader knows.

import { dropOldest, fifoSize, oldest, pushLast } from "../collections/fifo.ts";
import { sizeOf, sliceOf } from "../collections/sorted-list.ts";
import { type Effect, send, setTimer } from "../core/actor.ts";
import type { CallId, WaiterRecord } from "../core/messages.ts";
import { between, type Instant, type LogIndex, type Millis, millis } from "../core/scalars.ts";
import type { LocalQuery, Outcome, UsageView, WaiterView } from "../formats/operations.ts";
import { isWithin } from "../formats/principals.ts";
import { queryHistory } from "./history-batches.ts";
import { type ChargedEvent, excessOf, payerOfEvent } from "./rules/event-shares.ts";
import { newScan, scanSlice } from "./rules/queue-scan.ts";
import { charactersOfCycle, charactersOfWaiter, type Examined, pageOf, waiterView } from "./rules/views.ts";
import { waitChains } from "./rules/wait-chains.ts";
import type { LockState } from "./state.ts";
import { recordBytesMax, shareOf } from "./table/accounts.ts";
import { countAhead } from "./table/queue-table.ts";
import { compareNames } from "./table/table.ts";
import { momentOf } from "./table/timeline.ts";
import { paceOf, sinceGrantOf, sinceWaitOf } from "./wait-estimate.ts";

type Effects = Effect<"lock">[];
type QueryOf<Type extends LocalQuery["type"]> = Extract<LocalQuery, { type: Type }>;

const respond = (call: CallId, result: Outcome): Effects => [send("gateway", { type: "responded", call, result })];

export function onQuery(state: LockState, call: CallId, query: LocalQuery, now: Instant): Effects {
  switch (query.type) {
    case "queues":
      // The admission control for large reads limits the number of scans.
      pushLast(state.scans, newScan(call, query));
      return fifoSize(state.scans) === 1 ? continueScan(state, now) : [];
    case "leaseWaiters":
      return respond(call, leaseWaiters(state, query, now));
    case "deadlocks":
      return respond(call, deadlocks(state, query));
    case "waitChains":
      return respond(call, waitChains(state.table, query, sinceWaitOf(state.waitEnds, now)));
    case "history":
    case "ranking":
      return queryHistory(state, call, query);
    case "usage": {
      const { table, lockTableBytesMax: bytesMax, isFull } = state;
      const principals = usageViews(state, query.principal);
      return respond(call, { type: "usageList", principals, bytes: table.digest.bytes, bytesMax, isFull });
    }
  }
}

/** The usage of `only`, or else of all principals that use something. The shares are by this node's limit. */
export function usageViews({ table, lockTableBytesMax }: LockState, only?: string): UsageView[] {
  const views = (only === undefined ? [...table.accounts.keys()] : [only]).map((principal) => {
    const { leases = 0, locks = 0, waiting = 0 } = table.usage.get(principal) ?? {};
    const { bytes = 0, digestOfRetries } = table.accounts.get(principal) ?? {};
    const bytesMax = shareOf(bytes, { used: table.digest.bytes, max: lockTableBytesMax });
    // With the longest names, a lock takes twice as much.
    const isFull = bytes + 2 * recordBytesMax > bytesMax;
    return { principal, leases, locks, waiting, bytes, bytesMax, historyBytes: digestOfRetries?.bytes ?? 0, isFull };
  });
  return views.sort((a, b) => b.bytes - a.bytes || compareNames(a.principal, b.principal));
}

/** Does one slice of the oldest scan. */
export function continueScan({ table, scans, paces, statistics }: LockState, now: Instant): Effects {
  const scan = oldest(scans);
  if (scan === undefined) return [];
  const sinceEntry = (index: LogIndex): Millis => between(momentOf(statistics.entries, index), now);
  const outcome = scanSlice(table, scan, sinceGrantOf(paces, now), sinceEntry);
  if (outcome !== null) dropOldest(scans);
  const effects = outcome === null ? [] : respond(scan.call, outcome);
  return fifoSize(scans) === 0 ? effects : [...effects, setTimer("scan", millis(0))];
}

function leaseWaiters(
  state: LockState,
  { lease, principal, after, limit }: QueryOf<"leaseWaiters">,
  now: Instant,
): Outcome {
  const waiters = state.table.waitersOf.get(lease);
  const isShown = principal === undefined || principal === state.table.leases.get(lease)?.principal;
  if (waiters === undefined || !isShown) return { type: "waiterList", waiters: [], total: 0 };
  const { page } = pageOf(waiterViews(state, sliceOf(waiters, after, limit), now), limit, charactersOfWaiter);
  return { type: "waiterList", waiters: page, total: sizeOf(waiters) };
}

/** Each request with its position in the queue in which it is furthest back. */
function* waiterViews(
  { table, paces }: LockState,
  waiters: readonly WaiterRecord[],
  now: Instant,
): Iterable<Examined<WaiterView, true>> {
  for (const waiter of waiters) {
    const positions = waiter.demands.map(({ lock }) => ({ lock, position: countAhead(table, lock, waiter) + 1 }));
    const { lock, position } = positions.reduce((last, each) => (each.position > last.position ? each : last));
    yield [true, waiterView(table, waiter, position, paceOf(paces, now)(lock))];
  }
}

export const deadlocksKept = 100;

/** Keeps the deadlocks among new events. The principal that has most of them loses its oldest one. */
export function keepDeadlocks(state: LockState, events: readonly ChargedEvent[]): void {
  for (const event of events) {
    if (event.kind !== "deadlock") continue;
    const all = [event, ...state.lastDeadlocks];
    if (all.length > deadlocksKept) {
      const isShared = all.some((each) => payerOfEvent(each) !== undefined);
      const [fromEnd = 0] = isShared ? excessOf([...all].reverse(), () => 1, deadlocksKept) : [];
      all.splice(deadlocksKept - fromEnd, 1);
    }
    state.lastDeadlocks = all;
  }
}

function deadlocks({ lastDeadlocks }: LockState, { visible }: QueryOf<"deadlocks">): Outcome {
  const examined = lastDeadlocks.map((event) => [true, isWithin(event.lock, visible) ? event : null] as const);
  const { page } = pageOf(examined, deadlocksKept, ({ cycle = [] }) => charactersOfCycle(cycle));
  return { type: "deadlockList", events: page };
}
