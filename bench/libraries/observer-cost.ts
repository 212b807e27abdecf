// Sums up the rounds of `npm run bench -- observer`. Each round is compared within itself, because the speed of a
// machine drifts.

import { median, percentile } from "../statistics.ts";
import { ratiosOf, type Table } from "../table.ts";

/** The control is a second process without an observer. Its difference from the first is noise. */
export const sides = ["plain", "observer", "control"] as const;
export type Side = (typeof sides)[number];

/** The client's CPU time in each round, in microseconds per pair. */
export type Rounds = Readonly<Record<Side, readonly number[]>>;

/** Six turns have all six orders, so no side profits from its place. */
export function orderIn(turn: number): Side[] {
  const rotated = [...sides.slice(turn % sides.length), ...sides.slice(0, turn % sides.length)];
  return turn % 6 < 3 ? rotated : rotated.reverse();
}

export const costTable = (languages: ReadonlyMap<string, Rounds>): Table => [
  ["client", "without an observer", "with an observer", "control"],
  ...[...languages].map(([name, { plain, observer, control }]) => [
    name,
    `${median(plain).toFixed(0)} µs`,
    changeText(ratiosOf(observer, plain)),
    changeText(ratiosOf(control, plain)),
  ]),
];

/** The median, and the quartiles in parentheses. */
function changeText(ratios: readonly number[]): string {
  const sorted = [...ratios].sort((one, other) => one - other);
  const percent = (ratio: number) => Math.round((ratio - 1) * 100).toLocaleString("en", { signDisplay: "exceptZero" });
  return `${percent(median(sorted))} % (${percent(percentile(sorted, 0.25))} to ${percent(percentile(sorted, 0.75))})`;
}
