// Watches: every node sends the events of its lock table to its own clients. The last events are kept, and a watcher is
// a position among them. It receives one page at a time, and the next one after it has read that. So a slow watcher
// costs no memory. If its next events have been dropped, its watch ends with `watchTooOld`. Watches are not replicated,
// but all nodes have the same events with the same revisions. event-shares.ts decides whose events are dropped.
//
// A node remembers the prefixes of the events that it has dropped, and the principals of their leases, so a flood ends
// only the watches that it concerns. Watches get deadlocks only on request, because existing clients treat every event
// as a change.

import {
  dropOldest,
  emptyFifo,
  type Fifo,
  fifoSize,
  itemOf,
  oldest,
  pushLast,
  takeAll,
} from "../../collections/fifo.ts";
import { type Effect, type Inbox, send } from "../../core/actor.ts";
import type { CallId, LeaseRecord } from "../../core/messages.ts";
import { fencingToken, type LeaseId, type LogIndex, logIndex } from "../../core/scalars.ts";
import type { LockEvent, WatchOptions } from "../../formats/operations.ts";
import { isWithin } from "../../formats/principals.ts";
import { type ChargedEvent, excessOf, payerOfEvent } from "../rules/event-shares.ts";
import { charactersOfCycle } from "../rules/views.ts";
import { addToSet, removeFromSet, type Table } from "../table/table.ts";
import { type Losses, lastLoss, noteLoss } from "./dropped-events.ts";
import { type GrantPosition, isAfter, presentEvent, presentFrom } from "./initial-grants.ts";

type Effects = Effect<"lock">[];

/** The maximum number of events that are kept, and of characters in them. */
export const eventsKept = 65_536;
const charactersKept = 8_000_000;
/** The maximum number of events in one page, and of characters unless a single event has more. */
export const pageEventsMax = 256;
export const pageCharactersMax = 16_384;
/**
 * A node that restarts has no events from before its snapshot. So idle watches get the revision after this many
 * entries. With many watchers it takes more, so that an entry costs at most a quarter of a message.
 */
export const progressEntries = 256;

interface Watcher {
  readonly call: CallId;
  readonly what: WatchOptions["what"];
  readonly visible: WatchOptions["visible"];
  readonly hasDeadlocks: boolean;
  /** The principal of the watched lease when the watch began. The table forgets it when the lease ends. */
  readonly principal: string | undefined;
  /** It needs no event up to this revision. */
  readonly began: LogIndex;
  /** Whether events from `next` on were dropped from the middle of the buffer. */
  hasGap: boolean;
  /** The number of the next event to check. Has no meaning while the watcher is ready. */
  next: number;
  /**
   * The last grant that was sent while the watcher receives the initial grants. Events of later grants are left out,
   * because a later page contains these grants. Null when all initial grants have been sent.
   */
  present: GrantPosition | null;
  /** It has received everything up to this revision. */
  sentThrough: LogIndex;
  /** The revision of the last event that was sent to it. */
  sent: LogIndex;
  /** Whether it has read everything, so that it is sent the next event at once. */
  isReady: boolean;
  /** With `isStreamed`: the size of the pages since the last `continueWatch`. */
  streamed: number | null;
}

export type WatchMessage = Extract<Inbox<"lock">, { type: "watch" | "continueWatch" }>;

export interface Watching {
  readonly eventsMax: number;
  readonly charactersMax: number;
  readonly events: Fifo<ChargedEvent>;
  /** False if none of the events counts for a principal. */
  isShared: boolean;
  /** The number of the oldest event that is kept. Every event has the next number. */
  first: number;
  characters: number;
  /** Events up to this revision are no longer complete. */
  oldest: LogIndex;
  /** The same for the events of the leases of one principal, which do not change `oldest`. */
  readonly oldestOf: Map<string, LogIndex>;
  /** Up to this revision any event may be missing, and after it only those of `losses`. */
  restored: LogIndex;
  readonly losses: Losses;
  /** The events, and their characters, since all ready watchers last received the current revision. */
  unsent: number;
  unsentCharacters: number;
  /** The revision that idle watches last received because of `progressEntries`. */
  progressed: LogIndex;
  readonly watchers: Map<CallId, Watcher>;
  /** The watchers that have read everything, grouped by what they watch. They are sent the next event at once. */
  readonly ofLock: Map<string, Set<Watcher>>;
  readonly ofLease: Map<LeaseId, Set<Watcher>>;
  readonly ofHolder: Map<LeaseId, Set<Watcher>>;
  readonly ofPrefix: Map<string, Set<Watcher>>;
  /** Ready watchers that have received events of an entry before it was completely applied. */
  readonly ahead: Set<Watcher>;
  /** How many stored events were read in this turn, and what waits for the next one. See watch-turns.ts. */
  examined: number;
  readonly postponed: Map<CallId, WatchMessage>;
}

