// Converts the requests of `HistoryService` to queries, and the pages of the history to responses.

import { type WallTime, wallTime } from "../../../actors/core/scalars.ts";
import type * as domain from "../../../actors/formats/history.ts";
import type { LocalQuery } from "../../../actors/formats/operations.ts";
import { maximumHoldStop } from "../../../system/maximum-hold.ts";
import {
  AttemptEnd,
  BlockerKind,
  GapKind,
  HandOverStep,
  type HistoryGap,
  type HistoryHold,
  type HistoryRecord,
  type ListHistoryRequest,
  type ListHistoryResponse,
  type RankLocksRequest,
  type RankLocksResponse,
  RankOrder,
} from "../../generated/lockmgr/v1/history.ts";
import { Ending } from "../../generated/lockmgr/v1/types.ts";
import { filter, type LimitsOf, number, pageDefault, pageSize } from "../limits.ts";
import type { RequestContext } from "../request-context.ts";
import { endings, modes } from "./messages.ts";

/** The end of the year 9999. A period without an end lasts until then, because a leader's clock may be ahead. */
const timeMax = 253_402_300_799_999;

type Selection = Omit<ListHistoryRequest, "lock" | "onlyFailed" | "withWaits">;

export const selectionLimits: LimitsOf<Selection> = {
  prefix: filter,
  sinceMs: number(0, timeMax),
  untilMs: number(0, timeMax),
  pageSize,
  pageToken: { type: "pageToken", pattern: /^[!-~]{0,4096}$/ },
};

const selectionOf = (request: Selection) => ({
  prefix: request.prefix,
  since: wallTime(Number(request.sinceMs)),
  until: wallTime(Number(request.untilMs) || timeMax),
  limit: request.pageSize || pageDefault,
  after: request.pageToken,
});

const periodProblem = ({ sinceMs, untilMs }: Selection): string | null =>
  untilMs !== 0n && untilMs < sinceMs ? `invalid until_ms: ${untilMs} (before since_ms, which is ${sinceMs})` : null;

/** The query, or why the request is invalid. */
export function toHistoryQuery(request: ListHistoryRequest): LocalQuery | string {
  if (request.lock !== "" && request.prefix !== "") return "invalid prefix: must be empty if there is a lock";
  const { lock, onlyFailed, withWaits } = request;
  const filters = { lock, ...(onlyFailed ? { onlyFailed } : withWaits && { withWaits }) };
  return periodProblem(request) ?? { type: "history", ...filters, ...selectionOf(request) };
}

const orders: Readonly<Record<number, domain.RankQuery["order"]>> = {
  [RankOrder.RANK_ORDER_UNSPECIFIED]: "waited",
  [RankOrder.RANK_ORDER_WAITED]: "waited",
  [RankOrder.RANK_ORDER_REFUSALS]: "refusals",
  [RankOrder.RANK_ORDER_LOSSES]: "losses",
};

/** The query, or why the request is invalid. */
export function toRankQuery(request: RankLocksRequest): LocalQuery | string {
  const order = orders[request.order];
  if (order === undefined) {
    return `invalid order: ${request.order} (use RANK_ORDER_WAITED, RANK_ORDER_REFUSALS or RANK_ORDER_LOSSES)`;
  }
  return periodProblem(request) ?? { type: "ranking", order, ...selectionOf(request) };
}

type Context = Pick<RequestContext, "settings" | "wallNow">;

export const toSpan = ({ since, until }: domain.HistorySpan): { sinceMs: bigint; untilMs: bigint } => ({
  sinceMs: BigInt(since),
  untilMs: BigInt(until),
});

export const toHistoryPage = (page: domain.HistoryPage, context: Context): ListHistoryResponse => ({
  records: page.records.map((record) => toRecord(record, context.wallNow())),
  presence: page.presence && {
    sinceMs: BigInt(page.presence.since),
    absences: page.presence.absences.map(toSpan),
    rejections: page.presence.rejections.map((each) => ({ ...toSpan(each), reason: each.reason })),
    members: page.presence.members,
  },
  ...toPage(page, context),
});

