// Sums up the rounds of the libraries in a table.

import { median } from "../statistics.ts";
import { grouped, roundsRatioText, type Table } from "../table.ts";
import type { Figures } from "./program.ts";

/** The rounds of one library in a row. */
export interface Result {
  readonly name: string;
  readonly rounds: readonly Figures[];
}

/** The first result of each row is that of lockmgr. */
export const resultTable = (rows: ReadonlyMap<string, readonly Result[]>): Table => [
  ["row", "library", "pairs/s", "client CPU", "server CPU", "lockmgr ÷ library"],
  ...[...rows].flatMap(([row, results]) =>
    results.map(({ name, rounds }, place) => {
      const of = (figure: keyof Figures) => grouped(median(rounds.map((round) => round[figure])));
      const ratio = place === 0 ? "" : roundsRatioText(speedsOf(results[0]?.rounds ?? []), speedsOf(rounds));
      return [row, name, of("pairsPerSecond"), `${of("clientCpu")} µs`, `${of("serverCpu")} µs`, ratio];
    }),
  ),
];

const speedsOf = (rounds: readonly Figures[]): number[] => rounds.map(({ pairsPerSecond }) => pairsPerSecond);