export const noWatching = ({ eventsMax = eventsKept, charactersMax = charactersKept } = {}): Watching => ({
  eventsMax,
  charactersMax,
  events: emptyFifo(),
  isShared: false,
  first: 0,
  characters: 0,
  oldest: logIndex(0),
  oldestOf: new Map(),
  restored: logIndex(0),
  losses: [],
  unsent: 0,
  unsentCharacters: 0,
  progressed: logIndex(0),
  watchers: new Map(),
  ofLock: new Map(),
  ofLease: new Map(),
  ofHolder: new Map(),
  ofPrefix: new Map(),
  ahead: new Set(),
  examined: 0,
  postponed: new Map(),
});

export function watch(watching: Watching, table: Table, call: CallId, options: WatchOptions): Effects {
  const { what, visible, recent, hasDeadlocks = false } = options;
  const principal = watchedLease(table, what)?.principal;
  const filter = { what, visible, hasDeadlocks, principal, present: null };
  const asked = options.after ?? (recent === undefined ? null : revisionBefore(watching, table, filter, recent));
  // A log that has returned from an old copy uses revisions again. A holder had better get an event twice than never.
  const after = asked !== null && "holder" in what ? logIndex(Math.min(asked, table.index)) : asked;
  if (after !== null && isTooOld(watching, table, filter, after)) return [tooOld(watching, call)];
  const watcher: Watcher = {
    call,
    what,
    visible,
    hasDeadlocks,
    principal,
    began: after ?? table.index,
    hasGap: false,
    next: after === null ? endOf(watching) : numberAfter(watching, after),
    present: after === null && !("holder" in what) ? { lock: "", token: fencingToken(0) } : null,
    sentThrough: after ?? logIndex(0),
    sent: logIndex(0),
    isReady: false,
    streamed: options.isStreamed ? 0 : null,
  };
  watching.watchers.set(call, watcher);
  return [sendPage(watcher, pageOf(watching, table, watcher))];
}

type Filter = Pick<Watcher, "what" | "visible" | "hasDeadlocks" | "principal" | "present">;

const watchedLease = ({ leases }: Table, what: Filter["what"]): LeaseRecord | undefined =>
  "lease" in what ? leases.get(what.lease) : "holder" in what ? leases.get(what.holder) : undefined;

/** All events after this revision are there. */
function completeAfter({ oldest, oldestOf }: Watching): LogIndex {
  let revision = oldest;
  for (const each of oldestOf.values()) revision = laterOf(revision, each);
  return revision;
}

/** The last revision with an event that may have matched, and is no longer there. */
function lostThrough(watching: Watching, table: Table, { what, visible, principal }: Filter): LogIndex {
  const prefixes = "lock" in what ? [what.lock] : (visible ?? ["prefix" in what ? what.prefix : ""]);
  const ofLocks = laterOf(watching.restored, lastLoss(watching.losses, prefixes));
  const lease = watchedLease(table, what);
  if (lease === undefined && principal === undefined) return ofLocks;
  // A lease can have got its principal later, so `oldest` always counts.
  const name = principal ?? lease?.principal;
  const ofLease = laterOf(watching.oldest, name === undefined ? 0 : (watching.oldestOf.get(name) ?? 0));
  return logIndex(Math.min(ofLease, ofLocks));
}

const isTooOld = (watching: Watching, table: Table, filter: Filter, after: LogIndex): boolean =>
  after < completeAfter(watching) && after < lostThrough(watching, table, filter);

/** The revision after which the last `count` matching events have happened, or all of them that are still there. */
function revisionBefore(watching: Watching, table: Table, filter: Filter, count: number): LogIndex {
  const { events, oldest } = watching;
  let before = table.index;
  for (let place = fifoSize(events) - 1, left = count; place >= 0 && left > 0; place -= 1) {
    const event = itemOf(events, place) as LockEvent;
    watching.examined += 1;
    if (!matches(filter, event)) continue;
    before = logIndex(event.revision - 1);
    left -= 1;
  }
  return laterOf(before, Math.max(oldest, lostThrough(watching, table, filter)));
}

