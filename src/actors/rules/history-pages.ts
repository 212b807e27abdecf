// Joins the holds that still last with the stored records. All pages of a query show the holds as of its first page:
// first those that lasted then, by lock and token, and then those that were stored. So a hold that ends between two
// pages is listed exactly once. The file can be ahead of the lock table: after a restart, or if it was written while a
// query waited. Then the file decides which holds last.
//
// With `withWaits`, the requests that still wait come between these two parts, by lock and queue position. Only the
// table knows them, so one that leaves its queue before its page is read is not listed.

import { type FencingToken, fencingToken, logIndex, wallTime } from "../core/scalars.ts";
import {
  type HistoryPage,
  type HistoryPosition,
  type HistoryQuery,
  type HistoryRecord,
  type HoldRecord,
  type LastingPage,
  listedSince,
  type QueuePlace,
  type RankQuery,
  rankedPeriodOf,
  requestTimeOf,
} from "../formats/history.ts";
import { isWithin } from "../formats/principals.ts";

/** The index of a lock table that is being restored. No history has it, which makes the present a gap. */
export const restoringIndex = logIndex(Number.MAX_SAFE_INTEGER);

export type Selection = Pick<HistoryQuery, "prefix" | "visible"> & { readonly lock?: string };

export const selects = ({ lock, prefix, visible }: Selection, name: string): boolean =>
  (lock ? name === lock : name.startsWith(prefix)) && isWithin(name, visible);

interface Store {
  position(): HistoryPosition | null;
  /** With a limit of 0, its `next` must lead to all records that are stored at that moment. */
  list(query: HistoryQuery): HistoryPage;
  withoutEnded(holds: readonly HoldRecord[]): HoldRecord[];
}

interface Grant {
  readonly lock: string;
  readonly token: FencingToken;
}

const encodedName = (lock: string): string =>
  lock.replace(/./gs, (unit) => unit.charCodeAt(0).toString(16).padStart(4, "0"));
const decodedName = (name: string): string =>
  name.replace(/.{4}/g, (unit) => String.fromCharCode(Number.parseInt(unit, 16)));

/** A position among the lasting holds. */
interface Cursor {
  /** The moment of the first page, and the store's token for all that it had then. */
  readonly first: { readonly index: number; readonly at: number; readonly token: number };
  readonly stored: string;
  readonly last: Grant;
}

const cursorPattern = /^held\.(\d{1,16})\.(\d{1,16})\.(\d{1,16})\.(\d{1,16})\.((?:[\da-f]{4})*)\.(.*)$/s;

export function lastingCursorOf(after: string): Cursor | null {
  const match = cursorPattern.exec(after);
  if (match === null) return null;
  const [, index, at, lastToken, token, name = "", stored = ""] = match;
  const first = { index: Number(index), at: Number(at), token: Number(lastToken) };
  return { first, stored, last: { lock: decodedName(name), token: fencingToken(Number(token)) } };
}

const textOf = ({ first, stored, last }: Cursor): string =>
  ["held", first.index, first.at, first.token, last.token, encodedName(last.lock), stored].join(".");

/** A position among the waiting requests. All other page tokens belong to the store. */
interface QueueCursor {
  /** The last entry at the first page. */
  readonly lastIndex: number;
  readonly stored: string;
  readonly next: QueuePlace;
}

const queueCursorPattern = /^waiting\.(\d{1,16})\.(\d{1,15})\.(\d{1,15})\.((?:[\da-f]{4})*)\.(.*)$/s;

export const frontOf = (lock: string): QueuePlace => ({ lock, index: logIndex(0), priority: 0 });

export function queueCursorOf(after: string): QueueCursor | null {
  const match = queueCursorPattern.exec(after);
  if (match === null) return null;
  const [, lastIndex, index, priority, name = "", stored = ""] = match;
  const next = { lock: decodedName(name), index: logIndex(Number(index)), priority: Number(priority) };
  return { lastIndex: Number(lastIndex), stored, next };
}

/** The token of a page that follows all lasting holds. */
const afterHolds = (lastIndex: number, next: QueuePlace | null, stored: string): string =>
  next === null ? stored : ["waiting", lastIndex, next.index, next.priority, encodedName(next.lock), stored].join(".");

const compareGrants = (a: Grant, b: Grant): number =>
  a.lock === b.lock ? a.token - b.token : a.lock < b.lock ? -1 : 1;

/** The most records that are searched for the holds that have ended since the first page. */
const searchedMax = 1000;

/** A higher index with an earlier time is from another log. */
const isFileAhead = ({ index, at }: HistoryPosition, ofTable: LastingPage): boolean =>
  ofTable.index === restoringIndex || (index > ofTable.index && at >= ofTable.at);

