// Decides what a batch adds to a stored history. A node applies entries again after a restart, skips entries when it
// receives a snapshot, and can lose batches. Nothing is added twice, and what is missing becomes a gap.

import { type LogIndex, type WallTime, wallTime } from "../core/scalars.ts";
import type {
  HistoryBatch,
  HistoryGap,
  HistoryPosition,
  HistoryRecord,
  HistoryTally,
  HoldRecord,
} from "../formats/history.ts";

/** What the store writes in one transaction. */
export interface Addition {
  readonly position: HistoryPosition;
  readonly records: readonly HistoryRecord[];
  readonly tallies: readonly HistoryTally[];
  readonly gaps: readonly HistoryGap[];
}

/** Null if the batch has nothing new. `now` ends a gap if no entry after it has a time. */
export function additionOf(stored: HistoryPosition | null, batch: HistoryBatch, now: WallTime): Addition | null {
  const { position } = batch;
  if (stored === null || batch.after > stored.index || isOfAnotherLog(stored, batch)) {
    return afterGap(stored, batch, batch.since ?? now);
  }
  if (position.index <= stored.index) return null;
  const isNew = (item: Item): boolean => firstIndexOf(item) > stored.index;
  // A sum cannot be divided into its stored part and the rest. Each covers at most one second of the log.
  const divided = [...batch.records, ...batch.tallies].filter((item) => !isNew(item) && item.index > stored.index);
  const times = divided.flatMap(periodOf);
  return {
    position: { ...position, at: latest([stored.at, position.at]) },
    records: batch.records.filter(isNew),
    tallies: batch.tallies.filter(isNew),
    gaps: times.length === 0 ? [] : [gapAround("away", times)],
  };
}

/** The gap at the end of a history that lacks some of the applied entries. */
export function unwrittenGaps(stored: HistoryPosition | null, applied: LogIndex, now: WallTime): HistoryGap[] {
  if (stored === null) return [gapAround("notKept", [wallTime(0), now])];
  return stored.index >= applied ? [] : [gapAround("notKept", [...doubtedTimes(stored, stored.open), now])];
}

/** The gap after the last applied entry, if the node reaches no leader or knows of later entries. */
export function behindGaps(
  applied: Pick<HistoryPosition, "index" | "at">,
  committed: LogIndex | undefined,
  now: WallTime,
): HistoryGap[] {
  return committed !== undefined && committed <= applied.index ? [] : [gapAround("away", [applied.at, now])];
}

type Item = HistoryRecord | HistoryTally;

const firstIndexOf = (item: Item): LogIndex => ("firstIndex" in item ? item.firstIndex : item.index);

const periodOf = (item: Item): [WallTime, WallTime] =>
  "since" in item ? [item.since, item.until] : [item.beganAt, item.endedAt ?? item.beganAt];

const latest = (times: readonly WallTime[]): WallTime => times.reduce((a, b) => wallTime(Math.max(a, b)));

const gapAround = (kind: HistoryGap["kind"], times: readonly WallTime[]): HistoryGap => ({
  kind,
  since: times.reduce((a, b) => wallTime(Math.min(a, b))),
  until: latest(times),
});

/** In one log, an entry up to the stored position has no later term or time than that position. */
function isOfAnotherLog(stored: HistoryPosition, { position, records, tallies }: HistoryBatch): boolean {
  if (position.index <= stored.index) return position.term > stored.term || position.at > stored.at;
  const isLater = (item: Item): boolean => item.index <= stored.index && periodOf(item)[1] > stored.at;
  return position.term < stored.term || records.some(isLater) || tallies.some(isLater);
}

/** A hold is recorded at its end, so a gap reaches back to the beginning of the holds that may have ended in it. */
const doubtedTimes = ({ lastAt, othersSince }: HistoryPosition, holds: readonly HoldRecord[]): WallTime[] => [
  lastAt,
  othersSince ?? lastAt,
  ...holds.map(({ beganAt }) => beganAt),
];

const keyOf = ({ token, lock }: HoldRecord): string => `${token} ${lock}`;

function afterGap(stored: HistoryPosition | null, batch: HistoryBatch, until: WallTime): Addition {
  const { records, tallies } = batch;
  const lastAt = batch.since === null ? until : batch.position.lastAt;
  const position = { ...batch.position, at: latest([batch.position.at, until]), lastAt };
  if (stored === null) return { position, records, tallies, gaps: [gapAround("notKept", [wallTime(0), until])] };
  const known = new Set([...position.open, ...records].filter((record) => record.type === "hold").map(keyOf));
  const missing = stored.open.filter((hold) => !known.has(keyOf(hold)));
  const haveEnded = position.othersSince === null;
  const ended = missing.map((hold) => ({ ...hold, index: batch.after, endedAt: latest([hold.beganAt, until]) }));
  const times = [...doubtedTimes(stored, haveEnded ? [] : missing), until];
  return {
    position,
    records: haveEnded ? [...ended, ...records] : records,
    tallies,
    gaps: [gapAround(batch.wasAway ? "away" : "notKept", times)],
  };
}