export const endOf = ({ first, events }: Watching): number => first + fifoSize(events);

/** The number of the first event after a revision. */
function numberAfter({ first, events }: Watching, revision: LogIndex): number {
  let low = 0;
  let high = fifoSize(events);
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((itemOf(events, middle) as LockEvent).revision > revision) high = middle;
    else low = middle + 1;
  }
  return first + low;
}

/** Whether a watcher has received all initial grants, so that it needs only events. */
export const needsOnlyEvents = ({ watchers }: Watching, call: CallId): boolean => watchers.get(call)?.present === null;

/** The watcher has read its page. */
export function continueWatch(watching: Watching, table: Table, call: CallId): Effects {
  const watcher = watching.watchers.get(call);
  if (watcher === undefined || watcher.isReady) return [];
  const hasGap = watcher.hasGap || watcher.next < watching.first;
  if (hasGap && isTooOld(watching, table, watcher, laterOf(watcher.sentThrough, watcher.began))) {
    unwatch(watching, call);
    return [tooOld(watching, call)];
  }
  watcher.hasGap = false;
  watcher.streamed &&= 0;
  watcher.next = Math.max(watcher.next, watching.first);
  const events = pageOf(watching, table, watcher);
  // It has received only a part of the events of an entry, which is completely applied by now.
  const isBehind = watcher.sent > watcher.sentThrough && watcher.sent <= table.index;
  if (events.length > 0 || isBehind) return [sendPage(watcher, events)];
  setReady(watching, watcher, true);
  if (watcher.sent > watcher.sentThrough) watching.ahead.add(watcher);
  return [];
}

const tooOld = (watching: Watching, call: CallId): Effects[number] =>
  send("gateway", { type: "watchTooOld", call, oldest: completeAfter(watching) });

/** The next page for a watcher: first the events of grants that it has received, then more of the initial grants. */
function pageOf(watching: Watching, table: Table, watcher: Watcher): readonly LockEvent[] {
  const page = newPage();
  for (const end = endOf(watching); watcher.next < end; watcher.next += 1) {
    const event = itemOf(watching.events, watcher.next - watching.first) as LockEvent;
    watching.examined += 1;
    if (event.revision <= watcher.sentThrough || !matches(watcher, event)) continue;
    if (!page.add(event)) {
      watcher.sentThrough = laterOf(
        watcher.sentThrough,
        watcher.present === null ? Math.min(event.revision - 1, table.index) : 0,
      );
      return page.events;
    }
  }
  if (watcher.present !== null) {
    for (const record of presentFrom(table, watcher, watcher.present)) {
      if (!page.add(presentEvent(table, record))) return page.events;
      watcher.present = { lock: record.lock, token: record.token };
    }
    watcher.present = null;
  }
  watcher.sentThrough = laterOf(watcher.sentThrough, table.index);
  return page.events;
}

const laterOf = (a: LogIndex, b: number): LogIndex => logIndex(Math.max(a, b));

interface Page {
  readonly events: LockEvent[];
  /** False if the page is full. */
  readonly add: (event: LockEvent) => boolean;
}

function newPage(): Page {
  const events: LockEvent[] = [];
  let characters = 0;
  return {
    events,
    add: (event) => {
      characters += sizeOf(event);
      if (events.length === pageEventsMax || (events.length > 0 && characters > pageCharactersMax)) return false;
      events.push(event);
      return true;
    },
  };
}

function matches(filter: Filter, event: LockEvent): boolean {
  const { what, present } = filter;
  if ((present !== null && isAfter(event, present)) || !isShown(filter, event)) return false;
  if ("prefix" in what) return event.lock.startsWith(what.prefix);
  if ("lock" in what) return event.lock === what.lock;
  return "lease" in what ? event.lease === what.lease : event.lease === what.holder && isNewsToHolder(event);
}

const isShown = ({ visible, hasDeadlocks }: Filter, { kind, lock }: LockEvent): boolean =>
  (hasDeadlocks || kind !== "deadlock") && isWithin(lock, visible);

/** Any client can release a grant with its token. Only the holder knows whether a release was its own. */
const isNewsToHolder = ({ kind }: LockEvent): boolean =>
  kind === "released" || kind === "expired" || kind === "revoked" || kind === "forced" || kind === "yieldAsked";

