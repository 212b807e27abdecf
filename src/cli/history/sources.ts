// Completes the history of one node with those of the others. A gap remains where every node has one, and an absence
// where no node had a leader. It is certain to be an outage only if all members report it. One node is enough to
// know that the leader rejected all locks.

import {
  GapKind,
  type HistoryGap,
  type HistoryRecord,
  HistoryServiceService,
  type ListHistoryResponse,
} from "../../transport/generated/lockmgr/v1/history.ts";
import { type Call, textOf } from "../command.ts";
import { endpointsOf, untilServing } from "../connection.ts";
import { CommandError, exitCodes } from "../exit.ts";
import { whileAlive } from "../node-client.ts";
import { type Answer, pageSizeMax, readPages } from "./pages.ts";
import { formatPeriod, type Period } from "./period.ts";
import { holdIn, isWaiting, modeOf, resultOf } from "./records.ts";

type Source = Answer<ListHistoryResponse, HistoryRecord>;

export interface Outage extends Period {
  /** The nodes that report it. */
  readonly nodes: readonly string[];
  readonly certain: boolean;
  /** "no-leader", or the reason with which the leader rejected all new locks. */
  readonly reason: string;
}

export interface JoinedHistory {
  readonly sources: readonly string[];
  readonly records: readonly HistoryRecord[];
  readonly gaps: readonly HistoryGap[];
  readonly outages: readonly Outage[];
  readonly isCut: boolean;
}

/** An ordinary election is shorter. */
const outageMsMin = 5_000n;
const noLeader = "no-leader";

interface Selection extends Period {
  readonly lock: string;
  readonly prefix: string;
  readonly mode?: string | undefined;
  readonly onlyFailed?: true | undefined;
}

/** `--limit` counts only the selected records. */
export async function readHistory(call: Call, { mode, ...query }: Selection): Promise<JoinedHistory> {
  // No node filters by mode.
  const isSelected = (record: HistoryRecord): boolean => mode === undefined || modeOf(record) === mode;
  const isFiltered = mode !== undefined || query.onlyFailed;
  const read = (endpoint: string): Promise<Source> =>
    readPages(
      { ...call, shared: { ...call.shared, endpoints: endpoint } },
      HistoryServiceService.listHistory,
      (page) => ({ ...query, withWaits: true, ...page, ...(isFiltered && { pageSize: pageSizeMax }) }),
      ({ records }) => records.filter(isSelected),
    );
  await untilServing(call.shared);
  const { own, rest } = await firstSource(call, read);
  const { presence } = own.first;
  const isWhole = own.gaps.length === 0 && presence?.absences.length === 0 && presence.sinceMs <= query.sinceMs;
  const sources = new Map([[own.first.nodeId, own]]);
  // A node that fails is not named as a source, and the gaps that it could have filled remain.
  for (const other of await Promise.allSettled(
    isWhole ? [] : rest.map((each) => whileAlive(call.shared, each, read(each))),
  )) {
    if (other.status === "fulfilled" && other.value !== null) sources.set(other.value.first.nodeId, other.value);
  }
  return joinSources([...sources.values()], query, Number(textOf(call, "limit")));
}

/** The answer of the first living node, and the endpoints after it. Without one, the silent nodes get more time. */
async function firstSource(
  { shared }: Call,
  read: (endpoint: string) => Promise<Source>,
): Promise<{ own: Source; rest: readonly string[] }> {
  const endpoints = endpointsOf(shared);
  // Another node would reject the same arguments and credentials.
  const passOver = (error: unknown): null => {
    if (error instanceof CommandError && error.exitCode === exitCodes.server) return null;
    throw error;
  };
  const answers: Promise<Source>[] = [];
  for (const [place, endpoint] of endpoints.entries()) {
    const answer = read(endpoint);
    answers.push(answer);
    const own = endpoints.length === 1 ? null : await whileAlive(shared, endpoint, answer).catch(passOver);
    if (own !== null) return { own, rest: endpoints.slice(place + 1) };
  }
  const own = await Promise.any(answers).catch(({ errors }: AggregateError) => {
    errors.forEach(passOver);
    throw new CommandError("FAILED", exitCodes.server, errors.map(({ message }: Error) => message).join("; "));
  });
  return { own, rest: [] };
}

function joinSources(sources: readonly Source[], period: Period, limit: number): JoinedHistory {
  const { items, gaps, isCut } = sources.reduce(completed);
  const isInPeriod = ({ sinceMs, untilMs }: Period): boolean =>
    untilMs >= period.sinceMs && (period.untilMs === 0n || sinceMs <= period.untilMs);
  const pages = sources.map(({ first }) => first);
  return {
    sources: pages.map(({ nodeId }) => nodeId),
    records: items.slice(0, limit),
    gaps,
    outages: [...absencesOf(pages), ...rejectionsOf(pages)]
      .filter(isInPeriod)
      .sort((a, b) => Number(b.sinceMs - a.sinceMs)),
    isCut: isCut || items.length > limit,
  };
}

const overlap = (a: Period, b: Period): boolean => a.sinceMs <= b.untilMs && b.sinceMs <= a.untilMs;

/** The parts of `periods` that `others` cover. */
const common = <Each extends Period>(periods: readonly Each[], others: readonly Period[]): Each[] =>
  periods.flatMap((a) =>
    others
      .filter((b) => overlap(a, b))
      .map((b) => ({
        ...a,
        sinceMs: (a.sinceMs > b.sinceMs ? a : b).sinceMs,
        untilMs: (a.untilMs < b.untilMs ? a : b).untilMs,
      })),
  );

