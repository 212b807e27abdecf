// Log time: the time according to the `elapsed` entries of the log. It determines the age of an entry. It is equal on
// every replica, and depends only on the clocks of the leaders.

import type { Retention } from "../../core/config.ts";
import type { TimeMark } from "../../core/messages.ts";
import { type LogIndex, logIndex, type Millis, millis } from "../../core/scalars.ts";

export interface LogTime {
  /** The `elapsed` entries that are still needed, oldest first, with the log time after each. */
  marks: readonly TimeMark[];
  /** The last entries whose lasting and whose brief outcomes have expired. Derived. */
  lastingThrough: LogIndex;
  briefThrough: LogIndex;
}

export const noTime = (): LogTime => ({ marks: [], lastingThrough: logIndex(0), briefThrough: logIndex(0) });

/** The current log time: the sum of all spans. */
const currentLogTime = ({ marks }: LogTime): Millis => marks.at(-1)?.time ?? millis(0);

/** Applies an `elapsed` entry: advances the log time by `span`. */
export function advanceLogTime(
  time: LogTime,
  { index, span }: { index: LogIndex; span: Millis },
  retention: Retention,
): void {
  setMarks(time, [...time.marks, { index, time: millis(currentLogTime(time) + span) }], retention);
}

/** Drops the marks that are no longer needed. */
export function setMarks(time: LogTime, marks: readonly TimeMark[], { lastingMs, briefMs }: Retention): void {
  time.marks = marks;
  const lastOlderThan = (age: Millis): number => marks.findLastIndex((mark) => mark.time <= currentLogTime(time) - age);
  const position = lastOlderThan(lastingMs);
  time.lastingThrough = marks[position]?.index ?? logIndex(0);
  time.briefThrough = marks[lastOlderThan(briefMs)]?.index ?? logIndex(0);
  time.marks = marks.slice(Math.max(position, 0));
}