export const toRankPage = (page: domain.RankPage, context: Context): RankLocksResponse => ({
  locks: page.locks.map(({ lock, waitedMs, refusals, losses }) => ({
    lock,
    waitedMs: BigInt(waitedMs),
    refusals: BigInt(refusals),
    losses: BigInt(losses),
  })),
  ...toPage(page, context),
  ...toPeriod(page, context.wallNow()),
});

const toPage = ({ gaps, next }: domain.HistoryPage | domain.RankPage, { settings, wallNow }: Context) => ({
  gaps: gaps.map((gap) => toGap(gap, wallNow())),
  nextPageToken: next,
  nodeId: settings.config.node.nodeId,
});

const toPeriod = ({ since, until }: domain.HistoryGap | domain.RankPage, now: WallTime) => ({
  sinceMs: BigInt(since),
  untilMs: BigInt(until < timeMax ? until : Math.max(since, now)),
});

const gapKinds = {
  counted: GapKind.GAP_KIND_COUNTED,
  removed: GapKind.GAP_KIND_REMOVED,
  away: GapKind.GAP_KIND_AWAY,
  notKept: GapKind.GAP_KIND_NOT_KEPT,
};

const toGap = (gap: domain.HistoryGap, now: WallTime): HistoryGap => ({
  kind: gapKinds[gap.kind],
  ...toPeriod(gap, now),
  holds: gap.holds === undefined ? undefined : BigInt(gap.holds),
  attempts: gap.attempts === undefined ? undefined : BigInt(gap.attempts),
});

const toRecord = (record: domain.HistoryRecord, now: WallTime): HistoryRecord => ({
  lock: record.lock,
  mode: modes[record.mode],
  owner: record.owner,
  principal: record.principal,
  beganAtMs: BigInt(record.beganAt),
  endedAtMs: record.endedAt === null ? undefined : BigInt(record.endedAt),
  waitedMs: BigInt(
    record.type === "attempts" && record.endedAt === null ? Math.max(0, now - record.beganAt) : record.waitedMs,
  ),
  what:
    record.type === "hold"
      ? { $case: "hold", value: toHold(record) }
      : { $case: "attempts", value: toAttempts(record) },
});

const handOverSteps = {
  detaching: HandOverStep.HAND_OVER_STEP_DETACHING,
  queued: HandOverStep.HAND_OVER_STEP_QUEUED,
};

const toHold = ({ token, how, forcedBy, reason, result, handOver = "none" }: domain.HoldRecord): HistoryHold => ({
  token: BigInt(token),
  how: how === null ? Ending.ENDING_UNSPECIFIED : endings[how],
  forcedBy,
  reason,
  ...(result && toResult(result, reason)),
  ...(handOver !== "none" && { handOver: handOverSteps[handOver] }),
});

function toResult(result: domain.RunResult, note: string): Partial<HistoryHold> {
  switch (result.type) {
    case "exited":
      return { exitCode: result.code };
    case "signalled":
      return { signal: result.signal };
    case "returned":
      return { returned: true };
    case "threw":
      if (result.errorType !== maximumHoldStop.errorType) return { errorType: result.errorType };
      return { exitCode: maximumHoldStop.exitCode, reason: `${maximumHoldStop.reason}${note && `, ${note}`}` };
  }
}

const attemptEnds = {
  refused: AttemptEnd.ATTEMPT_END_REFUSED,
  timedOut: AttemptEnd.ATTEMPT_END_TIMED_OUT,
  givenUp: AttemptEnd.ATTEMPT_END_GIVEN_UP,
  deadlock: AttemptEnd.ATTEMPT_END_DEADLOCK,
};

const blockerKinds = {
  none: BlockerKind.BLOCKER_KIND_UNSPECIFIED,
  holder: BlockerKind.BLOCKER_KIND_HOLDER,
  delay: BlockerKind.BLOCKER_KIND_DELAY,
  waiter: BlockerKind.BLOCKER_KIND_WAITER,
};

const toAttempts = ({ endedAt, how, count, blockerKind, blockerOwner, blockerToken }: domain.AttemptsRecord) => ({
  how: endedAt === null ? AttemptEnd.ATTEMPT_END_UNSPECIFIED : attemptEnds[how],
  count: BigInt(count),
  blockerKind: blockerKinds[blockerKind],
  blockerOwner,
  blockerToken: BigInt(blockerToken),
});
