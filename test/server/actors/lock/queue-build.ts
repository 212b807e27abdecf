// Builders for tests of queues: a replica with some leases, requests for locks in every mode, and all effects of an
// entry.

import { itemsFrom } from "../../../../src/actors/collections/sorted-list.ts";
import type { AlarmId, Command, LeaseChange, WaiterRecord } from "../../../../src/actors/core/messages.ts";
import { fencingToken, leaseId, millis, requestId, term, wallTime } from "../../../../src/actors/core/scalars.ts";
import type {
  AcquireAll,
  Blocker,
  Demand,
  EventKind,
  LockEvent,
  Outcome,
  Result,
  ViewQuery,
  Write,
} from "../../../../src/actors/formats/operations.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { holdersOf } from "../../../../src/actors/lock/table/table.ts";
import {
  applyNext,
  applyWrite,
  holderOf,
  noop,
  type Options,
  openLease,
  receive,
  replica,
  snapshotOf,
  stateOf,
  writeCommand,
} from "./build.ts";

export const owners = ["anna", "bert", "carl", "dora", "eve", "fred"] as const;

export const ownerOf = (lease: number): string => owners[lease - 1] ?? `owner ${lease}`;

/** A replica in which lease 1 belongs to anna, lease 2 to bert, and so on, each with a ttl of 10 seconds. */
export function replicaWithLeases(count = 4, options: Options = {}): LockState {
  const state = replica(options);
  for (let lease = 1; lease <= count; lease += 1) applyWrite(state, openLease(ownerOf(lease)));
  return state;
}

export const exclusive = (lock: string): Demand => ({ lock, mode: "exclusive", permits: 1, limit: 0 });
export const shared = (lock: string): Demand => ({ lock, mode: "shared", permits: 1, limit: 0 });
export const permits = (lock: string, count: number, limit: number): Demand => ({
  lock,
  mode: "semaphore",
  permits: count,
  limit,
});

export interface RequestOptions {
  /** 60 seconds by default. */
  readonly wait?: number;
  readonly priority?: number;
  readonly delay?: number;
  readonly hold?: number;
  readonly context?: string;
  /** The leases of the parties that the request is nested in. */
  readonly within?: readonly number[];
  readonly metadata?: string;
  readonly owner?: string;
  /** Uses an implicit lease instead of the given one. */
  readonly ttl?: number;
  readonly requestedAt?: number;
}

type LockOrDemand = string | Demand;

/** A request under a lease of `crowd`. A name without a mode is requested exclusively. */
export const acquireAll = (
  lease: number,
  demands: LockOrDemand | readonly LockOrDemand[],
  options: RequestOptions = {},
): AcquireAll => ({
  type: "acquireAll",
  demands: [demands]
    .flat()
    .map((each) => (typeof each === "string" ? exclusive(each) : each))
    .map((each) => (options.hold ? { ...each, hold: millis(options.hold) } : each)),
  owner: options.owner ?? ownerOf(lease),
  under: options.ttl === undefined ? { lease: leaseId(lease) } : { ttl: millis(options.ttl) },
  context: options.context ?? "",
  wait: millis(options.wait ?? (options.ttl === undefined ? 60_000 : 0)),
  priority: options.priority ?? 0,
  delay: millis(options.delay ?? 0),
  metadata: options.metadata ?? "",
  requestedAt: wallTime(options.requestedAt ?? 1_700_000_000_000),
  ...(options.within?.length && { within: options.within.map((id) => ({ lease: leaseId(id), context: "" })) }),
});

export const releaseAll = (lease: number, token: number, lock?: string): Write => ({
  type: "releaseAll",
  lease: leaseId(lease),
  token: fencingToken(token),
  ...(lock !== undefined && { lock }),
});

export const cancel = (request: string, lease: number | null): Write => ({
  type: "cancel",
  request: requestId(request),
  lease: lease === null ? null : leaseId(lease),
});

export const detach = (lease: number, token: number, lock = "x", mark = "mark"): Write => ({
  type: "detach",
  lock,
  lease: leaseId(lease),
  token: fencingToken(token),
  ttl: millis(60_000),
  mark,
});

export const takeOver = (token: number, request: AcquireAll, mark = "mark"): Write => ({
  ...request,
  wait: millis(0),
  ticket: { token: fencingToken(token), mark },
});

export const releaseTicket = (token: number, mark = "mark"): Write => ({
  type: "releaseTicket",
  ticket: { token: fencingToken(token), mark },
});

export const endUnusedLease = (lease: number): Write => ({ type: "endUnusedLease", lease: leaseId(lease) });
export const endLease = (lease: number): Write => ({ type: "endLease", lease: leaseId(lease) });

