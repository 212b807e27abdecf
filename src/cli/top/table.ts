// The table of `top`: the busiest locks, updated by events. Pure: the caller passes the time.

import { formatDuration } from "../../client/durations.ts";
import type { LockEvent, LockInfo } from "../../client/index.ts";
import { escaped, truncated } from "../output.ts";
import { tableLines } from "../tables.ts";
import { defaultView, keysLine, type View } from "./keys.ts";

/** The period over which the rate of grants is averaged. */
const rateWindowMs = 10_000;

/** The maximum size of the table. The least busy locks are dropped first. */
export const rowsMax = 10_000;

interface LockActivity {
  readonly name: string;
  /** By token. */
  readonly holders: Map<number, { readonly owner: string; readonly sinceMs: number }>;
  queueLength: number;
  isDelayed: boolean;
  /** While the lock is free: the other locks of the first request in its queue. No event has them. */
  otherLocks: readonly string[];
  /** The times of the grants within the last `rateWindowMs`. */
  grants: number[];
}

export type ActivityTable = Map<string, LockActivity> & {
  /** Whether locks were left out. They may still be held, because an idle lock has no events. */
  isCut: boolean;
};

export const cutMessage = `there are more locks; top counts only ${rowsMax} (give a prefix)`;

/** The table for the locks that are in use when `top` starts. */
export function tableOf(locks: readonly LockInfo[]): ActivityTable {
  const table: ActivityTable = Object.assign(new Map(), { isCut: false });
  for (const { name, holders, delays, queueLength } of locks) {
    const lock = activityOf(table, name);
    for (const { token, owner, grantedAt } of holders) lock.holders.set(token, { owner, sinceMs: grantedAt.getTime() });
    lock.queueLength = queueLength;
    lock.isDelayed = delays.length > 0;
  }
  return table;
}

function activityOf(table: ActivityTable, name: string): LockActivity {
  const known = table.get(name);
  if (known !== undefined) return known;
  const lock: LockActivity = { name, holders: new Map(), queueLength: 0, isDelayed: false, otherLocks: [], grants: [] };
  table.set(name, lock);
  return lock;
}

export function applyEvent(table: ActivityTable, event: LockEvent, nowMs: number): void {
  const lock = activityOf(table, event.lock);
  // Another request may be the first now.
  if (event.queueLength < lock.queueLength) lock.otherLocks = [];
  lock.queueLength = event.queueLength;
  switch (event.kind) {
    case "granted":
      lock.grants.push(nowMs);
      lock.holders.set(event.token, { owner: event.owner, sinceMs: nowMs });
      return;
    case "present":
      if (!lock.holders.has(event.token)) lock.holders.set(event.token, { owner: event.owner, sinceMs: nowMs });
      return;
    case "released":
    case "expired":
    case "revoked":
    case "forced":
      lock.holders.delete(event.token);
      return;
    case "delayed":
      lock.isDelayed = true;
      return;
    case "available":
      lock.isDelayed = false;
      return;
    default:
      return;
  }
}

/** The locks in order, the busiest first. Drops locks without any activity. */
export function busiest(table: ActivityTable, nowMs: number): LockActivity[] {
  for (const lock of table.values()) {
    lock.grants = lock.grants.filter((timeMs) => timeMs > nowMs - rateWindowMs);
    const isQuiet = lock.holders.size === 0 && lock.queueLength === 0 && !lock.isDelayed && lock.grants.length === 0;
    if (isQuiet) table.delete(lock.name);
  }
  const sorted = [...table.values()].sort(
    (a, b) => b.queueLength - a.queueLength || b.grants.length - a.grants.length || (a.name < b.name ? -1 : 1),
  );
  table.isCut ||= sorted.length > rowsMax;
  for (const { name } of sorted.splice(rowsMax)) table.delete(name);
  return sorted;
}

const isFreeWithQueue = ({ holders, queueLength, isDelayed }: LockActivity): boolean =>
  holders.size === 0 && !isDelayed && queueLength > 0;

/** Each costs a request, which a live table repeats every second. */
const explainedMax = 20;

/** The free locks with the longest queues, whose `otherLocks` the caller reads. */
export const freeWithQueue = (table: ActivityTable, nowMs: number): LockActivity[] =>
  busiest(table, nowMs).filter(isFreeWithQueue).slice(0, explainedMax);

interface Screen {
  readonly rows: number;
  readonly columns: number;
}

const heldSinceMs = ({ holders }: LockActivity): number => holders.values().next().value?.sinceMs ?? Number.MAX_VALUE;

const orders: Readonly<Record<View["order"], (a: LockActivity, b: LockActivity) => number>> = {
  waiting: (a, b) => b.queueLength - a.queueLength,
  grants: (a, b) => b.grants.length - a.grants.length,
  age: (a, b) => heldSinceMs(a) - heldSinceMs(b),
  name: (a, b) => (a.name < b.name ? -1 : 1),
};

const matches = ({ name, holders }: LockActivity, text: string): boolean =>
  name.includes(text) || [...holders.values()].some(({ owner }) => owner.includes(text));

/** The table as lines of text. There is a `view` only if keys can be read. */
export function topLines(table: ActivityTable, nowMs: number, screen: Screen, view?: View): string[] {
  const { order, filter } = view ?? defaultView;
  const locks = busiest(table, nowMs)
    .filter((lock) => matches(lock, filter))
    .sort(orders[order]);
  const held = locks.reduce((sum, { holders }) => sum + holders.size, 0);
  const waiting = locks.reduce((sum, { queueLength }) => sum + queueLength, 0);
  const isLive = Number.isFinite(screen.rows);
  const rows = locks.slice(0, Math.max(0, screen.rows - 3)).map((lock) => rowOf(lock, nowMs, isLive));
  // A screen shows no standard error. Printed output keeps its first line for scripts.
  const more = table.isCut && isLive ? "; there are more locks (give a prefix)" : "";
  return [
    `${locks.length} ${locks.length === 1 ? "lock" : "locks"}, ${held} held, ${waiting} waiting${more}`,
    view === undefined ? "" : keysLine(view),
    ...tableLines(["WAITING", "GRANTS/S", "HELD FOR", "NAME", "HOLDER"], rows),
  ].map((line) => truncated(line, screen.columns));
}

function insteadOfHolder(lock: LockActivity): string {
  if (lock.isDelayed) return "(delayed)";
  const isExplained = isFreeWithQueue(lock) && lock.otherLocks.length > 0;
  return isExplained ? `(first request also needs ${escaped(lock.otherLocks.join(", "))})` : "";
}

function rowOf(lock: LockActivity, nowMs: number, isLive: boolean): string[] {
  const { name, holders, queueLength, grants } = lock;
  const [first, ...others] = holders.values();
  const holder = first === undefined ? insteadOfHolder(lock) : escaped(first.owner);
  return [
    String(queueLength),
    // A table that is printed once has seen no events. An empty cell would shift the fields that scripts read.
    isLive ? (grants.length / (rateWindowMs / 1_000)).toFixed(1) : "-",
    first === undefined ? "" : formatDuration(nowMs - first.sinceMs),
    truncated(escaped(name), 60),
    others.length === 0 ? holder : `${holder} +${others.length}`,
  ];
}

/** The table for the JSON output. */
export const topDocument = (table: ActivityTable, nowMs: number): unknown =>
  busiest(table, nowMs).map(({ name, holders, queueLength, isDelayed }) => ({
    name,
    queueLength,
    isDelayed,
    holders: [...holders].map(([token, { owner, sinceMs }]) => ({
      token,
      owner,
      sinceMs: Math.max(0, nowMs - sinceMs),
    })),
  }));
