// Writes batches to the file of the history, and keeps the file within its age and size.
//
// LMDB copies each page that a transaction changes, and reuses the old page only two transactions later. So the rows
// take only a part of the file, and a large batch takes several transactions. The first of them stores the batch's
// position and marks its period as unfinished: a crash in between leaves a gap, and never a duplicate.

import { isDeepStrictEqual } from "node:util";
import type { WallTime } from "../../actors/core/scalars.ts";
import {
  type HistoryBatch,
  type HistoryPage,
  type HistoryPosition,
  type HistoryQuery,
  type HistoryRecord,
  type HistoryTally,
  type HoldRecord,
  historyPosition,
  intervalOf,
  type LastingPage,
  type RankPage,
  type RankQuery,
} from "../../actors/formats/history.ts";
import { additionOf } from "../../actors/rules/history-continuity.ts";
import { codecFor, encode } from "../../host/codec/schema.ts";
import {
  gapOf,
  type Header,
  periodOf,
  readHeader,
  type Timelines,
  tiers,
  timelinesOf,
  writeHeader,
} from "./contents.ts";
import { HistoryFile, pageBytes } from "./file.ts";
import { withHandOver } from "./old-holds.ts";
import { list, rank, withoutEnded } from "./queries.ts";
import type { Period, Timeline } from "./timeline.ts";

export interface HistoryLimits {
  /** At least 1 MiB. */
  readonly bytesMax: number;
  readonly ageMsMax: number;
}

/** In a full file, the timeline that is furthest above its share loses its oldest rows. */
const shares: Readonly<Record<keyof Timelines, number>> = {
  rare: 30,
  notable: 25,
  routine: 20,
  tallies: 12,
  sums: 11,
  gaps: 2,
};
const timelineNames = Object.keys(shares) as (keyof Timelines)[];

/** The part of the file that rows may take. */
const rowBytesMax = (fileBytes: number): number => 0.75 * fileBytes - 64 * pageBytes;
/** Three transactions that copy about five pages for each row fit into the rest. */
const rowsPerTransaction = (fileBytes: number): number => Math.ceil((0.25 * fileBytes) / (3 * 5 * pageBytes));

/** Yields after each changed row, where a transaction may end. */
type Changes = Generator<void, void>;
type Addition = NonNullable<ReturnType<typeof additionOf>>;

/** The wait before a hold counts when it has ended, which is at the grant. */
function talliesOf(record: HistoryRecord): HistoryTally[] {
  const { lock: name, beganAt: since, endedAt, index, waitedMs } = record;
  const none = { holds: 0, attempts: 0, waitedMs: 0, losses: 0 };
  const atEnd = { name, isPrefix: false, since, until: endedAt ?? since, firstIndex: index, index, ...none };
  if (record.type === "attempts") return [{ ...atEnd, attempts: record.count, waitedMs }];
  const losses = record.how === null || record.how === "released" ? 0 : 1;
  return [
    { ...atEnd, until: since, waitedMs },
    { ...atEnd, holds: 1, losses },
  ];
}

const positionCodec = codecFor(historyPosition);

/** Leaves out the lasting holds if they take more than `bytesMax`. */
function fitted(position: HistoryPosition, bytesMax: number): HistoryPosition {
  if (encode(positionCodec, position).length <= bytesMax) return position;
  const beginnings = position.open.map(({ beganAt }) => beganAt);
  return {
    ...position,
    open: [],
    othersSince: Math.min(position.othersSince ?? position.at, ...beginnings) as WallTime,
  };
}

const spanning = (one: Period, other: Period): Period => ({
  since: Math.min(one.since, other.since),
  until: Math.max(one.until, other.until),
});

/** All methods throw the errors of LMDB as they are, and a `MalformedError` for damaged contents. */
export class HistoryStore {
  readonly #file: HistoryFile;
  readonly #timelines: Timelines;
  readonly #limits: HistoryLimits;

  constructor(path: string, limits: HistoryLimits) {
    this.#file = new HistoryFile(path);
    this.#timelines = timelinesOf(this.#file);
    this.#limits = limits;
  }

