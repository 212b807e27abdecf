// Builders for tests of the lock actor: a replica, commands, and their effects.

import { itemsFrom } from "../../../../src/actors/collections/sorted-list.ts";
import type { Effect } from "../../../../src/actors/core/actor.ts";
import { type Config, type Retention, retention } from "../../../../src/actors/core/config.ts";
import type { Command, Entry, LeaseChange, SnapshotSlice } from "../../../../src/actors/core/messages.ts";
import {
  fencingToken,
  instant,
  leaseId,
  logIndex,
  millis,
  requestId,
  term,
  wallTime,
} from "../../../../src/actors/core/scalars.ts";
import { formatLevel } from "../../../../src/actors/formats/members.ts";
import type { Result, Write } from "../../../../src/actors/formats/operations.ts";
import { lock } from "../../../../src/actors/lock/receive.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { allOutcomes } from "../../../../src/actors/lock/table/deduplication.ts";
import { configOf } from "../config.ts";

export interface Options {
  readonly retention?: Partial<Retention>;
  readonly digestEntries?: number;
  readonly sliceRecords?: number;
  readonly lockTableBytesMax?: number;
  readonly history?: NonNullable<Config["node"]["history"]>;
}

export const config = ({ retention: kept, digestEntries, ...node }: Options = {}): Config =>
  configOf({
    cluster: { retention: { ...retention, ...kept }, ...(digestEntries !== undefined && { digestEntries }) },
    node,
  });

export const replica = (options: Options = {}): LockState => lock.start(config(options));

export type LockMessage = Parameters<typeof lock.receive>[1];

/** Sends a message to a replica, and runs all its slices. */
export function receive(state: LockState, message: LockMessage, now = instant(0)): Effect<"lock">[] {
  const all: Effect<"lock">[] = [];
  let effects = lock.receive(state, message, now);
  for (;;) {
    for (const effect of effects) if (!isContinuation(effect)) all.push(effect);
    if (!effects.some(isContinuation)) return all;
    effects = lock.receive(state, { type: "timeout", timer: "apply" }, now);
  }
}

const isContinuation = (effect: Effect<"lock">): boolean => effect.type === "setTimer" && effect.timer === "apply";

/** The entry after the last one applied. */
export const nextEntry = (state: LockState, command: Command, inTerm = 1): Entry => ({
  index: logIndex(state.table.index + 1),
  term: term(inTerm),
  command,
});

/** The next entry, which raises the level of the cluster to that of this version. */
export const upgradeEntry = (state: LockState): Entry => ({
  ...nextEntry(state, { type: "elapsed", span: millis(0) }),
  membership: { uid: "uid", level: formatLevel, members: [], awaited: [] },
});

/** Applies the next entry as if this node had proposed it. */
export const applyNext = (state: LockState, command: Command, inTerm = 1): Effect<"lock">[] =>
  receive(state, { type: "apply", entries: [nextEntry(state, command, inTerm)], audience: "proposer" });

export interface WriteEffects {
  /** The response to the proposer, directly or through the lease actor. */
  readonly result: Result | null;
  /** The changes of leases that the lease actor receives. */
  readonly changes: readonly LeaseChange[];
}

export function effectsOf(effects: readonly Effect<"lock">[]): WriteEffects {
  let result: Result | null = null;
  const changes: LeaseChange[] = [];
  for (const effect of effects) {
    if (effect.type !== "send") continue;
    const { message } = effect;
    if (message.type === "changed") changes.push(...message.changes);
    if (message.type === "results" || message.type === "addRemainingTime")
      result = message.results[0]?.result ?? result;
  }
  return { result, changes };
}

export interface WriteOptions {
  /** Derived from the index by default. */
  readonly as?: string;
  /** The index that was applied when the request arrived. By default the last one. */
  readonly committedAtArrival?: number;
}

export const writeCommand = (
  state: LockState,
  write: Write,
  { as, committedAtArrival }: WriteOptions = {},
): Command => ({
  type: "write",
  requestId: requestId(as ?? `request-${state.table.index + 1}`),
  committedAtArrival: logIndex(committedAtArrival ?? state.table.index),
  attempt: 1,
  write,
});

