// The results of `npm run bench -- faults` as a table.

import type { Table } from "../table.ts";

export interface Figures {
  readonly lost: number;
  readonly waitMs: number;
  /** Whether the longest wait had not ended when the measurement did. */
  readonly isWaiting: boolean;
  /** What lockmgr's clients have logged, such as disconnections. */
  readonly warnings: number;
}

/** One system in one round of a fault. */
export interface Result extends Figures {
  readonly fault: string;
  readonly system: string;
}

export const waitText = ({ waitMs, isWaiting }: Figures): string =>
  `${isWaiting ? "> " : ""}${(waitMs / 1_000).toFixed(1)} s`;

/** A cell lists all rounds, because a median would hide a rare loss. */
export function resultTable(results: readonly Result[]): Table {
  const systems = [...new Set(results.map(({ system }) => system))];
  const cellsOf = (fault: string, textOf: (result: Result) => string) =>
    systems.map((system) =>
      results
        .filter((result) => result.fault === fault && result.system === system)
        .map(textOf)
        .join("; "),
    );
  return [
    ["fault", ...["locks lost", "longest wait"].flatMap((figure) => systems.map((system) => `${figure}, ${system}`))],
    ...[...new Set(results.map(({ fault }) => fault))].map((fault) => [
      fault,
      ...cellsOf(fault, ({ lost }) => `${lost}`),
      ...cellsOf(fault, waitText),
    ]),
  ];
}
