// Converts the recent events of a lock to bars: one for each grant, each wait and each lock-delay.

import { groupBy } from "./blockers.ts";
import type { Holder, LockEvent, Waiter } from "./responses.ts";

export interface Bar {
  readonly kind: "held" | "waited" | "delayed";
  readonly owner: string;
  /** 0 for a wait. */
  readonly token: number;
  /** Null if it began before the first known event. */
  readonly fromMs: number | null;
  /** Null if it has not ended. */
  readonly end: { readonly atMs: number; readonly how: string } | null;
}

export interface Lane {
  /** "" for the lock-delays. */
  readonly owner: string;
  readonly bars: readonly Bar[];
}

export interface Timeline {
  readonly fromMs: number;
  /** By name, so that they keep their places while time passes. */
  readonly lanes: readonly Lane[];
  /** The number of owners that are not shown. */
  readonly omitted: number;
}

export const lanesMax = 20;
const spanMsMin = 100;

/** The current holders and waiters add what began before the events that the node still has. */
export function barsOf(events: readonly LockEvent[], holders: readonly Holder[], waiters: readonly Waiter[]): Bar[] {
  const bars: Bar[] = [];
  /** The bars that have not ended, by what will end them. One lease can wait with several requests. */
  const open = new Map<string, Bar[]>();
  const begin = (key: string, bar: Omit<Bar, "end">): void =>
    void open.set(key, [...(open.get(key) ?? []), { ...bar, end: null }]);
  for (const { kind, owner, token, lease_id: lease, at_ms: atMs } of events) {
    const finish = (key: string, unknown?: Pick<Bar, "kind" | "owner">): void => {
      const bar = open.get(key)?.shift() ?? (unknown && { ...unknown, token, fromMs: null });
      if (bar !== undefined) bars.push({ ...bar, end: { atMs, how: kind } });
    };
    if (kind === "queued") begin(`wait ${lease}`, { kind: "waited", owner, token: 0, fromMs: atMs });
    else if (kind === "unqueued") finish(`wait ${lease}`, { kind: "waited", owner });
    else if (kind === "delayed") begin(`delay ${token}`, { kind: "delayed", owner: "", token, fromMs: atMs });
    else if (kind === "available") finish(`delay ${token}`, { kind: "delayed", owner: "" });
    else if (kind === "granted") {
      finish(`wait ${lease}`);
      begin(`grant ${token}`, { kind: "held", owner, token, fromMs: atMs });
    } else if (kind === "released" || isLoss(kind)) finish(`grant ${token}`, { kind: "held", owner });
  }
  // The lists can be older than the events, so they add nothing that an event has already ended.
  const ended = new Set(bars.map(({ kind, token, owner }) => (kind === "waited" ? `of ${owner}` : `grant ${token}`)));
  const firstToken = events.find(({ kind }) => kind === "granted")?.token ?? Infinity;
  for (const { token, owner, granted_at_ms: fromMs } of holders) {
    const key = `grant ${token}`;
    if (token < firstToken && !ended.has(key)) begin(key, { kind: "held", owner, token, fromMs });
  }
  for (const { lease_id: lease, owner, asked_at_ms: fromMs } of waiters) {
    const key = `wait ${lease}`;
    const isOlder = fromMs < (events[0]?.at_ms ?? Infinity);
    if (isOlder && !open.has(key) && !ended.has(`of ${owner}`)) begin(key, { kind: "waited", owner, token: 0, fromMs });
  }
  return [...bars, ...[...open.values()].flat()];
}

/** Whether a grant that ended like this was taken from its holder. */
export const isLoss = (how: string): boolean => how === "expired" || how === "revoked" || how === "forced";

/** The bars of the last `spanMs`, with a lane for each owner. If there are too many, the latest holders are kept. */
export function timelineOf(all: readonly Bar[], { nowMs, spanMs }: { nowMs: number; spanMs: number }): Timeline {
  const startOf = ({ fromMs, end }: Bar): number => fromMs ?? end?.atMs ?? nowMs;
  const bars = all.filter(({ end }) => end === null || end.atMs >= nowMs - spanMs);
  bars.sort((one, other) => startOf(one) - startOf(other));
  const lanes = [...groupBy(bars, ({ owner }) => owner)].map(([owner, own]) => ({ owner, bars: own }));
  const lastHeld = (lane: Lane): number =>
    Math.max(0, ...lane.bars.filter(({ kind }) => kind !== "waited").map(({ end }) => end?.atMs ?? nowMs));
  const kept = new Set(lanes.toSorted((one, other) => lastHeld(other) - lastHeld(one)).slice(0, lanesMax));
  const firstMs = Math.min(nowMs - spanMsMin, ...bars.slice(0, 1).map(startOf));
  return {
    fromMs: Math.max(firstMs, nowMs - spanMs),
    lanes: [...kept].sort((one, other) => one.owner.localeCompare(other.owner, "en", { numeric: true })),
    omitted: lanes.length - kept.size,
  };
}