/** Sends a page. Unless it is still ready, the watcher receives nothing else until it has read this page. */
function sendPage(watcher: Watcher, events: readonly LockEvent[]): Effects[number] {
  const { call, sentThrough, present } = watcher;
  const last = events.at(-1);
  if (last !== undefined) watcher.sent = last.revision;
  // Until all initial grants are sent the revision is 0, so that an interrupted watch starts from the beginning.
  const page = { type: "watched", call, revision: present === null ? sentThrough : logIndex(0), events } as const;
  return send("gateway", watcher.isReady ? { ...page, isStreamed: true } : page);
}

/**
 * Stores the events of some entries, and sends them to the watchers that are ready. `index` is the last entry that is
 * applied; the events may be followed by some of the next one.
 */
export function notifyWatchers(watching: Watching, events: readonly LockEvent[], table: Table): Effects {
  const from = endOf(watching);
  const pages = new Map<Watcher, Page>();
  for (let offset = 0; offset < events.length; offset += 1) {
    const event = events[offset] as LockEvent;
    if (!mayHaveWatchers(watching, event)) continue;
    for (const watcher of watchersOf(watching, event)) {
      if (event.revision <= watcher.sentThrough) continue;
      if (!isShown(watcher, event)) continue;
      const page = pages.get(watcher) ?? newPage();
      pages.set(watcher, page);
      if (page.add(event)) continue;
      // The remaining events are for the next page.
      markBusy(watching, watcher, from + offset);
      watcher.sentThrough = laterOf(watcher.sentThrough, Math.min(event.revision - 1, table.index));
    }
  }
  for (const event of events) storeEvent(watching, event);
  for (const watcher of watching.ahead)
    if (watcher.sent <= table.index && !pages.has(watcher)) pages.set(watcher, newPage());
  watching.unsent += events.length;
  // Watchers without events regularly get the current revision, so that they can resume after a disconnect. This must
  // not happen in the middle of an entry: they would be busy when the rest of its events comes.
  const isEntryComplete = (events.at(-1)?.revision ?? 0) <= table.index;
  if (isEntryComplete && (watching.unsent >= eventsKept / 4 || watching.unsentCharacters >= charactersKept / 4)) {
    watching.unsent = 0;
    watching.unsentCharacters = 0;
    for (const watcher of watching.watchers.values()) {
      if (watcher.isReady && !pages.has(watcher)) pages.set(watcher, newPage());
    }
  }
  if (isEntryComplete && table.index - watching.progressed >= Math.max(progressEntries, 4 * watching.watchers.size)) {
    watching.progressed = table.index;
    for (const watcher of watching.watchers.values()) {
      // A session needs none: it asks for the grants of its lease if their events are gone.
      if (watcher.isReady && !("holder" in watcher.what) && !pages.has(watcher)) pages.set(watcher, newPage());
    }
  }
  const effects: Effects = [];
  for (const [watcher, page] of pages) {
    if (watcher.isReady) {
      if (!(isEntryComplete && streams(watcher, page))) markBusy(watching, watcher, endOf(watching));
      watcher.sentThrough = laterOf(watcher.sentThrough, table.index);
    }
    effects.push(sendPage(watcher, page.events));
  }
  return effects;
}

/** Counts a page, and returns whether the watcher stays ready after it. */
function streams(watcher: Watcher, { events }: Page): boolean {
  if (watcher.streamed === null || events.length === 0 || watcher.sent > watcher.sentThrough) return false;
  for (const event of events) watcher.streamed += Math.max(sizeOf(event), pageCharactersMax / pageEventsMax);
  return watcher.streamed <= pageCharactersMax;
}

/** Much faster than `watchersOf`. Usually there are only the watches that sessions have on their own leases. */
const mayHaveWatchers = ({ ofLock, ofLease, ofHolder, ofPrefix }: Watching, event: LockEvent): boolean =>
  ofLock.size + ofLease.size + ofPrefix.size > 0 || (isNewsToHolder(event) && ofHolder.has(event.lease));

/** The ready watchers that must receive an event. */
function* watchersOf({ ofLock, ofLease, ofHolder, ofPrefix }: Watching, event: LockEvent): Iterable<Watcher> {
  yield* ofLock.get(event.lock) ?? [];
  yield* ofLease.get(event.lease) ?? [];
  if (isNewsToHolder(event)) yield* ofHolder.get(event.lease) ?? [];
  for (const [prefix, watchers] of ofPrefix) if (event.lock.startsWith(prefix)) yield* watchers;
}

