// Answers queries from the file of the history. Each reads a bounded number of rows, and reports a gap for every period
// whose rows it lacks.

import type {
  HistoryGap,
  HistoryPage,
  HistoryQuery,
  HistoryRecord,
  HistoryTally,
  HoldRecord,
  LastingPage,
  RankedLock,
  RankPage,
  RankQuery,
} from "../../actors/formats/history.ts";
import { isFailedRun, listedSince, rankedPeriodOf, sumOfWaits } from "../../actors/formats/history.ts";
import { withTypedResult } from "../../actors/formats/old-run-result.ts";
import { type Selection, selects } from "../../actors/rules/history-pages.ts";
import { gapOf, type Header, laterOf, periodOf, type Timelines, tiers } from "./contents.ts";
import { lastGrantOf } from "./later-grants.ts";
import { withHandOver } from "./old-holds.ts";
import { lastPlace, newestFirst, numberMax, overlaps, type Period, type Place, type Placed } from "./timeline.ts";

const listedRowsMax = 20_000;
const summedRowsMax = 200_000;
const pageCharactersMax = 128 * 1024;
const gapsMax = 500;

/** The caller's fault, not the file's. */
export class PageTokenError extends Error {}

/** A token consists of the id of the file, which is 0 before its first write, and of as many numbers as `first`. */
function numbersOf<Numbers extends number[]>(token: string, { id }: Header, first: [...Numbers]): Numbers {
  if (token === "") return first;
  const [file, ...numbers] = token.split(".").map((part) => (/^\d+$/.test(part) ? Number(part) : Number.NaN));
  const isValid = numbers.length === first.length && numbers.every((number) => number <= numberMax);
  if (isValid && (file === id || file === 0)) return numbers as Numbers;
  throw new PageTokenError("invalid page_token: it is not from the history of this node; begin with the first page");
}

/** The gap for a tally, if it may concern the selection. It has counts only if all its locks are selected. */
function countedGaps(selection: Selection, tally: HistoryTally): HistoryGap[] {
  const { lock, prefix, visible = [] } = selection;
  const { name, isPrefix, holds, attempts } = tally;
  const gap = gapOf("counted", tally);
  if (selects(selection, name) && !(isPrefix && lock)) return [{ ...gap, holds, attempts }];
  const concerns = (longer: string) => longer.startsWith(name) && selects(selection, longer);
  return isPrefix && [lock || prefix, ...visible].some(concerns) ? [gap] : [];
}

/** Joins gaps of one sort that touch, and also more distant ones if there are too many. The newest comes first. */
function joined(gaps: readonly HistoryGap[], distanceMs = 1): HistoryGap[] {
  const complete: HistoryGap[] = [];
  const growing = new Map<string, HistoryGap>();
  for (const gap of gaps.toSorted((one, other) => one.since - other.since)) {
    const sort = `${gap.kind} ${gap.holds === undefined}`;
    const last = growing.get(sort);
    // Even steady traffic has short pauses between its tallies.
    if (last === undefined || gap.since > last.until + distanceMs + (gap.kind === "counted" ? 1000 : 0)) {
      if (last !== undefined) complete.push(last);
      growing.set(sort, gap);
      continue;
    }
    const sum = (name: "holds" | "attempts") => (last[name] ?? 0) + (gap[name] ?? 0);
    const counts = gap.holds === undefined ? {} : { holds: sum("holds"), attempts: sum("attempts") };
    growing.set(sort, { ...last, ...counts, until: laterOf(last.until, gap.until) });
  }
  const all = [...complete, ...growing.values()];
  return all.length > gapsMax ? joined(all, distanceMs * 4) : all.sort((one, other) => other.since - one.since);
}

/** The gaps of the rows that overlap a period. If there are too many rows, the whole period is a gap of `kind`. */
function gapsIn<Row extends Period>(
  candidates: readonly Generator<Placed<Row>>[],
  period: Period,
  kind: HistoryGap["kind"],
  gapsOf: (row: Row) => HistoryGap[],
): HistoryGap[] {
  const gaps: HistoryGap[] = [];
  let examined = 0;
  for (const { row } of newestFirst(candidates)) {
    if (++examined > summedRowsMax) return [...gaps, gapOf(kind, period)];
    if (overlaps(row, period)) gaps.push(...gapsOf(row));
  }
  return gaps;
}

/** The gaps that concern all locks. */
function commonGaps(timelines: Timelines, { unfinished }: Header, period: Period): HistoryGap[] {
  const gaps = gapsIn(timelines.gaps.candidates(null, period), period, "notKept", (gap) => [gap]);
  return unfinished !== null && overlaps(unfinished, period) ? [...gaps, unfinished] : gaps;
}

const removedGaps = (until: number, period: Period): HistoryGap[] =>
  until > 0 && until >= period.since ? [gapOf("removed", { since: 0, until })] : [];

/** `last` is the last place that was examined; null if no record is left. */
function recordsOf(timelines: Timelines, header: Header, query: HistoryQuery, before: Place, serialMax: number) {
  const records: HistoryRecord[] = [];
  let [last, examined, characters] = [before, 0, 0];
  if (query.limit === 0) return { records, last };
  const until = query.withWaits && before.since > query.until ? lastGrantOf(timelines, header, query) : query.until;
  const searched = { since: query.since, until };
  const candidates = tiers.flatMap((tier) => timelines[tier].candidates(query.lock || null, searched, before));
  for (const candidate of newestFirst(candidates)) {
    if (++examined > listedRowsMax) return { records, last };
    const row = candidate.row.type === "hold" ? withTypedResult(candidate.row) : candidate.row;
    const isWanted = !query.onlyFailed || (row.type === "hold" && isFailedRun(row.result));
    const isInPeriod = overlaps({ ...periodOf(row), since: listedSince(query, row) }, query);
    if (isWanted && isInPeriod && candidate.serial <= serialMax && selects(query, row.lock)) {
      if (records.length === query.limit || characters > pageCharactersMax) return { records, last };
      records.push(row.type === "hold" ? withHandOver(timelines, row) : row);
      for (const value of Object.values(row)) if (typeof value === "string") characters += value.length;
    }
    last = candidate;
  }
  return { records, last: null };
}

