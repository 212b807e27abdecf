// Holds, failed attempts and waiting requests, as rows of a table and as JSON.

import { formatDuration } from "../../client/durations.ts";
import {
  AttemptEnd,
  BlockerKind,
  HandOverStep,
  type HistoryAttempts,
  type HistoryHold,
  type HistoryRecord,
} from "../../transport/generated/lockmgr/v1/history.ts";
import { Ending, Mode } from "../../transport/generated/lockmgr/v1/types.ts";
import type { Output } from "../output.ts";
import { writeTable } from "../tables.ts";
import { wordOf } from "./gaps.ts";
import { formatTime } from "./times.ts";

export const modeOf = ({ mode }: HistoryRecord): string => wordOf(Mode, mode || Mode.MODE_EXCLUSIVE);

export const holdIn = ({ what }: HistoryRecord): HistoryHold | undefined =>
  what?.$case === "hold" ? what.value : undefined;

export const isWaiting = ({ what, endedAtMs }: HistoryRecord): boolean =>
  what?.$case === "attempts" && endedAtMs === undefined;

/** Undefined if no result was recorded, however the hold has ended. */
export function resultOf(record: HistoryRecord): "success" | "failure" | undefined {
  const { exitCode, signal, returned, errorType } = holdIn(record) ?? {};
  if (exitCode === 0 || returned === true) return "success";
  return (exitCode ?? signal ?? errorType) === undefined ? undefined : "failure";
}

export function recordDocument(record: HistoryRecord): object {
  const { beganAtMs, endedAtMs, what, ...rest } = record;
  const endedAt = endedAtMs === undefined ? null : new Date(Number(endedAtMs));
  return {
    ...rest,
    mode: modeOf(record),
    beganAt: new Date(Number(beganAtMs)),
    endedAt,
    ...(what?.$case === "hold" && {
      hold: {
        ...what.value,
        how: endedAt && wordOf(Ending, what.value.how),
        handOver: what.value.handOver === undefined ? undefined : wordOf(HandOverStep, what.value.handOver),
      },
    }),
    ...(what?.$case === "attempts" && {
      attempts: {
        ...what.value,
        how: endedAt && wordOf(AttemptEnd, what.value.how),
        blockerKind: what.value.blockerKind ? wordOf(BlockerKind, what.value.blockerKind) : null,
      },
    }),
  };
}

export function writeRecords(output: Output, records: readonly HistoryRecord[], isPrefix: boolean): void {
  const columns: Record<string, (record: HistoryRecord) => string> = {
    ...(isPrefix && { NAME: ({ lock }) => lock }),
    BEGAN: ({ beganAtMs }) => formatTime(Number(beganAtMs)),
    ENDED: ({ endedAtMs }) => (endedAtMs === undefined ? "" : formatTime(Number(endedAtMs))),
    OWNER: ({ owner }) => owner,
    ...(records.some(({ principal }) => principal !== "") && { PRINCIPAL: ({ principal }) => principal }),
    MODE: modeOf,
    TOKEN: ({ what }) => (what?.$case === "hold" ? String(what.value.token) : ""),
    WAITED: ({ waitedMs }) => (waitedMs === 0n ? "" : formatDuration(Number(waitedMs))),
    OUTCOME: outcomeText,
  };
  const rows = records.map((record) => Object.values(columns).map((cellOf) => cellOf(record)));
  writeTable(output, Object.keys(columns), rows);
}

export function outcomeText(record: HistoryRecord): string {
  if (record.what === undefined) return "unknown";
  return record.what.$case === "hold" ? holdText(record, record.what.value) : attemptsText(record, record.what.value);
}

function resultText({ exitCode, signal, returned, errorType }: HistoryHold): string {
  if (exitCode !== undefined) return `exit code ${exitCode}`;
  if (errorType !== undefined) return `threw ${errorType}`;
  return returned === true ? "returned" : (signal ?? "");
}

function holdText({ beganAtMs, endedAtMs }: HistoryRecord, hold: HistoryHold): string {
  const { how, forcedBy, handOver } = hold;
  const reason = [resultText(hold), hold.reason].filter((part) => part !== "").join(", ");
  if (endedAtMs === undefined) return handOver === HandOverStep.HAND_OVER_STEP_QUEUED ? "queued" : "still held";
  const held = formatDuration(Number(endedAtMs - beganAtMs));
  if (how === Ending.ENDING_UNSPECIFIED) return `held for at most ${held}; this node missed the end`;
  return `${wordOf(Ending, how)}${forcedBy && ` by ${forcedBy}`} after ${held}${reason && `: ${reason}`}`;
}

const blockers: Readonly<Record<number, string>> = {
  [BlockerKind.BLOCKER_KIND_HOLDER]: "held by",
  [BlockerKind.BLOCKER_KIND_DELAY]: "minimum hold or lock-delay of",
  [BlockerKind.BLOCKER_KIND_WAITER]: "behind the waiting",
};

function attemptsText(record: HistoryRecord, attempts: HistoryAttempts): string {
  const { how, count, blockerKind, blockerOwner, blockerToken } = attempts;
  const failure = `${wordOf(AttemptEnd, how).replace("_", " ")}${count === 1n ? "" : ` ${count} times`}`;
  const state = isWaiting(record) ? "still waiting" : failure;
  if (blockerKind === BlockerKind.BLOCKER_KIND_UNSPECIFIED) return `${state}: blocked at another of its locks`;
  const token = blockerToken === 0n ? "" : ` (token ${blockerToken})`;
  return `${state}: ${blockers[blockerKind] ?? "blocked by"} ${blockerOwner}${token}`;
}
