// Collects what the applied entries add to this node's history: records within the budget, and tallies for the rest. It
// is not replicated, and no rule reads it. Its work for a hold or an attempt is constant.

import type { Entry, LockRecord } from "../../core/messages.ts";
import { type LogIndex, logIndex, type WallTime, wallTime } from "../../core/scalars.ts";
import type { AttemptsRecord, HistoryBatch, HistoryRecord, HistoryTally, HoldRecord } from "../../formats/history.ts";
import { intervalOf, isFailedRun, type RunResult, requestTimeOf, sumOfWaits } from "../../formats/history.ts";
import { oldReasonIn, withTypedResult } from "../../formats/old-run-result.ts";
import type { Yielding } from "../../formats/operations.ts";
import type { Table } from "../table/table.ts";
import { Budget, familyOf, type HistoryLimits } from "./budget.ts";
import { holdOf, newSweep, openHolds, type Sweep } from "./lasting-holds.ts";

type Mutable<Value> = { -readonly [Name in keyof Value]: Value[Name] };
type Tally = Mutable<HistoryTally>;

export interface Recorder {
  readonly budget: Budget;
  /** The time of the last entry, the latest time of all, and the sum of all steps forward. */
  at: WallTime;
  latest: WallTime;
  elapsedMs: number;
  /** The next batch. */
  after: LogIndex;
  wasAway: boolean;
  since: WallTime | null;
  readonly records: HistoryRecord[];
  readonly tallies: HistoryTally[];
  /** Its sums that can still grow. They end with each logged second, because a replay cannot divide a sum. */
  readonly attempts: Map<string, Mutable<AttemptsRecord>>;
  readonly byLock: Map<string, Tally>;
  readonly byPrefix: Map<string | number, Tally>;
  readonly earlierWaits: Map<string | number, Tally>;
  /** The fencing counter at the last batch. */
  lastToken: number;
  sweep: Sweep;
  isTimerSet: boolean;
}

export const newRecorder = (limits: HistoryLimits): Recorder => ({
  budget: new Budget(limits),
  at: wallTime(0),
  latest: wallTime(0),
  elapsedMs: 0,
  after: logIndex(0),
  wasAway: false,
  since: null,
  records: [],
  tallies: [],
  attempts: new Map(),
  byLock: new Map(),
  byPrefix: new Map(),
  earlierWaits: new Map(),
  lastToken: 0,
  sweep: newSweep(),
  isTimerSet: false,
});

/** Must be called before an entry is applied. An entry without a time is not recorded. */
export function noteEntry(recorder: Recorder, { index, loggedAt }: Pick<Entry, "index" | "loggedAt">): void {
  if (loggedAt === undefined) {
    skipTo(recorder, index, false);
    return;
  }
  if (Math.floor(loggedAt / 1000) !== Math.floor(recorder.at / 1000)) endSums(recorder);
  recorder.elapsedMs += Math.max(0, loggedAt - recorder.at);
  recorder.at = loggedAt;
  recorder.since ??= loggedAt;
  if (loggedAt > recorder.latest) recorder.latest = loggedAt;
}

/** The next batch begins behind `index`. */
export function skipTo(recorder: Recorder, index: LogIndex, wasAway: boolean): void {
  recorder.after = index;
  recorder.wasAway = wasAway;
  recorder.since = null;
}

function endSums({ attempts, byLock, byPrefix, earlierWaits }: Recorder): void {
  attempts.clear();
  byLock.clear();
  byPrefix.clear();
  earlierWaits.clear();
}

/** Must be called between two entries. */
export function takeBatch(recorder: Recorder, table: Table): HistoryBatch {
  const { after, wasAway, since, latest, records, tallies } = recorder;
  const { open, othersSince } = openHolds(table, recorder);
  const position = {
    index: table.index,
    term: table.term,
    at: latest,
    lastAt: recorder.at,
    open,
    othersSince,
  };
  skipTo(recorder, table.index, false);
  recorder.lastToken = table.fencingToken;
  endSums(recorder);
  return { after, wasAway, since, position, records: records.splice(0), tallies: tallies.splice(0) };
}