/** The counted gaps of a page, whose records have begun between `since` and `previous`. */
function talliesOf(timelines: Timelines, query: HistoryQuery, since: number, previous: number): HistoryGap[] {
  const { lock } = query;
  const period = { since: Math.max(query.since, since), until: Math.min(query.until, previous - 1) };
  if (period.since > period.until) return [];
  const names = lock === "" ? [null] : Array.from({ length: lock.length + 1 }, (_, length) => lock.slice(0, length));
  const candidates = names.flatMap((name) => timelines.tallies.candidates(name, period));
  return gapsIn(candidates, period, "counted", (tally) => {
    const gaps = countedGaps(query, tally);
    // An earlier page has given the counts, unless the tally has grown since.
    return Math.min(tally.until, query.until) >= previous ? gaps.map((gap) => gapOf("counted", gap)) : gaps;
  });
}

/** The latest beginning comes first. Later pages leave out the records that were added after the first page. */
export function list(timelines: Timelines, header: Header, query: HistoryQuery): HistoryPage {
  const { id, listRemovedUntil } = header;
  const [serialMax, reported, since, serial] = numbersOf<[number, number, number, number]>(query.after, header, [
    header.serial,
    0,
    lastPlace.since,
    lastPlace.serial,
  ]);
  const { records, last } = recordsOf(timelines, header, query, { since, serial }, serialMax);
  const gaps = joined([
    ...(query.after === "" ? commonGaps(timelines, header, query) : []),
    ...(listRemovedUntil > reported ? removedGaps(listRemovedUntil, query) : []),
    ...talliesOf(timelines, query, last?.since ?? 0, since),
  ]);
  const next = last === null ? "" : [id, serialMax, listRemovedUntil, last.since, last.serial].join(".");
  return { records, gaps, next };
}

/** Leaves out the holds whose end is stored. It reads only the rows that begin together with one of them. */
export function withoutEnded(timelines: Timelines, holds: readonly HoldRecord[]): HoldRecord[] {
  const ended = new Set<string>();
  const beginnings = new Map(holds.map((hold) => [`${hold.beganAt} ${hold.lock}`, hold]));
  for (const { lock, beganAt } of beginnings.values()) {
    const moment = { since: beganAt, until: beganAt };
    for (const { row } of newestFirst(tiers.flatMap((tier) => timelines[tier].candidates(lock, moment)))) {
      if (row.beganAt < beganAt) break;
      if (row.type === "hold") ended.add(`${row.token} ${row.lock}`);
    }
  }
  return holds.filter(({ token, lock }) => !ended.has(`${token} ${lock}`));
}

const figures = { waited: "waitedMs", refusals: "refusals", losses: "losses" } as const;

/** `lasting` has the holds that were granted in the period after a wait, which the file gets only when they end. */
export function rank(
  timelines: Timelines,
  header: Header,
  query: RankQuery,
  lasting: Pick<LastingPage, "holds" | "last"> | undefined,
): RankPage {
  const [skipped] = numbersOf<[number]>(query.after, header, [0]);
  const period = rankedPeriodOf(query);
  const gaps = [...commonGaps(timelines, header, period), ...removedGaps(header.rankRemovedUntil, period)];
  const sums = new Map<string, RankedLock>();
  const add = (lock: string, added: Pick<HistoryTally, "waitedMs" | "attempts" | "losses">): void => {
    const { waitedMs = 0, refusals = 0, losses = 0 } = sums.get(lock) ?? {};
    sums.set(lock, {
      lock,
      waitedMs: sumOfWaits(waitedMs, added.waitedMs),
      refusals: refusals + added.attempts,
      losses: losses + added.losses,
    });
  };
  if (lasting !== undefined) {
    for (const hold of withoutEnded(timelines, lasting.holds)) add(hold.lock, { ...hold, attempts: 0, losses: 0 });
    if (lasting.last !== null) gaps.push(gapOf("counted", query));
  }
  let examined = 0;
  for (const { row } of newestFirst(timelines.sums.candidates(null, period))) {
    if (!overlaps(row, period)) break;
    if (++examined > summedRowsMax) {
      gaps.push(gapOf("counted", { since: period.since, until: row.until }));
      break;
    }
    if (row.isPrefix) gaps.push(...countedGaps(query, row).map((gap) => gapOf("counted", gap)));
    else if (selects(query, row.name)) add(row.name, row);
  }
  const figure = figures[query.order];
  const ranked = [...sums.values()].sort(
    (one, other) =>
      other[figure] - one[figure] ||
      other.waitedMs - one.waitedMs ||
      other.refusals - one.refusals ||
      other.losses - one.losses ||
      (one.lock < other.lock ? -1 : 1),
  );
  const end = skipped + query.limit;
  return {
    locks: ranked.slice(skipped, end),
    gaps: query.after === "" ? joined(gaps) : [],
    next: end < ranked.length ? `${header.id}.${end}` : "",
    since: period.since,
    // The last interval may not be over.
    until: laterOf(query.until, Math.min(period.until, header.position?.at ?? 0)),
  };
}
