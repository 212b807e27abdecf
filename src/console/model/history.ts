// Reads the history, and arranges that of a lock in lanes. A time without a bar must mean that the lock was free. So
// the records that the console does not read become a gap, and the owners without a lane of their own share one.

import { groupBy } from "./blockers.ts";
import { counted, dateAndTime } from "./format.ts";
import { type Node, nodesOf } from "./nodes.ts";
import type { Cluster, HistoryGap, HistoryPage, HistoryRecord } from "./responses.ts";
import { type Period, withQuery } from "./routes.ts";
import { isLoss, lanesMax } from "./timeline.ts";

export type Gap = Omit<HistoryGap, "kind"> & { readonly kind: HistoryGap["kind"] | "unread" };

export interface LockHistory {
  readonly sinceMs: number;
  readonly untilMs: number;
  /** The holds that still last, the requests that still wait, and then the others, the latest beginning first. */
  readonly records: readonly HistoryRecord[];
  readonly gaps: readonly Gap[];
  readonly presence?: HistoryPage["presence"];
}

export const recordsMax = 3_000;
export const pagesMax = 20;

/** The node decides when the present is, so a slow clock in the browser hides no record. */
export const queryOf = ({ spanMs, untilMs }: Period, nowMs: number) => ({
  since_ms: Math.max(0, (untilMs || nowMs) - spanMs),
  until_ms: untilMs,
});

/** All records of one lock, or the failed runs of the locks with a prefix. */
export type Selection = { readonly lock: string } | { readonly prefix: string; readonly only_failed: true };

export async function readHistory(
  get: (path: string) => Promise<HistoryPage>,
  { period, nowMs, ...selection }: Selection & { period: Period; nowMs: number },
): Promise<LockHistory> {
  const query = { ...selection, ...queryOf(period, nowMs), with_waits: true, page_size: 1_000 };
  const [sinceMs, untilMs] = [query.since_ms, Math.min(period.untilMs || nowMs, nowMs)];
  const records: HistoryRecord[] = [];
  /** Several pages can name the same gap. */
  const gaps = new Map<string, Gap>();
  let page: HistoryPage | undefined;
  let known: Pick<LockHistory, "presence"> = {};
  for (let pages = 0; pages < pagesMax && records.length < recordsMax; pages += 1) {
    const path = withQuery("v1/history", { ...query, page_token: page?.next_page_token ?? "" });
    page = await (page === undefined ? get(path) : getFromNode(() => get(path), page.node_id));
    if (page.presence) known = { presence: page.presence };
    records.push(...page.records);
    for (const gap of page.gaps) gaps.set(JSON.stringify(gap), gap);
    if (page.next_page_token === "") return { sinceMs, untilMs, records, gaps: [...gaps.values()], ...known };
  }
  // A hold that has begun before all these records can last until the first exclusive hold among them.
  const first = records.findLast(({ hold, mode, ended_at_ms }) => hold && mode === "exclusive" && ended_at_ms);
  const readSinceMs = "lock" in selection ? first?.began_at_ms : undefined;
  const unread: Gap = { kind: "unread", since_ms: sinceMs, until_ms: Math.min(readSinceMs ?? untilMs, untilMs) };
  return { sinceMs, untilMs, records, gaps: [...gaps.values(), unread], ...known };
}

const callsPerPageMax = 100;

/** A load balancer may send each request to another node, which has another history and rejects the token. */
async function getFromNode(get: () => Promise<HistoryPage>, nodeId: string): Promise<HistoryPage> {
  for (let calls = 0; calls < callsPerPageMax; calls += 1) {
    const page = await get().catch((error: { status?: number }) =>
      error.status === 400 ? null : Promise.reject(error),
    );
    if (page?.node_id === nodeId) return page;
  }
  throw new Error(`no request has reached ${nodeId}`);
}

/** When the request of a hold, or the first attempt, has reached the lock. */
export const requestedAtMs = ({ hold, began_at_ms: beganAtMs, waited_ms: waitedMs }: HistoryRecord): number =>
  hold === undefined ? beganAtMs : beganAtMs - waitedMs;

/** Leaves out the empty time before the first record or outage, apart from a margin. */
export function fitted(history: LockHistory): LockHistory {
  const { records, untilMs } = history;
  if (records.length === 0) return history;
  const firstMs = Math.min(
    ...records.map(requestedAtMs),
    ...outagesIn(history).map((outage) => outage.since_ms),
    untilMs,
  );
  return { ...history, sinceMs: Math.max(history.sinceMs, firstMs - Math.max(1_000, (untilMs - firstMs) / 10)) };
}

type Span = Pick<Gap, "since_ms" | "until_ms">;

/** The oldest first. Only the single member of a cluster knows that its absence was an outage. */
function outagesIn({ presence }: LockHistory): (Span & { readonly cause: string })[] {
  if (presence === undefined) return [];
  const cause = presence.members === 1 ? "the service was down" : "this node had no leader or did not run";
  return [
    ...presence.absences.map((span) => ({ ...span, cause })),
    ...presence.rejections.map((span) => ({ ...span, cause: `the leader rejected all new locks (${span.reason})` })),
  ].sort((one, other) => one.since_ms - other.since_ms);
}

const outagesMax = 5;

