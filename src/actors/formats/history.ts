// The history of locks: what the recorder sends to the store, and the queries with their answers. Only `runResult`
// is replicated and sent to other nodes. All times are those at which a leader has logged an entry.

import type { WallTime } from "../core/scalars.ts";
import {
  commonText,
  flag,
  index,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  record,
  tagged,
  taggedMark,
  term,
  text,
  time,
  token,
  type UnionOf,
  union,
  type ValueOf,
} from "./fields.ts";

const resultRows = {
  exited: { number: 0, fields: { code: integer } },
  signalled: { number: 1, fields: { signal: text } },
  returned: { number: 2, fields: {} },
  threw: { number: 3, fields: { errorType: text } },
};

/** How the work under a lock has ended. A release carries it, so it is also part of the log. */
export type RunResult = UnionOf<typeof resultRows>;
export const runResult = union<RunResult>("result of a run", resultRows);

export const isFailedRun = (result: RunResult | undefined): boolean =>
  result !== undefined && (result.type === "exited" ? result.code !== 0 : result.type !== "returned");

const subject = {
  lock: text,
  mode: oneOf("mode", { exclusive: 0, shared: 1, semaphore: 2 }),
  owner: commonText,
  /** Empty if there was none. */
  principal: commonText,
  beganAt: time,
  /** Never before `beganAt`. Null for a hold that still lasts, and for a request that still waits. */
  endedAt: nullable(time),
  waitedMs: integer,
  /** The entry that has ended the hold or the last attempt; 0 for a hold that still lasts. */
  index,
  /** Each tier has its own budget, and its own share of the file. */
  tier: oneOf("tier", { rare: 0, notable: 1, routine: 2 }),
};

const recordRows = {
  hold: {
    number: 0,
    fields: {
      ...subject,
      result: tagged(1, runResult),
      /** Absent in rows below level 7 (see storage/history/old-holds.ts). */
      handOver: tagged(2, oneOf("step of a hand-over", { none: 0, detaching: 1, queued: 2 })),
      token,
      /** Null if the hold still lasts, or if this node has missed its end. */
      how: nullable(oneOf("end of a hold", { released: 0, expired: 1, revoked: 2, forced: 3 })),
      forcedBy: text,
      /** Why it was forced or asked to yield, or where a hand-over has passed it. See also old-run-result.ts. */
      reason: text,
    },
  },
  attempts: {
    number: 1,
    fields: {
      ...subject,
      /** The entry that has ended the first attempt. */
      firstIndex: index,
      /** Has no meaning for a request that still waits. Such a record is only listed, and never stored. */
      how: oneOf("end of an attempt", { refused: 0, timedOut: 1, givenUp: 2, deadlock: 3 }),
      count: integer,
      blockerKind: oneOf("blocker", { none: 0, holder: 1, delay: 2, waiter: 3 }),
      blockerOwner: commonText,
      blockerToken: token,
    },
  },
};

export type HistoryRecord = UnionOf<typeof recordRows>;
export const historyRecord = union<HistoryRecord>("history record", recordRows);
export type HoldRecord = Extract<HistoryRecord, { type: "hold" }>;
const holdRecord = union<HoldRecord>("hold record", { hold: recordRows.hold });
export type AttemptsRecord = Extract<HistoryRecord, { type: "attempts" }>;
const attemptsRecord = union<AttemptsRecord>("attempts record", { attempts: recordRows.attempts });
export type Tier = HistoryRecord["tier"];

/** When the request of a hold, or the first attempt, has reached the lock. */
export const requestTimeOf = ({ type, beganAt, waitedMs }: HistoryRecord): WallTime =>
  (type === "hold" ? Math.max(0, beganAt - waitedMs) : beganAt) as WallTime;

export const intervalMs = 15 * 60_000;

/** The interval in which tallies and the figures of the ranking are summed. */
export function intervalOf(time: number): HistorySpan {
  const since = time - (time % intervalMs);
  return { since: since as WallTime, until: (since + intervalMs - 1) as WallTime };
}

/** The whole intervals that a ranking of this period covers. */
export const rankedPeriodOf = ({ since, until }: HistorySpan): HistorySpan => ({
  since: intervalOf(since).since,
  until: intervalOf(until).until,
});

/** Holds and failed attempts that have no record: those of one lock, or of some locks with a prefix. */
export const historyTally = record({
  name: text,
  isPrefix: flag,
  /** The earliest request, and the latest end. */
  since: time,
  until: time,
  firstIndex: index,
  index,
  holds: integer,
  attempts: integer,
  waitedMs: integer,
  losses: integer,
});
export type HistoryTally = ValueOf<typeof historyTally>;