  /** How far the history goes; null before the first batch. */
  position(): HistoryPosition | null {
    const { position } = readHeader(this.#file);
    return position && { ...position, open: position.open.map((hold) => withHandOver(this.#timelines, hold)) };
  }

  /** Adds the part of the batch that the file does not have. */
  write(batch: HistoryBatch, nowMs: number = Date.now()): void {
    const header = readHeader(this.#file);
    const addition = additionOf(header.position, batch, nowMs as WallTime);
    if (addition === null) return;
    // One clock that is far ahead, the leader's or this node's, must not remove everything.
    this.#commit(header, this.#additions(header, addition, Math.min(nowMs, addition.position.at)));
  }

  /** Removes the rows that are too old or too many. */
  trim(nowMs: number): void {
    const header = readHeader(this.#file);
    this.#commit(header, this.#removals(header, nowMs));
  }

  list(query: HistoryQuery): HistoryPage {
    return list(this.#timelines, readHeader(this.#file), query);
  }

  withoutEnded(holds: readonly HoldRecord[]): HoldRecord[] {
    return withoutEnded(this.#timelines, holds);
  }

  rank(query: RankQuery, lasting?: Pick<LastingPage, "holds" | "last">): RankPage {
    return rank(this.#timelines, readHeader(this.#file), query, lasting);
  }

  bytes(): number {
    return this.#file.bytes();
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  #commit(header: Header, changes: Changes): void {
    const { bytesMax } = this.#limits;
    const rowsMax = rowsPerTransaction(Math.max(bytesMax, this.bytes()));
    for (let isDone = false; !isDone;) {
      this.#file.transaction(() => {
        const before = { ...header };
        let rows = 0;
        while (rows < rowsMax && !changes.next().done) rows++;
        isDone = rows < rowsMax;
        if (rows > 0 || !isDeepStrictEqual(header, before)) writeHeader(this.#file, header);
      });
    }
    // The setting may have been lowered.
    if (this.bytes() > bytesMax) this.#file.compact();
  }

  *#additions(header: Header, { position, records, tallies, gaps }: Addition, nowMs: number): Changes {
    const timelines = this.#timelines;
    const allGaps = header.unfinished === null ? gaps : [header.unfinished, ...gaps];
    const periods = [...allGaps, ...records.map(periodOf), ...tallies];
    header.position = fitted(position, this.#limits.bytesMax / 64);
    if (periods.length > 0) header.unfinished = gapOf("notKept", periods.reduce(spanning));
    for (const gap of allGaps) yield* this.#add(header, timelines.gaps, gap);
    for (const record of records) {
      // A repeat can join a record that is kept longer, but not the other way round.
      const better = tiers.slice(0, tiers.indexOf(record.tier));
      if (better.some((tier) => timelines[tier].merge(record))) yield;
      else yield* this.#add(header, timelines[record.tier], record);
    }
    for (const tally of tallies) yield* this.#add(header, timelines.tallies, tally);
    for (const tally of [...records.flatMap(talliesOf), ...tallies]) {
      if (tally.waitedMs + tally.attempts + tally.losses === 0) continue;
      yield* this.#add(header, timelines.sums, { ...tally, ...intervalOf(tally.until) });
    }
    header.unfinished = null;
    yield* this.#removals(header, nowMs);
  }

  *#add<Row>(header: Header, timeline: Timeline<Row>, row: Row): Changes {
    const isMerged = timeline.merge(row);
    if (!isMerged) timeline.put(row, ++header.serial);
    yield;
    // Measuring the tables costs more than adding a row.
    if (!isMerged && header.serial % this.#rowsPerMeasure() === 0) yield* this.#makeRoom(header);
  }

  #rowsPerMeasure(): number {
    return Math.ceil(rowsPerTransaction(this.#limits.bytesMax) / 16);
  }

  *#removals(header: Header, nowMs: number): Changes {
    for (const name of timelineNames) while (this.#removeOldest(header, name, nowMs - this.#limits.ageMsMax)) yield;
    yield* this.#makeRoom(header);
  }

  *#makeRoom(header: Header): Changes {
    const sizes = timelineNames.map((name) => ({ name, bytes: this.#file.bytesOf(name) }));
    while (sizes.reduce((sum, { bytes }) => sum + bytes, 0) > rowBytesMax(this.#limits.bytesMax)) {
      const fullest = sizes.reduce((one, other) =>
        one.bytes / shares[one.name] >= other.bytes / shares[other.name] ? one : other,
      );
      if (!this.#removeOldest(header, fullest.name, Number.POSITIVE_INFINITY)) return;
      fullest.bytes = this.#file.bytesOf(fullest.name);
      yield;
    }
  }

  #removeOldest(header: Header, name: keyof Timelines, before: number): boolean {
    const until = this.#timelines[name].removeOldest(before);
    if (until === null) return false;
    if (name !== "sums") header.listRemovedUntil = Math.max(header.listRemovedUntil, until);
    if (name === "sums" || name === "gaps") header.rankRemovedUntil = Math.max(header.rankRemovedUntil, until);
    return true;
  }
}

export const openHistoryStore = (path: string, limits: HistoryLimits): HistoryStore => new HistoryStore(path, limits);
