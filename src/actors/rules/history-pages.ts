// Joins the holds that still last with the stored records. All pages of a query show the holds as of its first page:
// first those that lasted then, by lock and token, and then those that were stored. So a hold that ends between two
// pages is listed exactly once.

import { type FencingToken, fencingToken, wallTime } from "../core/scalars.ts";
import type { HistoryPage, HistoryQuery, HoldRecord, LastingPage } from "../formats/history.ts";

interface Grant {
  readonly lock: string;
  readonly token: FencingToken;
}

/** A position among the lasting holds. All other page tokens belong to the store. */
interface Cursor {
  /** The lock table at the first page, and the store's token for all that it had then. */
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

/** `list` reads the store. With a limit of 0, its `next` must lead to all records that are stored at that moment. */
export function joinedPage(
  query: HistoryQuery,
  lasting: LastingPage,
  list: (query: HistoryQuery) => HistoryPage,
): HistoryPage {
  const { holds, last } = lasting;
  if (query.after === "") {
    const { records, gaps, next } = list({ ...query, limit: last === null ? query.limit - holds.length : 0 });
    return {
      records: [...holds, ...records],
      gaps,
      next: last === null ? next : textOf({ first: lasting, stored: next, last }),
    };
  }
  const cursor = lastingCursorOf(query.after);
  if (cursor === null) return list(query);
  const { first } = cursor;
  const since = wallTime(Math.min(first.at, lasting.at));
  const until = wallTime(Math.max(first.at, lasting.at));
  const recent = list({ ...query, since, until, limit: searchedMax, after: "" });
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
