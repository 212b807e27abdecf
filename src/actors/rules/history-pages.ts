// Joins the holds that still last with the stored records. All pages of a query show the holds as of its first page:
// first those that lasted then, by lock and token, and then those that were stored. So a hold that ends between two
// pages is listed exactly once. The file can be ahead of the lock table: after a restart, or if it was written while a
// query waited. Then the file decides which holds last.

import { type FencingToken, fencingToken, logIndex, wallTime } from "../core/scalars.ts";
import type { HistoryPage, HistoryPosition, HistoryQuery, HoldRecord, LastingPage } from "../formats/history.ts";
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

/** A position among the lasting holds. All other page tokens belong to the store. */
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
  const lock = name.replace(/.{4}/g, (unit) => String.fromCharCode(Number.parseInt(unit, 16)));
  const first = { index: Number(index), at: Number(at), token: Number(lastToken) };
  return { first, stored, last: { lock, token: fencingToken(Number(token)) } };
}

function textOf({ first, stored, last }: Cursor): string {
  const name = last.lock.replace(/./gs, (unit) => unit.charCodeAt(0).toString(16).padStart(4, "0"));
  return ["held", first.index, first.at, first.token, last.token, name, stored].join(".");
}

const compareGrants = (a: Grant, b: Grant): number =>
  a.lock === b.lock ? a.token - b.token : a.lock < b.lock ? -1 : 1;

/** The most records that are searched for the holds that have ended since the first page. */
const searchedMax = 1000;

/** The lasting holds according to the table or the file, whichever is ahead. */
function latestOf(query: HistoryQuery, cursor: Cursor | null, ofTable: LastingPage, store: Store): LastingPage {
  const position = store.position();
  if (position === null) return ofTable;
  const { index, lastAt: at, open } = position;
  // A higher index with an earlier time is from another log.
  const isAhead = ofTable.index === restoringIndex || (index > ofTable.index && position.at >= ofTable.at);
  if (!isAhead) return ofTable;
  if (position.othersSince !== null) return { ...ofTable, index, at, holds: store.withoutEnded(ofTable.holds) };
  const selected = open
    .filter((hold) => selects(query, hold.lock) && hold.beganAt <= query.until)
    .filter((hold) => cursor === null || (hold.token <= cursor.first.token && compareGrants(hold, cursor.last) > 0));
  const holds = selected.slice(0, query.limit);
  const token = fencingToken(Math.max(0, ...open.map((hold) => hold.token)));
  return { index, at, token, holds, last: selected.length > holds.length ? (holds.at(-1) ?? null) : null };
}

export function joinedPage(query: HistoryQuery, ofTable: LastingPage, store: Store): HistoryPage {
  const cursor = lastingCursorOf(query.after);
  if (query.onlyFailed || (cursor === null && query.after !== "")) return store.list(query);
  const lasting = latestOf(query, cursor, ofTable, store);
  const { holds, last } = lasting;
  if (cursor === null) {
    const { records, gaps, next } = store.list({ ...query, limit: last === null ? query.limit - holds.length : 0 });
    return {
      records: [...holds, ...records],
      gaps,
      next: last === null ? next : textOf({ first: lasting, stored: next, last }),
    };
  }
  const { first } = cursor;
  const since = wallTime(Math.min(first.at, lasting.at));
  const until = wallTime(Math.max(first.at, lasting.at));
  const recent = store.list({ ...query, since, until, limit: searchedMax, after: "" });
  const ended = recent.records
    .filter((record): record is HoldRecord => record.type === "hold" && record.token <= first.token)
    .filter((hold) => hold.index > first.index && hold.beganAt <= query.until)
    .filter((hold) => compareGrants(hold, cursor.last) > 0 && (last === null || compareGrants(hold, last) <= 0));
  const all = [...holds, ...ended].sort(compareGrants);
  const records = all.slice(0, query.limit);
  const end = all.length > records.length ? records.at(-1) : last;
  const gaps = recent.gaps.filter((gap) => gap.since <= query.until && gap.until >= query.since);
  if (recent.next !== "") gaps.push({ kind: "counted", since: query.since, until: query.until });
  return { records, gaps, next: end ? textOf({ ...cursor, last: end }) : cursor.stored };
}
