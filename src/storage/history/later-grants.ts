// Decides how far beyond a period the list must search for holds whose requests have waited in it. A hold is stored by
// the time of its grant. But the ranking has the sum of a lock's waits for each interval, and no wait is longer than
// its sum. So the search reads no further records unless the lock was contended.

import { wallTime } from "../../actors/core/scalars.ts";
import { type HistoryQuery, type HistoryTally, intervalMs, intervalOf } from "../../actors/formats/history.ts";
import { selects } from "../../actors/rules/history-pages.ts";
import { type Header, identityOfSum, type Timelines } from "./contents.ts";
import { newestFirst, type Period } from "./timeline.ts";

/** A request waits for at most 24 hours. A change of the leader can double that. */
const searchedMs = 48 * 3_600_000;
const sumsMax = 20_000;

/** The sums of one lock or of all locks, the newest first. */
function* sumsIn({ sums }: Timelines, lock: string, period: Period): Iterable<HistoryTally> {
  if (lock === "") {
    for (const { row } of newestFirst(sums.candidates(null, period))) yield row;
    return;
  }
  for (let time: number = intervalOf(period.until).until; time >= period.since; time -= intervalMs) {
    const sum = sums.lastWith(identityOfSum({ name: lock, isPrefix: false, until: wallTime(time) }));
    if (sum !== null) yield sum.row;
  }
}

/** No selected request that has waited in the period was granted after this time. It is not before the period's end. */
export function lastGrantOf(timelines: Timelines, { position, rankRemovedUntil }: Header, query: HistoryQuery): number {
  const later = { since: query.until + 1, until: Math.min(query.until + searchedMs, position?.at ?? 0) };
  if (later.since > later.until) return query.until;
  const within = (time: number): number => Math.min(later.until, Math.max(query.until, rankRemovedUntil, time));
  let examined = 0;
  for (const { name, isPrefix, since, until, waitedMs } of sumsIn(timelines, query.lock, later)) {
    if (++examined > sumsMax) return within(until);
    if (!isPrefix && waitedMs > 0 && since - waitedMs <= query.until && selects(query, name)) return within(until);
  }
  return within(query.until);
}