/** A clock that jumps by decades makes waits so long that their sum could not be encoded. */
export const sumOfWaits = (oneMs: number, otherMs: number): number =>
  Math.min(oneMs + otherMs, Number.MAX_SAFE_INTEGER);

const gapKind = oneOf("gap", { counted: 0, removed: 1, away: 2, notKept: 3 });

/** A period of which records may be missing. Only a gap of the kind `counted` can have counts. */
export const historyGap = record({
  kind: gapKind,
  since: time,
  until: time,
  holds: optional(integer),
  attempts: optional(integer),
});
export type HistoryGap = ValueOf<typeof historyGap>;

/** How far a history goes. It names the holds that last there, because their ends may fall into a gap. */
export const historyPosition = record({
  index,
  term,
  /** The latest time of the entries so far; 0 if none had one. */
  at: time,
  /** Where a later gap begins: the time of the last entry. It is before `at` if a clock has been ahead. */
  lastAt: time,
  open: list(holdRecord),
  /** Null if `open` is complete. Otherwise no lasting hold has begun before this time. */
  othersSince: nullable(time),
});
export type HistoryPosition = ValueOf<typeof historyPosition>;

/** What the entries behind `after` have done, up to `position`. */
export const historyBatch = record({
  after: index,
  /** Whether a snapshot of the leader has replaced the entries up to `after`. */
  wasAway: flag,
  /** The first time in these entries; null if none has one. */
  since: nullable(time),
  position: historyPosition,
  records: list(historyRecord),
  tallies: list(historyTally),
});
export type HistoryBatch = ValueOf<typeof historyBatch>;

const selection = {
  prefix: text,
  /** Prefixes of the locks that the client may see, in order. Absent: all locks. */
  visible: optional(list(text)),
  /** The period includes both. */
  since: time,
  until: time,
  limit: integer,
  /** The `next` of the previous page; empty for the first page. */
  after: text,
  /** What the gateway knows to be committed. Absent if it reaches no leader. */
  committed: optional(index),
};

/** `lock` is empty for all locks with the prefix. A query has at most one of the two marks. */
export const historyQueryFields = { onlyFailed: taggedMark(1), withWaits: taggedMark(2), lock: text, ...selection };
export const historyQuery = record(historyQueryFields);
export type HistoryQuery = ValueOf<typeof historyQuery>;

/** The first moment at which a record overlaps the period of this query. */
export const listedSince = ({ withWaits }: HistoryQuery, record: HistoryRecord): WallTime =>
  withWaits ? requestTimeOf(record) : record.beganAt;

export const historySpan = record({ since: time, until: time });
export type HistorySpan = ValueOf<typeof historySpan>;

/** When this node could not serve after `since`, by its own clock. */
const presenceFields = {
  since: time,
  /** It had no leader, or did not run. */
  absences: list(historySpan),
  /** Its leader rejected all new locks. */
  rejections: list(record({ since: time, until: time, reason: text })),
};
export const historyPresence = record(presenceFields);
export type HistoryPresence = ValueOf<typeof historyPresence>;

/** `next` is empty on the last page. */
export const historyPageFields = {
  presence: tagged(1, record({ ...presenceFields, members: integer })),
  records: list(historyRecord),
  gaps: list(historyGap),
  next: text,
};
export const historyPage = record(historyPageFields);
export type HistoryPage = ValueOf<typeof historyPage>;

export const rankQueryFields = { order: oneOf("order", { waited: 0, refusals: 1, losses: 2 }), ...selection };
export const rankQuery = record(rankQueryFields);
export type RankQuery = ValueOf<typeof rankQuery>;

const rankedLock = record({ lock: text, waitedMs: integer, refusals: integer, losses: integer });
export type RankedLock = ValueOf<typeof rankedLock>;

export const rankPageFields = { locks: list(rankedLock), gaps: list(historyGap), next: text, since: time, until: time };
export const rankPage = record(rankPageFields);
export type RankPage = ValueOf<typeof rankPage>;

/** A place in the queue of a lock. With the index 0, it is the front. */
const queuePlace = record({ lock: text, index, priority: integer });
export type QueuePlace = ValueOf<typeof queuePlace>;

/** What the lock table adds to a query. It only passes between the threads of a node. */
export const lastingPage = record({
  /** The last applied entry, its time, and the last token. */
  index,
  at: time,
  token,
  /** Ordered by lock and token. */
  holds: list(holdRecord),
  /** The last grant that was examined; null if none is left. */
  last: nullable(record({ lock: text, token })),
  /** Ordered by lock and queue position. `next` is the first place that is left; null if there is none. */
  waiting: record({ requests: list(attemptsRecord), next: nullable(queuePlace) }),
});
export type LastingPage = ValueOf<typeof lastingPage>;