/** The lasting holds whose wait a ranking counts, according to the table or the file, whichever is ahead. */
export function rankedHoldsOf(query: RankQuery, ofTable: LastingPage, position: HistoryPosition | null): LastingPage {
  if (position === null || position.othersSince !== null || !isFileAhead(position, ofTable)) return ofTable;
  const { since, until } = rankedPeriodOf(query);
  const holds = position.open.filter(
    ({ lock, waitedMs, beganAt }) => waitedMs > 0 && since <= beganAt && beganAt <= until && selects(query, lock),
  );
  return { ...ofTable, holds, last: null };
}

/** The lasting holds according to the table or the file, whichever is ahead. */
function latestOf(query: HistoryQuery, cursor: Cursor | null, ofTable: LastingPage, store: Store): LastingPage {
  const position = store.position();
  if (position === null) return ofTable;
  const { index, lastAt: at, open } = position;
  if (!isFileAhead(position, ofTable)) return ofTable;
  if (position.othersSince !== null) return { ...ofTable, index, at, holds: store.withoutEnded(ofTable.holds) };
  const selected = open
    .filter((hold) => selects(query, hold.lock) && listedSince(query, hold) <= query.until)
    .filter((hold) => cursor === null || (hold.token <= cursor.first.token && compareGrants(hold, cursor.last) > 0));
  const holds = selected.slice(0, query.limit);
  const token = fencingToken(Math.max(0, ...open.map((hold) => hold.token)));
  const last = selected.length > holds.length ? (holds.at(-1) ?? null) : null;
  return { ...ofTable, index, at, token, holds, last };
}

const requestKeyOf = (record: HistoryRecord): string =>
  JSON.stringify([record.lock, record.owner, requestTimeOf(record)]);

function firstPage(query: HistoryQuery, ofTable: LastingPage, store: Store): HistoryPage {
  const lasting = latestOf(query, null, ofTable, store);
  const { holds, last, waiting } = lasting;
  // The file may have more holds than the table has left room for.
  const fits = last === null && holds.length + waiting.requests.length <= query.limit;
  const { requests, next: place } = fits ? waiting : { requests: [], next: frontOf("") };
  const limit = place === null ? query.limit - holds.length - requests.length : 0;
  const { records, gaps, next: stored } = store.list({ ...query, limit });
  const isAhead = (record: HistoryRecord): boolean =>
    record.type === "hold" ? record.token > ofTable.token : record.index > ofTable.index;
  const ended = new Set([...holds, ...records].filter(isAhead).map(requestKeyOf));
  return {
    records: [...holds, ...requests.filter((request) => !ended.has(requestKeyOf(request))), ...records],
    gaps,
    next: last === null ? afterHolds(lasting.index, place, stored) : textOf({ first: lasting, stored, last }),
  };
}

export function joinedPage(query: HistoryQuery, ofTable: LastingPage, store: Store): HistoryPage {
  if (query.onlyFailed) return store.list(query);
  if (query.after === "") return firstPage(query, ofTable, store);
  const cursor = lastingCursorOf(query.after);
  if (cursor !== null) return pageOfHolds(query, cursor, ofTable, store);
  const queued = queueCursorOf(query.after);
  if (queued === null) return store.list(query);
  const { requests, next } = ofTable.waiting;
  return { records: requests, gaps: [], next: afterHolds(queued.lastIndex, next, queued.stored) };
}

function pageOfHolds(query: HistoryQuery, cursor: Cursor, ofTable: LastingPage, store: Store): HistoryPage {
  const lasting = latestOf(query, cursor, ofTable, store);
  const { holds, last, waiting } = lasting;
  const { first } = cursor;
  const since = wallTime(Math.min(first.at, lasting.at));
  const until = wallTime(Math.max(first.at, lasting.at));
  const recent = store.list({ ...query, since, until, limit: searchedMax, after: "" });
  const ended = recent.records
    .filter((record): record is HoldRecord => record.type === "hold" && record.token <= first.token)
    .filter((hold) => hold.index > first.index && listedSince(query, hold) <= query.until)
    .filter((hold) => compareGrants(hold, cursor.last) > 0 && (last === null || compareGrants(hold, last) <= 0));
  const all = [...holds, ...ended].sort(compareGrants);
  const records = all.slice(0, query.limit);
  const end = all.length > records.length ? records.at(-1) : last;
  const gaps = recent.gaps.filter((gap) => gap.since <= query.until && gap.until >= query.since);
  if (recent.next !== "") gaps.push({ kind: "counted", since: query.since, until: query.until });
  const next = end ? textOf({ ...cursor, last: end }) : afterHolds(first.index, waiting.next, cursor.stored);
  return { records, gaps, next };
}
