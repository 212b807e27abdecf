// What an answer lacks. Gaps are part of the result, so they go to standard output. An unknown kind is still a gap.

import { GapKind, type HistoryGap } from "../../transport/generated/lockmgr/v1/history.ts";
import type { Output } from "../output.ts";
import { formatPeriod, periodDocument } from "./period.ts";

/** The name of a value of a generated enum, without its prefix: "not_kept". */
export function wordOf(values: Readonly<Record<string, number>>, value: number): string {
  const [zero = "", name] = [0, value].map((wanted) => Object.keys(values).find((key) => values[key] === wanted));
  return name === undefined || value <= 0 ? "unknown" : name.slice(zero.indexOf("UNSPECIFIED")).toLowerCase();
}

export const gapDocument = (gap: HistoryGap): object => ({
  kind: wordOf(GapKind, gap.kind),
  ...periodDocument(gap),
  holds: gap.holds,
  attempts: gap.attempts,
});

const causes: Readonly<Record<number, string>> = {
  [GapKind.GAP_KIND_COUNTED]: "some traffic was only counted",
  [GapKind.GAP_KIND_REMOVED]: "records were removed (HISTORY_AGE_MAX, HISTORY_BYTES_MAX)",
  [GapKind.GAP_KIND_AWAY]: "this node was away or behind; ask another with --endpoints",
  [GapKind.GAP_KIND_NOT_KEPT]: "this node kept no history",
};

export const gapCause = (kind: GapKind): string => causes[kind] ?? "records may be missing";

/** More gaps of one kind share a line, so that they do not push the records off the screen. */
const linesMax = 5;

export function writeGaps(output: Output, gaps: readonly HistoryGap[]): void {
  for (const kind of new Set(gaps.map((gap) => gap.kind))) {
    const same = gaps.filter((gap) => gap.kind === kind);
    const times = same.length > linesMax ? ` ${same.length} times` : "";
    for (const gap of times === "" ? same : [same.reduce(joined)]) {
      const counts = [
        ...(gap.holds ? [`holds: ${gap.holds}`] : []),
        ...(gap.attempts ? [`failed attempts: ${gap.attempts}`] : []),
      ];
      const cause = [gapCause(kind), ...counts].join("; ");
      output.line(`${output.paint("yellow", "incomplete")}${times} ${formatPeriod(gap)}: ${cause}`);
    }
  }
}

const sum = (a?: bigint, b?: bigint): bigint | undefined => (a === undefined || b === undefined ? undefined : a + b);

const joined = (a: HistoryGap, b: HistoryGap): HistoryGap => ({
  kind: a.kind,
  sinceMs: (a.sinceMs < b.sinceMs ? a : b).sinceMs,
  untilMs: (a.untilMs > b.untilMs ? a : b).untilMs,
  holds: sum(a.holds, b.holds),
  attempts: sum(a.attempts, b.attempts),
});