export const proclaim = (lock: string, lease: number, token: number, metadata: string): Write => ({
  type: "proclaim",
  lock,
  lease: leaseId(lease),
  token: fencingToken(token),
  metadata,
});

export const askYield = (
  lock: string,
  { token = null, reason = "please", grace = 5_000, force = false }: Partial<YieldOptions> = {},
): Write => ({
  type: "askYield",
  lock,
  token: token === null ? null : fencingToken(token),
  reason,
  grace: millis(grace),
  force,
});

interface YieldOptions {
  readonly token: number | null;
  readonly reason: string;
  readonly grace: number;
  readonly force: boolean;
}

export const forceRelease = (lock: string, token: number | null = null, reason = "stuck"): Write => ({
  type: "forceRelease",
  lock,
  token: token === null ? null : fencingToken(token),
  reason,
});

/** The lease actor of the leader of `inTerm` reports that a span has passed. */
export const countdown = (alarm: AlarmId, left: number): Command => ({ type: "countdown", alarm, left: millis(left) });
export const alarmEntry = (alarm: AlarmId, inTerm = 1): Command => ({ type: "alarm", alarm, term: term(inTerm) });

export interface EntryEffects {
  /** The response to the request, directly or through the lease actor. */
  readonly result: Result | null;
  /** The responses to requests that have waited, in order. */
  readonly waitResults: readonly (readonly [string, Result])[];
  readonly changes: readonly LeaseChange[];
  readonly events: readonly LockEvent[];
}

/** Applies the next entry, a write with the request id `as`, and returns all its effects. */
export function applyEntry(state: LockState, write: Write | Command, as?: string, inTerm = 1): EntryEffects {
  const command = isCommand(write) ? write : writeCommand(state, write, as === undefined ? {} : { as });
  const own = command.type === "write" ? command.requestId : null;
  const effects = applyNext(state, command, inTerm);
  let result: Result | null = null;
  const waitResults: (readonly [string, Result])[] = [];
  const changes: LeaseChange[] = [];
  for (const effect of effects) {
    if (effect.type !== "send") continue;
    const { message } = effect;
    if (message.type === "changed") changes.push(...message.changes);
    if (message.type !== "results" && message.type !== "addRemainingTime") continue;
    for (const each of message.results as readonly { requestId: string; result: Result }[]) {
      if (each.requestId === own) result = each.result;
      else waitResults.push([each.requestId, each.result]);
    }
  }
  return { result, waitResults, changes, events: eventsOfLast(state) };
}

/** The effects of the last entry. */
export function eventsOfLast({ table, watching }: LockState): readonly LockEvent[] {
  const { items, head } = watching.events;
  let from = items.length;
  while (from > head && items[from - 1]?.revision === table.index) from -= 1;
  return items.slice(from) as LockEvent[];
}

/** The effects of an entry that changes nothing. */
export const onlyResponse = (result: object | null) => ({ result, waitResults: [], changes: [], events: [] });

const isCommand = (write: Write | Command): write is Command =>
  write.type === "write" ||
  write.type === "expire" ||
  write.type === "alarm" ||
  write.type === "countdown" ||
  write.type === "noop" ||
  write.type === "elapsed";

/** The same, but returns only the response. */
export const responseTo = (state: LockState, write: Write, as?: string): Result | null =>
  applyEntry(state, write, as).result;

/** Applies a request that is granted at once, and returns its token. */
export function grantAtOnce(state: LockState, write: Write, as?: string): number {
  const result = responseTo(state, write, as);
  if (result?.type !== "granted") throw new Error(`not granted: ${JSON.stringify(result)}`);
  return result.token;
}

/** Applies a request that must wait. */
export function enqueue(state: LockState, write: Write, as: string): void {
  const result = responseTo(state, write, as);
  if (result?.type !== "queued") throw new Error(`not queued: ${JSON.stringify(result)}`);
}

export const granted = (lease: number, token: number, ttl = 10_000): Outcome => ({
  type: "granted",
  lease: leaseId(lease),
  token: fencingToken(token),
  ttl: millis(ttl),
});

export const busy = (blocker: Blocker): Outcome => ({ type: "busy", blocker });
export const queued = (position: number, blocker: Blocker): Outcome => ({ type: "queued", position, blocker });

/** The lock is held by a lease of `crowd`, and this many requests wait for it. */
export const heldBy = (lock: string, lease: number, token: number, { queue = 0, metadata = "" } = {}): Blocker => ({
  lock,
  holder: holderOf(ownerOf(lease), { lease, token, ttl: 10_000 }),
  metadata,
  delayed: null,
  delayedBy: null,
  queue,
});