/** One sentence for each of the latest outages, and one for all others. */
export function describeOutages(history: LockHistory): string[] {
  const all = outagesIn(history).map(
    ({ since_ms: sinceMs, until_ms: untilMs, cause }) =>
      `From ${dateAndTime(sinceMs)} to ${dateAndTime(untilMs)}, ${cause}.`,
  );
  if (all.length <= outagesMax) return all;
  return [...all.slice(-outagesMax), `Choose an earlier period to see ${all.length - outagesMax} more.`];
}

/** Nodes lose and find the same leader at slightly different times. */
const overlapMsMin = 5_000;

/** The reachable nodes that kept a history in a part of the period that this node has missed. */
export function nodesThatKnowMore({ gaps, presence, sinceMs, untilMs }: LockHistory, cluster: Cluster): Node[] {
  const missed = [...gaps.filter(({ kind }) => kind === "away" || kind === "not_kept"), ...(presence?.absences ?? [])];
  const helps = (kept: Span): boolean =>
    missed.some((span) => {
      const [fromMs, toMs] = [Math.max(span.since_ms, sinceMs), Math.min(span.until_ms, untilMs)];
      return Math.min(kept.until_ms, toMs) - Math.max(kept.since_ms, fromMs) >= Math.min(overlapMsMin, toMs - fromMs);
    });
  const ids = cluster.links.filter((link) => link.history_spans?.some(helps)).map((link) => link.node_id);
  return nodesOf(cluster).filter(({ id, isReachable, consoleUrl }) => ids.includes(id) && isReachable && consoleUrl);
}

export interface HistoryLane {
  readonly owners: readonly string[];
  readonly records: readonly HistoryRecord[];
}

/** A lane for each of the latest owners, by name. The last lane has all others. */
export function lanesOf(records: readonly HistoryRecord[]): HistoryLane[] {
  const groups = [...groupBy(records, ({ owner }) => owner)];
  const rest = groups.splice(lanesMax - 1);
  groups.sort(([one], [other]) => one.localeCompare(other, "en", { numeric: true }));
  const lanes = groups.map(([owner, own]) => ({ owners: [owner], records: own }));
  if (rest.length === 0) return lanes;
  return [...lanes, { owners: rest.map(([owner]) => owner), records: rest.flatMap(([, own]) => own) }];
}

export interface Outcome {
  readonly kind: "holds" | "held" | "lost" | "unsure" | "failed" | "waited" | "refused" | "skipped";
  readonly text: string;
}

const attemptEnds = {
  unspecified: "not granted",
  refused: "refused",
  timed_out: "timed out",
  // The record does not say who has cancelled the request: its client or an operator.
  given_up: "cancelled or lease ended",
  deadlock: "deadlock refused",
};

/** Only a recorded result makes a run succeed or fail. */
export function outcomeOf({ hold, attempts, ended_at_ms: endedAtMs }: HistoryRecord): Outcome {
  if (attempts !== undefined) {
    if (endedAtMs === undefined) return { kind: "waited", text: "still waits" };
    const times = attempts.count > 1 ? ` ${counted(attempts.count, "time")}` : "";
    // This is how a minimum hold keeps the other hosts from repeating a job.
    if (attempts.how === "refused" && attempts.blocker_kind === "delay")
      return { kind: "skipped", text: `skipped${times}` };
    return { kind: "refused", text: attemptEnds[attempts.how] + times };
  }
  if (endedAtMs === undefined) return { kind: "holds", text: hold?.hand_over === "queued" ? "queued" : "still holds" };
  if (hold === undefined || hold.how === "unspecified") return { kind: "unsure", text: "end unknown" };
  const isSuccess = hold.exit_code === 0 || hold.returned === true;
  if (!isSuccess && (hold.exit_code ?? hold.signal ?? hold.error_type) !== undefined)
    return { kind: "failed", text: "failed" };
  if (isLoss(hold.how)) return { kind: "lost", text: hold.how === "forced" ? "released by force" : hold.how };
  return { kind: "held", text: isSuccess ? "succeeded" : hold.how };
}

const causes: Readonly<Record<Gap["kind"], string>> = {
  unspecified: "records may be missing.",
  counted: "a part of the traffic was only counted.",
  removed: "records were removed because of their age or the size of the file.",
  away: "this node was away or behind the leader. Another node may know more.",
  not_kept: "this node kept no history.",
  unread: "there are more records than the console reads. Choose a shorter or earlier period.",
};

/** One sentence for each kind of gap, however many gaps there are. */
export const describeGaps = (gaps: readonly Gap[]): string[] =>
  [...groupBy(gaps, ({ kind }) => kind)].map(([kind, own]) => {
    const sinceMs = Math.min(...own.map((gap) => gap.since_ms));
    const until = dateAndTime(Math.max(...own.map((gap) => gap.until_ms)));
    const when = sinceMs === 0 ? `Until ${until}` : `From ${dateAndTime(sinceMs)} to ${until}`;
    return `${when}, ${own.length > 1 ? `in ${counted(own.length, "period")}, ` : ""}${causes[kind]}${countsOf(own)}`;
  });

function countsOf(gaps: readonly Gap[]): string {
  const holds = gaps.reduce((sum, gap) => sum + (gap.holds ?? 0), 0);
  const attempts = gaps.reduce((sum, gap) => sum + (gap.attempts ?? 0), 0);
  if (holds + attempts === 0) return "";
  const bound = gaps.some((gap) => gap.holds === undefined) ? "At least " : "";
  return ` ${bound}${counted(holds, "hold")} and ${counted(attempts, "failed attempt")} have no record.`;
}
