// Clients that watch at changing nodes, and each time continue where they were. What they receive is compared with the
// events of the log: every event once, in order, in complete revisions.

import type { Watched } from "../../../../src/actors/core/messages.ts";
import type { LogIndex, NodeId } from "../../../../src/actors/core/scalars.ts";
import type { LockEvent, WatchOptions } from "../../../../src/actors/formats/operations.ts";
import { check } from "../checkers/observer.ts";
import type { Crowd } from "../clients/clients.ts";
import { bring, post } from "../machines/node.ts";
import { scheduleIn } from "../machines/schedule.ts";
import type { Random } from "../plans/random.ts";
import type { Reference } from "./reference.ts";

export interface Watching {
  readonly crowd: Crowd;
  readonly reference: Reference;
  readonly random: Random;
  readonly isStreamed: boolean;
  readonly isOver: () => boolean;
  /** Counts what came of watches. */
  readonly count: (what: string) => void;
}

interface Watcher {
  readonly watching: Watching;
  readonly what: WatchOptions["what"];
  /** The last revision that it received; null before the first one. */
  revision: LogIndex | null;
  /** The call of the current connection. */
  call: number;
  /** Whether this connection started with the current grants. */
  isNew: boolean;
  /** The events that it received on this connection for entries after `revision`. */
  early: readonly LockEvent[];
}

/** The longest time at one node, between two nodes, and for reading a page. Milliseconds. */
const stayMax = 4000;
const awayMax = 300;
const readingMax = 200;

export function watch(watching: Watching, what: WatchOptions["what"]): void {
  connect({ watching, what, revision: null, call: 0, isNew: true, early: [] });
}

function connect(watcher: Watcher): void {
  const { crowd, random, isOver, isStreamed } = watcher.watching;
  if (isOver()) return;
  const node = random.pick([...crowd.nodes.keys()]);
  crowd.lastCall += 1;
  const call = crowd.lastCall;
  watcher.call = call;
  watcher.isNew = watcher.revision === null;
  watcher.early = [];
  const host = crowd.nodes.get(node);
  crowd.watches.set(call, (message) => {
    onMessage(watcher, call, message);
    if (message?.type === "watched" && message.isStreamed) return watcher.watching.count("streamed");
    scheduleIn(crowd.timetable, random.between(0, readingMax), () => {
      if (watcher.call === call && host?.isRunning) post(host, "clients", "gateway", { type: "continueWatch", call });
    });
  });
  if (host?.isRunning && !crowd.unreachable.has(node)) {
    const options: WatchOptions = { what: watcher.what, after: watcher.revision, hasDeadlocks: true, isStreamed };
    bring(host, "clients", "gateway", { type: "watch", call, options });
  }
  scheduleIn(crowd.timetable, random.between(0, stayMax), () => leave(watcher, call, node));
}

/** Continues at another node, whether it has received anything here or not. */
function leave(watcher: Watcher, call: number, node: NodeId): void {
  const { crowd } = watcher.watching;
  if (watcher.call !== call) return;
  const host = crowd.nodes.get(node);
  if (host?.isRunning) post(host, "clients", "gateway", { type: "cancelled", call });
  comeBack(watcher);
}

function comeBack(watcher: Watcher): void {
  const { crowd, random } = watcher.watching;
  crowd.watches.delete(watcher.call);
  watcher.call = 0;
  scheduleIn(crowd.timetable, random.between(0, awayMax), () => connect(watcher));
}

function onMessage(watcher: Watcher, call: number, message: Watched | null): void {
  if (watcher.call !== call) return;
  const { count } = watcher.watching;
  if (message === null) {
    count("broken");
    return comeBack(watcher);
  }
  if (message.type === "watchTooOld") {
    const { revision } = watcher;
    check(
      revision !== null && message.oldest > revision,
      "a watch ends only if its next events were dropped",
      () => `after ${revision}: ${JSON.stringify(message)}`,
    );
    count("gone");
    watcher.revision = null;
    return comeBack(watcher);
  }
  if (watcher.revision === null) checkInitialGrants(watcher, message);
  else checkEvents(watcher, watcher.revision, message);
  count(message.events.length > 0 && watcher.revision !== null && !watcher.isNew ? "events" : "watched");
  watcher.revision = message.revision;
}

type WatchedPage = Extract<Watched, { type: "watched" }>;

const isMeant = (what: WatchOptions["what"], { lock, lease }: Pick<LockEvent, "lock" | "lease">): boolean => {
  if ("prefix" in what) return lock.startsWith(what.prefix);
  if ("lock" in what) return lock === what.lock;
  return "lease" in what && lease === what.lease;
};

/** Each node has its own times. */
const withoutTimes = (events: readonly LockEvent[]): string => JSON.stringify(events.map(({ at: _, ...rest }) => rest));

/** The initial grants: those that no event so far has ended. */
function checkInitialGrants({ watching, what }: Watcher, { revision, events }: WatchedPage): void {
  const held = new Set<string>();
  for (const event of watching.reference.events) {
    if (event.revision > revision || !isMeant(what, event) || event.token === 0) continue;
    const key = `${event.lock} ${event.token}`;
    if (event.kind === "granted") held.add(key);
    else if (["released", "expired", "revoked", "forced"].includes(event.kind)) held.delete(key);
  }
  const told = events.map(({ lock, token }) => `${lock} ${token}`);
  check(
    told.length === held.size && told.every((key) => held.has(key)) && events.every(({ kind }) => kind === "present"),
    "a watch begins with the current grants",
    () => `at ${revision}: ${JSON.stringify(events)} instead of ${[...held].join(", ")}`,
  );
}

/** A page may end in the middle of an entry. Its revision then says that everything before this entry was sent. */
function checkEvents(watcher: Watcher, before: LogIndex, { revision, events }: WatchedPage): void {
  const { watching, what, early } = watcher;
  check(revision >= before, "the revision of a watch never decreases", () => `${before}, then ${revision}`);
  const all = watching.reference.events;
  // The events of an index are adjacent, and the newest are last.
  let from = all.length;
  while (from > 0 && (all[from - 1] as LockEvent).revision > before) from -= 1;
  const meant = all.slice(from).filter((event) => isMeant(what, event));
  const due = meant.filter((event) => event.revision <= revision).length;
  const told = [...early, ...events];
  check(
    told.length >= due && withoutTimes(told) === withoutTimes(meant.slice(0, told.length)),
    "a watcher receives every event once, in order",
    () => `after ${before} up to ${revision}: ${JSON.stringify(told)} instead of ${JSON.stringify(meant)}`,
  );
  watcher.early = told.slice(due);
}
