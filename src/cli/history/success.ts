// `history --expect-success`: whether a run has succeeded in a period, and if not, why. Only a recorded result is a
// success or a failure, and "no success" is said only if no other hold and no missing record could be one. The cases
// are in test/docs/verdicts.long.test.ts.

import { GapKind, HandOverStep, type HistoryRecord } from "../../transport/generated/lockmgr/v1/history.ts";
import { exitCodes } from "../exit.ts";
import { gapCause } from "./gaps.ts";
import { formatPeriod } from "./period.ts";
import { holdIn, isWaiting, outcomeText, resultOf } from "./records.ts";
import { type JoinedHistory, outageText } from "./sources.ts";
import { formatTime } from "./times.ts";

export const modes = ["exclusive", "semaphore", "shared"] as const;

export interface Verdict {
  readonly exitCode: number;
  readonly message: string;
}

const lasts = ({ endedAtMs }: HistoryRecord): boolean => endedAtMs === undefined;

const whereAndWhen = ({ owner, beganAtMs, endedAtMs }: HistoryRecord): string =>
  `on ${owner} ${endedAtMs === undefined ? "since" : "at"} ${formatTime(Number(endedAtMs ?? beganAtMs))}`;

const described = (what: string, record: HistoryRecord | undefined): string | undefined =>
  record && `${what} ${whereAndWhen(record)}${lasts(record) ? "" : `: ${outcomeText(record)}`}`;

/** Judges the records of one mode. Each part of the message names the latest record of its kind. */
export function verdictOf({ records, gaps, outages, isCut }: JoinedHistory): Verdict {
  const runs = records.filter((record) => holdIn(record) !== undefined && holdIn(record)?.handOver === undefined);
  const success = runs.find((run) => resultOf(run) === "success");
  if (success !== undefined) return { exitCode: exitCodes.done, message: `succeeded ${whereAndWhen(success)}` };

  const failure = runs.find((run) => resultOf(run) === "failure");
  const unknown = runs.find((run) => !lasts(run) && resultOf(run) === undefined);
  // An ended ticket needs no mention if a run has followed it.
  const ticket = records
    .filter((record) => holdIn(record)?.handOver === HandOverStep.HAND_OVER_STEP_QUEUED)
    .find((queued) => lasts(queued) || runs.every((run) => run.beganAtMs < queued.beganAtMs));
  const refusal = records.find((record) => record.what?.$case === "attempts" && !isWaiting(record));
  // No other node and no later check can fill this kind of gap.
  const gap = gaps.find(({ kind }) => kind === GapKind.GAP_KIND_REMOVED) ?? gaps[0];
  const outage = outages.find(({ certain }) => certain) ?? outages[0];
  const doubts = [
    described("no result", unknown),
    gap && `the history has a gap ${formatPeriod(gap)}: ${gapCause(gap.kind)}`,
    isCut && "there are more records than --limit",
  ].filter(Boolean);
  const facts = [
    described("failed", failure),
    // Not every hold is a running job.
    described("still running or held", runs.find(lasts)),
    ticket && described(lasts(ticket) ? "queued" : "a ticket ended", ticket),
    described("still waiting", records.find(isWaiting)),
    described("tried", refusal),
    records.length === 0 && doubts.length === 0 && "no attempt reached the lock",
    outage && outageText(outage),
  ].filter(Boolean);
  return doubts.length === 0
    ? { exitCode: exitCodes.noSuccess, message: `no success: ${facts.join("; ")}` }
    : { exitCode: exitCodes.unknownSuccess, message: `unknown: ${[...doubts, ...facts].join("; ")}` };
}