/** Applies a write and returns its effects. */
export const applyWrite = (state: LockState, write: Write, options: WriteOptions = {}): WriteEffects =>
  effectsOf(applyNext(state, writeCommand(state, write, options)));

export const openLease = (owner: string, ttl = 10_000): Write => ({ type: "openLease", owner, ttl: millis(ttl) });

/** A stateless acquire, which opens an implicit lease. */
export const acquire = (name: string, owner: string, ttl = 30_000): Write => ({
  type: "acquire",
  lock: name,
  owner,
  under: { ttl: millis(ttl) },
  requestedAt: wallTime(1_700_000_000_000),
});

export const acquireUnder = (lease: number, name: string, owner: string): Write => ({
  type: "acquire",
  lock: name,
  owner,
  under: { lease: leaseId(lease) },
  requestedAt: wallTime(1_700_000_000_000),
});

export const release = (name: string, grant: { lease?: number; token?: number; owner?: string }): Write => ({
  type: "release",
  lock: name,
  grant: {
    ...(grant.lease === undefined ? {} : { lease: leaseId(grant.lease) }),
    ...(grant.token === undefined ? {} : { token: fencingToken(grant.token) }),
    ...(grant.owner === undefined ? {} : { owner: grant.owner }),
  },
});

export const expire = (lease: number, { renewals = 0, inTerm = 1 } = {}): Command => ({
  type: "expire",
  lease: leaseId(lease),
  renewals,
  term: term(inTerm),
});

export const noop: Command = { type: "noop" };

/** A second has passed. */
export const second: Command = { type: "elapsed", span: millis(1000) };

export function passSeconds(state: LockState, seconds: number): void {
  for (let passed = 0; passed < seconds; passed += 1) applyNext(state, second);
}

/** All outcomes are kept for this many seconds. */
export const keepForSeconds = (seconds: number) => ({
  retention: { lastingMs: millis(seconds * 1000), briefMs: millis(seconds * 1000) },
});

/** A write without effect, to add entries to the log. */
export const noopWrite: Write = release("nobody's", { token: 999_999 });

/** The id of the implicit lease of a grant, computed independently. */
export const implicitLeaseId = (token: number): number => 2 ** 52 + token;

export const holderOf = (owner: string, { lease, token, ttl }: { lease: number; token: number; ttl: number }) => ({
  owner,
  lease: leaseId(lease),
  token: fencingToken(token),
  ttl: millis(ttl),
  grantedAt: wallTime(1_700_000_000_000),
  remaining: millis(0),
});

/** The slices of a snapshot that a replica has sent to storage. */
export const slicesIn = (effects: readonly Effect<"lock">[]): SnapshotSlice[] =>
  effects.flatMap((effect) =>
    effect.type === "send" && effect.message.type === "snapshotTaken" ? [structuredClone(effect.message.slice)] : [],
  );

/** Takes a complete snapshot. */
export function snapshotOf(state: LockState): SnapshotSlice[] {
  const slices = slicesIn(receive(state, { type: "takeSnapshot" }));
  while (slices.at(-1)?.last === false) slices.push(...slicesIn(receive(state, { type: "readyForSlice" })));
  return slices;
}

/** The complete state of a replica, as plain arrays in a fixed order. */
export function stateOf({ table }: LockState) {
  const by = <Item>(items: Iterable<Item>, key: (item: Item) => number | string) =>
    [...items].sort((a, b) => (key(a) < key(b) ? -1 : 1));
  return {
    leases: by(table.leases.values(), ({ id }) => id),
    locks: by(table.locks.values(), ({ lock }) => lock),
    locksOf: by(table.locksOf, ([id]) => id).map(
      ([id, records]) => [id, [...itemsFrom(records)].map(({ lock }) => lock)] as const,
    ),
    outcomes: by(allOutcomes(table.retries), (outcome) => outcome.requestId),
    ended: by(table.retries.ended.values(), ({ token }) => token),
    counters: [table.fencingToken, table.leaseId, table.index, table.term, table.retries.forgottenThrough],
    bytes: [table.digest.bytes, table.digestOfRetries.bytes],
    time: table.time,
  };
}