const longHoldMs = 10_000;
const longWaitMs = 1000;

interface HoldEnd extends Pick<HoldRecord, "index" | "how" | "forcedBy" | "reason"> {
  readonly handOver?: HoldRecord["handOver"];
  readonly result?: RunResult | undefined;
  /** The release names another lock. A result in the metadata is on all locks of its grant, but counts for one. */
  readonly isFurther?: boolean;
  /** The yield request that has preceded a release. */
  readonly asked?: Yielding | null | undefined;
}

/** Adds a hold that the current entry ends. Its lease must still be in the table. */
export function addHold(recorder: Recorder, table: Table, record: LockRecord, end: HoldEnd): void {
  const hold: Mutable<HoldRecord> = holdOf(table, record);
  hold.endedAt = wallTime(Math.max(hold.beganAt, recorder.at));
  hold.index = end.index;
  hold.how = end.how;
  hold.forcedBy = end.forcedBy;
  const mayHaveOldResult = end.how !== "forced" && end.reason === "" && end.result === undefined && !end.isFurther;
  hold.reason = mayHaveOldResult ? oldReasonIn(record.terms?.metadata ?? "") : end.reason;
  if (end.handOver !== undefined) hold.handOver = end.handOver;
  if (end.result !== undefined) hold.result = end.result;
  const typed = withTypedResult(hold);
  const isLong = hold.endedAt - hold.beganAt >= longHoldMs || hold.waitedMs >= longWaitMs;
  const isPlainRelease = end.how === "released" && end.reason === "" && !isFailedRun(typed.result);
  const isNotable = isLong || !isPlainRelease || record.terms?.hold !== undefined;
  // The note of a hand-over keeps its place.
  addRecord(recorder, end.asked && typed.reason === "" ? { ...typed, reason: noteOf(end.asked) } : typed, isNotable);
}

/** It begins with fixed words, so that no client can imitate another note or a result. */
const noteOf = ({ by, reason }: Yielding): string =>
  `asked to yield${by === undefined ? "" : ` by ${by}`}${reason && `: ${reason}`}`;

/** Adds one failed attempt, to the record of its repeats if there is one. */
export function addAttempt(recorder: Recorder, attempt: Mutable<AttemptsRecord>): void {
  const { lock, mode, owner, principal, how, blockerKind, blockerOwner, blockerToken } = attempt;
  const key = JSON.stringify([lock, mode, owner, principal, how, blockerKind, blockerOwner, blockerToken]);
  const sum = recorder.attempts.get(key);
  if (sum === undefined) {
    if (addRecord(recorder, attempt, true)) recorder.attempts.set(key, attempt);
    return;
  }
  sum.count += 1;
  sum.waitedMs = sumOfWaits(sum.waitedMs, attempt.waitedMs);
  sum.index = attempt.index;
  sum.beganAt = wallTime(Math.min(sum.beganAt, attempt.beganAt));
  sum.endedAt = wallTime(Math.max(sum.endedAt ?? 0, recorder.at));
}

/** What a record takes in the file beside its texts, with its indexes. */
const recordBytes = 350;

const textOf = (result: RunResult | undefined): string =>
  result?.type === "threw" ? result.errorType : result?.type === "signalled" ? result.signal : "";