const spanOf = ({ beganAtMs, endedAtMs = beganAtMs }: HistoryRecord): Period => ({
  sinceMs: beganAtMs,
  untilMs: endedAtMs,
});

/** A waiting request has this in common with the record of its end. */
function requestOf(record: HistoryRecord): string {
  const { lock, owner, beganAtMs, waitedMs } = record;
  return JSON.stringify([lock, owner, String(holdIn(record) === undefined ? beganAtMs : beganAtMs - waitedMs)]);
}

function identityOf(record: HistoryRecord): string {
  const { lock, mode, owner, principal, what } = record;
  if (isWaiting(record)) return requestOf(record);
  if (what?.$case !== "attempts") return `${what?.value.token} ${lock}`;
  const { how, blockerKind, blockerOwner, blockerToken } = what.value;
  return JSON.stringify([lock, mode, owner, principal, how, blockerKind, blockerOwner, String(blockerToken)]);
}

/** Of two records of the same thing, the one with the higher number says more. */
function detailOf(record: HistoryRecord): number {
  const { what, endedAtMs } = record;
  if (what?.$case !== "hold") return Number(what?.value.count ?? 0);
  const { how, handOver } = what.value;
  return [endedAtMs !== undefined, how !== 0, resultOf(record), handOver !== undefined].filter(Boolean).length;
}

/** An owner can send several requests in one millisecond. They have ended only if none of them waits. */
function endedRequestsIn({ items }: Source): Set<string> {
  return new Set(items.map(requestOf)).difference(new Set(items.filter(isWaiting).map(requestOf)));
}

/** Lasting holds come first, then waiting requests, then the rest. */
const partOf = (record: HistoryRecord): number => (record.endedAtMs !== undefined ? 2 : Number(isWaiting(record)));

function completed(own: Source, other: Source): Source {
  const groups = new Map<string, HistoryRecord[]>();
  for (const record of own.items) groups.set(identityOf(record), [...(groups.get(identityOf(record)) ?? []), record]);
  for (const record of other.items) {
    const span = spanOf(record);
    const group = groups.get(identityOf(record)) ?? [];
    const same = group.filter((each) => record.what?.$case === "hold" || overlap(spanOf(each), span));
    // A node that is behind still shows holders whose grants have ended, and requests that no longer wait.
    const mayBeStale =
      record.endedAtMs === undefined &&
      !own.gaps.some((gap) => gap.kind === GapKind.GAP_KIND_AWAY && overlap(gap, span));
    const saysMore =
      same.length === 0
        ? own.gaps.length > 0 && !mayBeStale
        : detailOf(record) > same.reduce((sum, each) => sum + detailOf(each), 0);
    if (saysMore) groups.set(identityOf(record), [...group.filter((each) => !same.includes(each)), record]);
  }
  const ended = endedRequestsIn(own).union(endedRequestsIn(other));
  const items = [...groups.values()]
    .flat()
    .filter((record) => !isWaiting(record) || !ended.has(requestOf(record)))
    .sort((a, b) => partOf(a) - partOf(b) || Number(b.beganAtMs - a.beganAtMs));
  // Counts cannot be divided.
  const gaps = own.gaps.flatMap((gap) => (gap.kind === GapKind.GAP_KIND_COUNTED ? gap : common([gap], other.gaps)));
  return { first: own.first, items, gaps, isCut: own.isCut || other.isCut };
}

function absencesOf(pages: readonly ListHistoryResponse[]): Outage[] {
  const known = pages.flatMap(({ nodeId, presence }) => (presence === undefined ? [] : [{ nodeId, ...presence }]));
  if (known.length === 0) return [];
  const members = Math.max(...known.map((each) => each.members));
  return known
    .map(({ sinceMs, absences }): Period[] => [{ sinceMs: 0n, untilMs: sinceMs }, ...absences])
    .reduce((periods, others) => common(periods, others))
    .map((period) => {
      const nodes = known.filter(({ sinceMs }) => sinceMs <= period.sinceMs).map(({ nodeId }) => nodeId);
      return { ...period, nodes, certain: members > 0 && nodes.length >= members, reason: noLeader };
    })
    .filter(({ sinceMs, untilMs, nodes }) => nodes.length > 0 && untilMs - sinceMs >= outageMsMin);
}

/** Joins what several nodes have seen of the same rejection. */
function rejectionsOf(pages: readonly ListHistoryResponse[]): Outage[] {
  const seen = pages.flatMap(({ nodeId, presence }) =>
    (presence?.rejections ?? []).map((each) => ({ ...each, nodeId })),
  );
  const outages: Outage[] = [];
  for (const { nodeId, ...next } of seen.sort((a, b) => Number(a.sinceMs - b.sinceMs))) {
    const last = outages.at(-1);
    if (last?.reason === next.reason && overlap(last, next)) {
      const { untilMs } = last.untilMs > next.untilMs ? last : next;
      outages.splice(-1, 1, { ...last, untilMs, nodes: [...new Set([...last.nodes, nodeId])] });
    } else outages.push({ ...next, nodes: [nodeId], certain: true });
  }
  return outages;
}

export function outageText({ reason, certain, nodes, ...period }: Outage): string {
  const when = formatPeriod(period);
  if (reason !== noLeader) return `outage ${when}: the leader rejected all new locks (${reason})`;
  return certain
    ? `outage ${when}: the service was down, and no lock could be had`
    : `away ${when}: ${nodes.join(", ")} had no leader or did not run; others may have served`;
}
