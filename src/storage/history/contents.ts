// What the file of the history contains: six timelines, the rules by which their rows are merged, and a header.

import { randomInt } from "node:crypto";
import type { WallTime } from "../../actors/core/scalars.ts";
import { integer, nullable, record, type ValueOf } from "../../actors/formats/fields.ts";
import {
  type HistoryGap,
  type HistoryRecord,
  type HistoryTally,
  historyGap,
  historyPosition,
  historyRecord,
  historyTally,
  intervalMs,
  intervalOf,
  sumOfWaits,
} from "../../actors/formats/history.ts";
import { codecFor, decode, encode } from "../../host/codec/schema.ts";
import { checkedBody, withChecksum } from "../checksum.ts";
import type { HistoryFile } from "./file.ts";
import { overlaps, type Period, type RowKind, Timeline } from "./timeline.ts";

export const laterOf = (one: number, other: number) => Math.max(one, other) as WallTime;
export const periodOf = ({ beganAt, endedAt }: HistoryRecord): Period => ({
  since: beganAt,
  until: endedAt ?? beganAt,
});
export const gapOf = (kind: HistoryGap["kind"], { since, until }: Period) => ({ kind, since, until }) as HistoryGap;

const records: RowKind<HistoryRecord> = {
  codec: codecFor(historyRecord),
  periodOf,
  nameOf: ({ lock }) => lock,
  identityOf: (row) => {
    if (row.type === "hold") return null;
    const { lock, mode, owner, principal, how, blockerKind, blockerOwner, blockerToken } = row;
    return JSON.stringify([lock, mode, owner, principal, how, blockerKind, blockerOwner, blockerToken]);
  },
  merged: (earlier, later) => {
    if (earlier.type === "hold" || later.type === "hold") return null;
    const { until } = periodOf(earlier);
    // Without a token, the same owner may be another run.
    if (later.blockerToken === 0 && later.beganAt > until + intervalMs) return null;
    return {
      ...earlier,
      endedAt: laterOf(until, periodOf(later).until),
      index: later.index,
      count: earlier.count + later.count,
      waitedMs: sumOfWaits(earlier.waitedMs, later.waitedMs),
    };
  },
};

export const identityOfSum = ({ name, isPrefix, until }: Pick<HistoryTally, "name" | "isPrefix" | "until">): string =>
  `${intervalOf(until).since} ${isPrefix} ${name}`;

const sums: RowKind<HistoryTally> = {
  codec: codecFor(historyTally),
  periodOf: (tally) => tally,
  identityOf: identityOfSum,
  merged: (earlier, later) => ({
    ...earlier,
    until: laterOf(earlier.until, later.until),
    index: later.index,
    holds: earlier.holds + later.holds,
    attempts: earlier.attempts + later.attempts,
    waitedMs: sumOfWaits(earlier.waitedMs, later.waitedMs),
    losses: earlier.losses + later.losses,
  }),
};

const gaps: RowKind<HistoryGap> = {
  codec: codecFor(historyGap),
  periodOf: (gap) => gap,
  identityOf: ({ kind }) => kind,
  merged: (earlier, later) =>
    overlaps(earlier, later) ? { ...earlier, until: laterOf(earlier.until, later.until) } : null,
};

export const timelinesOf = (file: HistoryFile) => ({
  rare: new Timeline(file, "rare", records),
  notable: new Timeline(file, "notable", records),
  routine: new Timeline(file, "routine", records),
  tallies: new Timeline(file, "tallies", { ...sums, nameOf: ({ name }) => name }),
  /** The figures of the ranking, from both records and tallies. */
  sums: new Timeline(file, "sums", sums),
  gaps: new Timeline(file, "gaps", gaps),
});
export type Timelines = ReturnType<typeof timelinesOf>;
export const tiers = ["rare", "notable", "routine"] as const;

const header = record({
  /** Tells the page tokens of this file from those of others. */
  id: integer,
  /** That of the last row. */
  serial: integer,
  /** The latest end of a removed row that the list or the ranking would need; 0 if there is none. */
  listRemovedUntil: integer,
  rankRemovedUntil: integer,
  /** The period of a batch that is only partly written. */
  unfinished: nullable(historyGap),
  position: nullable(historyPosition),
});
export type Header = { -readonly [Name in keyof ValueOf<typeof header>]: ValueOf<typeof header>[Name] };
const headerCodec = codecFor(header);

/** A larger value would need adjacent free pages, for which LMDB extends even a file with many free pages. */
const pieceBytes = 4000;

export function readHeader(file: HistoryFile): Header {
  const pieces = Array.from(file.table("meta").getRange({}), ({ value }) => Buffer.from(value));
  if (pieces.length > 0) return decode(headerCodec, checkedBody(Buffer.concat(pieces)), "the header of the history");
  return { id: 0, serial: 0, listRemovedUntil: 0, rankRemovedUntil: 0, unfinished: null, position: null };
}

export function writeHeader(file: HistoryFile, value: Header): void {
  value.id ||= randomInt(1, 2 ** 32);
  const bytes = withChecksum(encode(headerCodec, value));
  const table = file.table("meta");
  for (const key of Array.from(table.getKeys({}), (each) => Buffer.from(each))) table.removeSync(key);
  for (let offset = 0; offset < bytes.length; offset += pieceBytes) {
    const key = Buffer.alloc(4);
    key.writeUInt32BE(offset + 1);
    table.putSync(key, bytes.subarray(offset, offset + pieceBytes));
  }
}