/** Gives a record that has just ended its tier, or else counts it. Returns whether it is kept. */
function addRecord(recorder: Recorder, record: Mutable<HistoryRecord>, isNotable: boolean): boolean {
  const { lock, owner, principal, beganAt } = record;
  if (beganAt > recorder.latest) recorder.latest = beganAt;
  const family = familyOf(lock);
  const details = record.type === "hold" ? record.reason + textOf(record.result) : record.blockerOwner;
  const bytes = recordBytes + 2 * (lock.length + owner.length + principal.length + details.length);
  const tier = recorder.budget.admit({ lock, family, owner, principal, bytes, isNotable }, recorder.elapsedMs);
  if (tier === "byLock" || tier === "byPrefix") {
    const own = tier === "byLock" ? lockTally(recorder, record, isNotable) : undefined;
    const tally = own ?? prefixTally(recorder, record, family);
    count(tally, record);
    if (record.waitedMs === 0) return false;
    const isEarlier = record.type === "hold" && intervalOf(beganAt).until < recorder.at;
    const waits = isEarlier ? earlierWaitTally(recorder, record, own !== undefined) : tally;
    waits.waitedMs = sumOfWaits(waits.waitedMs, record.waitedMs);
    return false;
  }
  record.tier = tier;
  recorder.records.push(record);
  return true;
}

/** The most locks, and the most families, that have their own tally in a second. */
const namesMax = 32;

function lockTally(recorder: Recorder, record: HistoryRecord, isNotable: boolean): Tally | undefined {
  const { byLock } = recorder;
  // The ranking needs the names of contended locks, so they have more room.
  const hasRoom = byLock.size < (isNotable || record.waitedMs > 0 ? 2 * namesMax : namesMax);
  if (hasRoom && !byLock.has(record.lock)) byLock.set(record.lock, newTally(recorder, record, null));
  return byLock.get(record.lock);
}

/** Further families share a tally by their first character. Its name is what all its locks begin with. */
function prefixTally(recorder: Recorder, record: HistoryRecord, family: string): Tally {
  const { byPrefix } = recorder;
  const { lock } = record;
  const key = byPrefix.size < namesMax || byPrefix.has(family) ? family : lock.charCodeAt(0) % namesMax;
  let tally = byPrefix.get(key);
  if (tally === undefined) {
    tally = newTally(recorder, record, family === "" ? lock.replace(/\d.*/s, "") : family);
    byPrefix.set(key, tally);
  }
  if (!lock.startsWith(tally.name)) tally.name = commonPrefix(tally.name, lock);
  return tally;
}

/**
 * The ranking counts a wait at its grant, but a tally at its end. So the wait of a hold from an earlier interval needs
 * a tally that ends there. Otherwise it would move to another period when the hold ends.
 */
function earlierWaitTally(recorder: Recorder, hold: HistoryRecord, isByLock: boolean): Tally {
  const { earlierWaits } = recorder;
  const { since } = intervalOf(hold.beganAt);
  const own = `${since} ${hold.lock}`;
  const key = isByLock && (earlierWaits.size < 2 * namesMax || earlierWaits.has(own)) ? own : since;
  const tally = earlierWaits.get(key) ?? newTally(recorder, hold, key === own ? null : hold.lock);
  earlierWaits.set(key, tally);
  tally.name = commonPrefix(tally.name, hold.lock);
  tally.index = hold.index;
  return tally;
}

function commonPrefix(a: string, b: string): string {
  let length = 0;
  for (const character of a) {
    if (!b.startsWith(character, length)) break;
    length += character.length;
  }
  return a.slice(0, length);
}

function newTally({ tallies }: Recorder, { lock, beganAt, index }: HistoryRecord, prefix: string | null): Tally {
  const tally = {
    name: prefix ?? lock,
    isPrefix: prefix !== null,
    since: beganAt,
    until: beganAt,
    firstIndex: index,
    index,
    holds: 0,
    attempts: 0,
    waitedMs: 0,
    losses: 0,
  };
  tallies.push(tally);
  return tally;
}

function count(tally: Tally, record: HistoryRecord): void {
  tally.since = wallTime(Math.min(tally.since, requestTimeOf(record)));
  tally.until = wallTime(Math.max(tally.until, record.endedAt ?? 0));
  tally.index = record.index;
  if (record.type === "attempts") tally.attempts += 1;
  else tally.holds += 1;
  if (record.type === "hold" && record.how !== "released") tally.losses += 1;
}