/** Adds a watcher to the group of those that are sent the next event at once, or removes it. */
function setReady({ ofLock, ofLease, ofHolder, ofPrefix }: Watching, watcher: Watcher, isReady: boolean): void {
  const { what } = watcher;
  const change = isReady ? addToSet : removeFromSet;
  watcher.isReady = isReady;
  if ("lock" in what) change(ofLock, what.lock, watcher);
  else if ("lease" in what) change(ofLease, what.lease, watcher);
  else if ("holder" in what) change(ofHolder, what.holder, watcher);
  else change(ofPrefix, what.prefix, watcher);
}

/** Marks a watcher as busy, because a page is being sent to it. The next page starts with the event number `next`. */
function markBusy(watching: Watching, watcher: Watcher, next: number): void {
  watcher.next = next;
  watching.ahead.delete(watcher);
  setReady(watching, watcher, false);
}

export function unwatch(watching: Watching, call: CallId): void {
  watching.postponed.delete(call);
  const watcher = watching.watchers.get(call);
  if (watcher === undefined) return;
  watching.watchers.delete(call);
  markBusy(watching, watcher, 0);
}

function storeEvent(watching: Watching, event: ChargedEvent): void {
  const { events, eventsMax, charactersMax } = watching;
  pushLast(events, event);
  watching.characters += sizeOf(event);
  watching.unsentCharacters += sizeOf(event);
  watching.isShared ||= payerOfEvent(event) !== undefined;
  while (fifoSize(events) > eventsMax || watching.characters > charactersMax) {
    if (!watching.isShared) noteDropped(watching, dropEvent(watching) as ChargedEvent);
    else if (fifoSize(events) > eventsMax) dropExcess(watching, () => 1, eventsMax);
    else dropExcess(watching, sizeOf, charactersMax);
  }
}

function noteDropped(watching: Watching, event: ChargedEvent): void {
  const { lock, revision, principal } = event;
  watching.characters -= sizeOf(event);
  noteLoss(watching.losses, lock, revision);
  if (principal === undefined) watching.oldest = laterOf(watching.oldest, revision);
  else watching.oldestOf.set(principal, laterOf(revision, watching.oldestOf.get(principal) ?? 0));
}

/**
 * Drops events of the principals that use most. This reads the whole buffer, so it frees an eighth at once. The events
 * that stay move towards the end, and the watchers move with them.
 */
function dropExcess(watching: Watching, weightOf: (event: LockEvent) => number, max: number): void {
  const { events, first } = watching;
  const all = takeAll(events);
  const excess = excessOf(all, weightOf, max - max / 8);
  /** For every position, how many events before it are dropped. */
  const droppedBefore: number[] = [];
  let dropped = 0;
  watching.isShared = false;
  for (const event of all) {
    const isDropped = excess[dropped] === droppedBefore.length;
    droppedBefore.push(dropped);
    if (isDropped) {
      noteDropped(watching, event);
      dropped += 1;
    } else {
      pushLast(events, event);
      watching.isShared ||= payerOfEvent(event) !== undefined;
    }
  }
  watching.first += dropped;
  for (const watcher of watching.watchers.values()) {
    if (watcher.isReady) continue;
    const droppedAhead = dropped - (droppedBefore[Math.max(0, watcher.next - first)] ?? dropped);
    watcher.hasGap ||= droppedAhead > 0;
    watcher.next += droppedAhead;
  }
}

function dropEvent(watching: Watching): LockEvent | undefined {
  const event = oldest(watching.events);
  if (event === undefined) return undefined;
  dropOldest(watching.events);
  watching.first += 1;
  return event;
}

const sizeOf = ({ lock, owner, text, cycle }: LockEvent): number =>
  lock.length + owner.length + text.length + (cycle === undefined ? 0 : charactersOfCycle(cycle));

/**
 * The table has been replaced by a snapshot, so the events in between are missing. Ends the watches that would need
 * them.
 */
export function restartWatches(watching: Watching, index: LogIndex): Effects {
  while (dropEvent(watching) !== undefined);
  watching.characters = 0;
  watching.oldest = index;
  watching.oldestOf.clear();
  watching.isShared = false;
  watching.restored = index;
  watching.losses.length = 0;
  const effects: Effects = [];
  for (const watcher of [...watching.watchers.values()]) {
    if (watcher.sentThrough >= index && watcher.present === null) {
      watcher.next = watching.first;
      continue;
    }
    unwatch(watching, watcher.call);
    effects.push(tooOld(watching, watcher.call));
  }
  return effects;
}
