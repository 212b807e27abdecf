// Completes the history of one node with those of the others. A gap remains where every node has one, and an absence
// where no node had a leader. It is certain to be an outage only if all members report it.

import {
  GapKind,
  type HistoryGap,
  type HistoryRecord,
  HistoryServiceService,
  type ListHistoryResponse,
} from "../../transport/generated/lockmgr/v1/history.ts";
import { type Call, textOf } from "../command.ts";
import { endpointsOf } from "../connection.ts";
import { isReachable } from "../node-client.ts";
import { type Answer, readPages } from "./pages.ts";
import { formatPeriod, type Period } from "./period.ts";

type Source = Answer<ListHistoryResponse, HistoryRecord>;

export interface Outage extends Period {
  /** The nodes that had no leader or did not run. */
  readonly nodes: readonly string[];
  readonly certain: boolean;
}

export interface JoinedHistory {
  readonly sources: readonly string[];
  readonly records: readonly HistoryRecord[];
  readonly gaps: readonly HistoryGap[];
  readonly outages: readonly Outage[];
  readonly isCut: boolean;
}

const connectMsMax = 1_000;
/** An ordinary election is shorter. */
const outageMsMin = 5_000n;

export async function readHistory(
  call: Call,
  query: Period & { readonly lock: string; readonly prefix: string },
): Promise<JoinedHistory> {
  const read = (from: readonly string[]): Promise<Source> =>
    readPages(
      { ...call, shared: { ...call.shared, endpoints: from.join() } },
      HistoryServiceService.listHistory,
      (page) => ({ ...query, ...page }),
      ({ records }) => records,
    );
  const endpoints = endpointsOf(call.shared);
  const reached = await Promise.all(
    endpoints.map((each) => endpoints.length === 1 || isReachable(call.shared, each, connectMsMax)),
  );
  const live = endpoints.filter((_, place) => reached[place]);
  const own = await read([...new Set([...live, ...endpoints])]);
  const isWhole = own.gaps.length === 0 && own.first.presence?.absences.length === 0;
  const sources = new Map([[own.first.nodeId, own]]);
  // A node that fails is not named as a source, and the gaps that it could have filled remain.
  for (const other of await Promise.allSettled(isWhole ? [] : live.slice(1).map((each) => read([each])))) {
    if (other.status === "fulfilled") sources.set(other.value.first.nodeId, other.value);
  }
  return joinSources([...sources.values()], query, Number(textOf(call, "limit")));
}

function joinSources(sources: readonly Source[], period: Period, limit: number): JoinedHistory {
  const { items, gaps, isCut } = sources.reduce(completed);
  const isInPeriod = ({ sinceMs, untilMs }: Period): boolean =>
    untilMs >= period.sinceMs && (period.untilMs === 0n || sinceMs <= period.untilMs);
  return {
    sources: sources.map(({ first }) => first.nodeId),
    records: items.slice(0, limit),
    gaps,
    outages: outagesOf(sources.map(({ first }) => first)).filter(isInPeriod),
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

function identityOf({ lock, mode, owner, principal, what }: HistoryRecord): string {
  if (what?.$case !== "attempts") return `${what?.value.token} ${lock}`;
  const { how, blockerKind, blockerOwner, blockerToken } = what.value;
  return JSON.stringify([lock, mode, owner, principal, how, blockerKind, blockerOwner, String(blockerToken)]);
}

/** Of two records of the same thing, the one with the higher number says more. */
function detailOf({ what, endedAtMs }: HistoryRecord): number {
  if (what?.$case !== "hold") return Number(what?.value.count ?? 0);
  const { how, exitCode, signal } = what.value;
  return [endedAtMs !== undefined, how !== 0, (exitCode ?? signal) !== undefined].filter(Boolean).length;
}

function completed(own: Source, other: Source): Source {
  const groups = new Map<string, HistoryRecord[]>();
  for (const record of own.items) groups.set(identityOf(record), [...(groups.get(identityOf(record)) ?? []), record]);
  for (const record of other.items) {
    const span = spanOf(record);
    const group = groups.get(identityOf(record)) ?? [];
    const same = group.filter((each) => record.what?.$case === "hold" || overlap(spanOf(each), span));
    // A node that is behind still shows holders whose grants have ended.
    const mayBeStale =
      record.endedAtMs === undefined &&
      !own.gaps.some((gap) => gap.kind === GapKind.GAP_KIND_AWAY && overlap(gap, span));
    const saysMore =
      same.length === 0
        ? own.gaps.length > 0 && !mayBeStale
        : detailOf(record) > same.reduce((sum, each) => sum + detailOf(each), 0);
    if (saysMore) groups.set(identityOf(record), [...group.filter((each) => !same.includes(each)), record]);
  }
  const lasts = ({ endedAtMs }: HistoryRecord): number => Number(endedAtMs === undefined);
  const items = [...groups.values()].flat().sort((a, b) => lasts(b) - lasts(a) || Number(b.beganAtMs - a.beganAtMs));
  // Counts cannot be divided.
  const gaps = own.gaps.flatMap((gap) => (gap.kind === GapKind.GAP_KIND_COUNTED ? gap : common([gap], other.gaps)));
  return { first: own.first, items, gaps, isCut: own.isCut || other.isCut };
}

function outagesOf(pages: readonly ListHistoryResponse[]): Outage[] {
  const known = pages.flatMap(({ nodeId, presence }) => (presence === undefined ? [] : [{ nodeId, ...presence }]));
  if (known.length === 0) return [];
  const members = Math.max(...known.map((each) => each.members));
  return known
    .map(({ sinceMs, absences }): Period[] => [{ sinceMs: 0n, untilMs: sinceMs }, ...absences])
    .reduce((periods, others) => common(periods, others))
    .map((period) => {
      const nodes = known.filter(({ sinceMs }) => sinceMs <= period.sinceMs).map(({ nodeId }) => nodeId);
      return { ...period, nodes, certain: members > 0 && nodes.length >= members };
    })
    .filter(({ sinceMs, untilMs, nodes }) => nodes.length > 0 && untilMs - sinceMs >= outageMsMin)
    .reverse();
}

export const outageText = (outage: Outage): string =>
  outage.certain
    ? `outage ${formatPeriod(outage)}: the service was down, and no lock could be had`
    : `away ${formatPeriod(outage)}: ${outage.nodes.join(", ")} had no leader or did not run; others may have served`;
