// Checks that a snapshot contains no results whose retention has ended.

import type { Retention } from "../../../../src/actors/core/config.ts";
import type { SnapshotSlice } from "../../../../src/actors/core/messages.ts";
import { check } from "./observer.ts";

export function checkRetention(slices: readonly SnapshotSlice[], { lastingMs, briefMs }: Retention): void {
  const marks = slices[0]?.counters.marks ?? [];
  const now = marks.at(-1)?.time ?? 0;
  const lastOlderThan = (age: number): number => marks.findLast(({ time }) => time <= now - age)?.index ?? 0;
  const [lasting, brief] = [lastOlderThan(lastingMs), lastOlderThan(briefMs)];
  for (const { records } of slices) {
    const old = records.outcomes.find(({ index, isLasting }) => index <= (isLasting ? lasting : brief));
    check(old === undefined, "results are dropped when their retention ends", () =>
      JSON.stringify({ old, lasting, brief }),
    );
  }
}
