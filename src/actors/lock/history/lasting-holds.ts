// Reads the holds that still last from the lock table, for a query and for the end of a batch. The history keeps no
// state for them. The work is bounded, however many locks are held.

import { countUntil, itemsFrom } from "../../collections/sorted-list.ts";
import type { LockRecord } from "../../core/messages.ts";
import { fencingToken, logIndex, type WallTime, wallTime } from "../../core/scalars.ts";
import type { HistoryPosition, HistoryQuery, HoldRecord, LastingPage, RankQuery } from "../../formats/history.ts";
import { listedSince, rankedPeriodOf } from "../../formats/history.ts";
import { isDetached } from "../../formats/operations.ts";
import { isWithin } from "../../formats/principals.ts";
import { lastingCursorOf } from "../../rules/history-pages.ts";
import { type GrantOfLock, holdersOf, principalOf, type Table } from "../table/table.ts";

export const holdOf = (table: Table, record: LockRecord): HoldRecord => ({
  type: "hold",
  lock: record.lock,
  mode: record.terms?.mode ?? "exclusive",
  owner: record.owner,
  principal: principalOf(table, record.lease) ?? "",
  beganAt: record.grantedAt,
  endedAt: null,
  waitedMs: record.waited ?? 0,
  index: logIndex(0),
  tier: "notable",
  handOver: isDetached(record.lease, record.terms) ? "queued" : "none",
  token: record.token,
  how: null,
  forcedBy: "",
  reason: "",
});

const before = (lock: string): GrantOfLock => ({ lock, token: fencingToken(0) });
const isHeld = (step: GrantOfLock): step is LockRecord => "lease" in step;

/** The grants in the order of lock and token. A lock that has only a lock-delay or a queue is a step too. */
function* stepsAfter(table: Table, last: GrantOfLock): Iterable<GrantOfLock> {
  for (const lock of itemsFrom(table.names, countUntil(table.names, last.lock))) {
    if (table.locks.has(lock)) yield* holdersOf(table, lock, fencingToken(lock === last.lock ? last.token + 1 : 0));
    else if (lock !== last.lock) yield before(lock);
  }
}

/** The steps at the selected locks. `stepsFrom` gives those from a name on, in the order of the names. */
export function* selectedSteps<Step extends { readonly lock: string }>(
  { lock, prefix, visible }: Pick<HistoryQuery, "lock" | "prefix" | "visible">,
  stepsFrom: (start: string) => Iterable<Step>,
): Iterable<Step> {
  for (const start of lock === "" ? (visible ?? [prefix]) : [lock]) {
    for (const step of stepsFrom(start)) {
      if (lock === "" ? !step.lock.startsWith(start) : step.lock !== lock || !isWithin(lock, visible)) break;
      yield step;
    }
  }
}

export const stepsMax = 2000;
/** Keeps a page small enough for one message. */
export const charactersMax = 100_000;

export function lastingHoldsOf(table: Table, query: HistoryQuery): Pick<LastingPage, "holds" | "last"> {
  const cursor = lastingCursorOf(query.after);
  const holds: HoldRecord[] = [];
  if (query.onlyFailed || (cursor === null && query.after !== "")) return { holds, last: null };
  const lastToken = cursor?.first.token ?? table.fencingToken;
  const from = cursor?.last ?? before("");
  let last = from;
  let steps = 0;
  let characters = 0;
  for (const step of selectedSteps(query, (start) => stepsAfter(table, from.lock < start ? before(start) : from))) {
    if (holds.length === query.limit || steps === stepsMax || characters > charactersMax) return { holds, last };
    const hold = isHeld(step) && step.token <= lastToken ? holdOf(table, step) : null;
    if (hold !== null && listedSince(query, hold) <= query.until) {
      holds.push(hold);
      characters += hold.lock.length + hold.owner.length;
    }
    last = { lock: step.lock, token: step.token };
    steps += 1;
  }
  return { holds, last: null };
}

/** A ranking has no further page in which the search could continue. */
export const rankedStepsMax = 10_000;

/** The holds that were granted in the period after a wait. The file gets that wait only when the hold ends. */
export function waitedHoldsOf(table: Table, query: RankQuery): Pick<LastingPage, "holds" | "last"> {
  const holds: HoldRecord[] = [];
  let steps = 0;
  let characters = 0;
  const { since, until } = rankedPeriodOf(query);
  for (const step of selectedSteps({ ...query, lock: "" }, (start) => stepsAfter(table, before(start)))) {
    const isFull = steps === rankedStepsMax || holds.length === stepsMax || characters > charactersMax;
    if (isFull) return { holds, last: { lock: step.lock, token: step.token } };
    if (isHeld(step) && step.waited && since <= step.grantedAt && step.grantedAt <= until) {
      holds.push(holdOf(table, step));
      characters += step.lock.length + step.owner.length;
    }
    steps += 1;
  }
  return { holds, last: null };
}

/** A pass over a large table, which continues with each batch, and finds the beginning of the oldest hold. */
export interface Sweep {
  readonly last: GrantOfLock | null;
  /** The earliest time in this pass, and in the last complete one. */
  readonly earliest: WallTime;
  readonly bound: WallTime;
}

export const newSweep = (bound = wallTime(0)): Sweep => ({ last: null, earliest: bound, bound });

export const openHoldsMax = 256;

/** All holds if they are few. Otherwise a time before which none of them has begun. */
export function openHolds(
  table: Table,
  recorder: { sweep: Sweep; readonly at: WallTime },
): Pick<HistoryPosition, "open" | "othersSince"> {
  const { last, bound } = recorder.sweep;
  // A grant that the pass does not meet is younger than the pass.
  let earliest = last === null ? recorder.at : wallTime(Math.min(recorder.sweep.earliest, recorder.at));
  const steps: GrantOfLock[] = [];
  for (const step of stepsAfter(table, last ?? before(""))) {
    if (isHeld(step) && step.grantedAt < earliest) earliest = step.grantedAt;
    if (steps.push(step) < stepsMax) continue;
    recorder.sweep = { last: step, earliest, bound };
    return { open: [], othersSince: bound };
  }
  recorder.sweep = newSweep(earliest);
  const held = steps.filter(isHeld);
  if (last !== null || held.length > openHoldsMax) return { open: [], othersSince: earliest };
  return { open: held.map((record) => holdOf(table, record)), othersSince: null };
}
