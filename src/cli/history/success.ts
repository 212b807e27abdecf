// `history --expect-success`: whether a run has ended with 0 in a period, and if not, why. It reports a failure only if
// no missing record could be a success.

import type { HistoryHold, HistoryRecord } from "../../transport/generated/lockmgr/v1/history.ts";
import { Ending } from "../../transport/generated/lockmgr/v1/types.ts";
import { exitCodes } from "../exit.ts";
import { formatPeriod } from "./period.ts";
import { outcomeText } from "./records.ts";
import { type JoinedHistory, outageText } from "./sources.ts";
import { formatTime } from "./times.ts";

export interface Verdict {
  readonly exitCode: number;
  readonly message: string;
}

const holdIn = ({ what }: HistoryRecord): HistoryHold | undefined => (what?.$case === "hold" ? what.value : undefined);

const whereAndWhen = ({ owner, beganAtMs, endedAtMs }: HistoryRecord): string =>
  `on ${owner} ${endedAtMs === undefined ? "since" : "at"} ${formatTime(Number(endedAtMs ?? beganAtMs))}`;

function lacksResult(record: HistoryRecord): boolean {
  const hold = holdIn(record);
  if (hold === undefined || record.endedAtMs === undefined || hold.signal !== undefined) return false;
  return hold.exitCode === undefined && (hold.how === Ending.ENDING_RELEASED || hold.how === Ending.ENDING_UNSPECIFIED);
}

function holdText(record: HistoryRecord): string {
  if (record.endedAtMs === undefined) return `still running ${whereAndWhen(record)}`;
  return `${lacksResult(record) ? "ended" : "failed"} ${whereAndWhen(record)}: ${outcomeText(record)}`;
}

function doubtOf({ records, gaps: [gap], isCut }: JoinedHistory): string | null {
  if (gap !== undefined) return `the history has a gap ${formatPeriod(gap)}`;
  if (isCut) return "there are more records than --limit";
  const unknown = records.find(lacksResult);
  return unknown === undefined ? null : `no exit code was recorded ${whereAndWhen(unknown)}`;
}

export function verdictOf(history: JoinedHistory): Verdict {
  const { records, outages } = history;
  const success = records.find((record) => holdIn(record)?.exitCode === 0);
  if (success !== undefined) return { exitCode: exitCodes.done, message: `succeeded ${whereAndWhen(success)}` };
  const hold = records.find(holdIn);
  const refusal = records.find(({ what }) => what?.$case === "attempts");
  const outage = outages.find(({ certain }) => certain) ?? outages[0];
  const causes = [
    hold && holdText(hold),
    refusal && `tried ${whereAndWhen(refusal)}, ${outcomeText(refusal)}`,
    outage && outageText(outage),
  ].filter(Boolean);
  const doubt = doubtOf(history);
  return doubt === null
    ? { exitCode: exitCodes.noSuccess, message: `no success: ${causes.join("; ") || "never tried"}` }
    : { exitCode: exitCodes.unknownSuccess, message: [`unknown: ${doubt}`, ...causes].join("; ") };
}