/** The lock has no holder, but a queue or a lock-delay. */
export const blockerWithoutHolder = (
  lock: string,
  { queue = 0, delayed, by }: { queue?: number; delayed?: number; by?: number },
): Blocker => ({
  lock,
  holder: null,
  metadata: "",
  delayed: delayed === undefined ? null : millis(delayed),
  delayedBy: by === undefined ? null : fencingToken(by),
  queue,
});

/** The ids of the requests that wait for a lock, in order. */
export const queuedIds = ({ table }: LockState, lock: string): readonly string[] =>
  queueOf(table, lock).map((waiter) => waiter.requestId);

/** The same, as records. */
export function queueOf({ queues }: LockState["table"], lock: string): readonly WaiterRecord[] {
  const queue = queues.get(lock);
  return queue === undefined ? [] : [...itemsFrom(queue.waiters)];
}

/** The holders of a lock, with owner and token. */
export const holdersOn = ({ table }: LockState, lock: string): readonly string[] =>
  [...holdersOf(table, lock)].map(({ owner, token }) => `${owner} ${token}`);

/** Events in short: kind, lock, owner, token and length of the queue. */
export const eventTexts = (events: readonly LockEvent[]): readonly string[] =>
  events.map(({ kind, lock, owner, token, queue }) => `${kind} ${lock} ${owner} ${token} ${queue}`);

/** An event of lock x, whose revision is the index of the last entry. */
export const eventOf = (kind: EventKind, revision: number, fields: Partial<Record<keyof LockEvent, unknown>> = {}) => ({
  revision,
  ...(kind !== "present" && { at: 0 }),
  kind,
  lock: "x",
  owner: ownerOf(Number(fields.lease ?? 1)),
  lease: 1,
  token: fields.lease ?? 1,
  text: "",
  span: 0,
  queue: 0,
  ...fields,
});

export const list = (fields: Partial<Extract<ViewQuery, { type: "list" }>> = {}): ViewQuery => ({
  type: "list",
  prefix: "",
  owner: "",
  lease: null,
  grantedBefore: null,
  after: "",
  limit: 100,
  ...fields,
});

/** The result of a view. */
export function viewOf(state: LockState, query: ViewQuery): Outcome {
  for (const effect of receive(state, {
    type: "read",
    queries: [{ type: "view", requestId: requestId("view"), view: query }],
  })) {
    if (effect.type !== "send") continue;
    const { message } = effect;
    if (message.type === "results" || message.type === "addRemainingTime") return message.results[0]?.result as Outcome;
  }
  throw new Error("no result");
}

/** Applies this many entries without effect. */
export function passEntries(state: LockState, entries: number): void {
  for (let entry = 0; entry < entries; entry += 1) applyNext(state, noop);
}

/** A replica that was restored from a snapshot of `original` taken now. */
export function restoredFrom(original: LockState, options: Options = {}): LockState {
  const copy = replica(options);
  for (const slice of snapshotOf(original)) receive(copy, { type: "restore", slice });
  return copy;
}

/** The complete state of a replica, including queues and lock-delays, as plain values in a fixed order. */
export function completeStateOf(state: LockState) {
  const { table } = state;
  const { locksOf, ...rest } = stateOf(state);
  return {
    ...rest,
    locksOf: locksOf.map(([lease, held]) => [lease, [...held].sort()]),
    holders: [...table.locks.keys()].sort().map((lock) => [lock, [...holdersOf(table, lock)]]),
    grants: [...table.grants]
      .map(
        ([token, records]) =>
          `${token} ${[records]
            .flat()
            .map(({ lock }) => lock)
            .sort()
            .join(" ")}`,
      )
      .sort(),
    permitsOfSharers: [...table.permitsOfSharers]
      .map(([lock, { total, limits }]) => [lock, total, [...itemsFrom(limits)]])
      .sort(),
    waiters: [...table.waiters.values()].sort((one, other) => one.index - other.index),
    names: [...itemsFrom(table.names)],
    leaseIds: [...itemsFrom(table.leaseIds)],
    queues: [...table.queues.keys()].sort().map((lock) => `${lock}: ${queuedIds(state, lock).join(" ")}`),
    waitersOf: [...table.waitersOf]
      .map(([lease, each]) => `${lease} ${[...itemsFrom(each)].map(({ index }) => index).join(" ")}`)
      .sort(),
    delays: [...table.delays.values()].sort(
      (one, other) => one.token - other.token || (one.lock < other.lock ? -1 : 1),
    ),
    digest: [table.digest.first, table.digest.second],
  };
}
