// Backups: which entries they contain, and how a new cluster starts from one.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Effect } from "../../../../src/actors/core/actor.ts";
import type { SnapshotSlice } from "../../../../src/actors/core/messages.ts";
import { leaseId, requestId, type WallTime, wallTime } from "../../../../src/actors/core/scalars.ts";
import { forNewCluster } from "../../../../src/actors/lock/snapshot/backup.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { allOutcomes } from "../../../../src/actors/lock/table/deduplication.ts";
import { counterAt, firstTokenMax } from "../../../../src/actors/rules/counters.ts";
import {
  acquire,
  applyNext,
  applyWrite,
  expire,
  implicitLeaseId,
  noopWrite,
  openLease,
  receive,
  release,
  replica,
  second,
  snapshotOf,
  stateOf,
  writeCommand,
} from "./build.ts";
import { acquireAll, enqueue, grantAtOnce, queuedIds, replicaWithLeases, responseTo } from "./queue-build.ts";
import { all, startWatch } from "./watch-build.ts";

const test = suite("actors/lock: backups");

const backUp = (state: LockState, call = 1, after = "marker") =>
  backupsIn(receive(state, { type: "backUp", call, after: requestId(after) }));
const more = (state: LockState, call = 1) => backupsIn(receive(state, { type: "continueWatch", call }));
const mark = (state: LockState) => backupsIn(applyNext(state, writeCommand(state, noopWrite, { as: "marker" })));

/** The slices that were sent to the clients of backups, by call. */
const backupsIn = (effects: readonly Effect<"lock">[]): [call: number, slice: SnapshotSlice | null][] =>
  effects.flatMap((effect) =>
    effect.type === "send" && effect.message.type === "backedUp"
      ? [[effect.message.call, structuredClone(effect.message.slice)]]
      : [],
  );

function filled(sliceRecords: number): LockState {
  const state = replica({ sliceRecords });
  for (const name of ["a", "b", "c"]) applyWrite(state, acquire(name, "anna"));
  return state;
}

test("a backup is the table after the entry of its request, whatever is applied while its client reads", () => {
  const state = filled(2);
  assert.equal(backUp(state), []);
  applyWrite(state, acquire("before", "bert"));
  const slices = mark(state);
  const expected = snapshotOf(state);
  assert.ok(expected.length > 2);
  while (slices.at(-1)?.[1]?.last === false) {
    applyWrite(state, acquire(`later-${slices.length}`, "bert"));
    const next = more(state);
    assert.is(next.length, 1);
    slices.push(...next);
  }
  assert.ok(slices.every(([call]) => call === 1));
  const [restored, then] = [replica(), replica()];
  for (const [, slice] of slices) receive(restored, { type: "restore", slice: slice as SnapshotSlice });
  for (const slice of expected) receive(then, { type: "restore", slice });
  assert.equal(stateOf(restored), stateOf(then));
});

test("a backup begins at once if its request is applied already", () => {
  const state = filled(1000);
  mark(state);
  assert.is(backUp(state).length, 1);
});

test("only one backup at a time, until its client has left", () => {
  const state = filled(1);
  mark(state);
  assert.is(backUp(state, 1).length, 1);
  assert.equal(backUp(state, 2), [[2, null]]);
  assert.is(more(state, 1).length, 1);
  receive(state, { type: "unwatch", call: 1 });
  assert.equal(more(state, 1), []);
  assert.is(backUp(state, 2).length, 1);
});

test("a backup ends when a snapshot replaces the table", () => {
  const state = filled(1);
  mark(state);
  backUp(state);
  const slices = snapshotOf(state);
  const ends = slices.flatMap((slice) => backupsIn(receive(state, { type: "restore", slice })));
  assert.equal(ends, [[1, null]]);
  assert.equal(more(state), []);
});

// New clusters.

const savedAt = wallTime(1_800_000_000_000);
const later = wallTime(savedAt + 60_000);

/** The lock table with which a new cluster starts. */
function newCluster(old: LockState, firstToken = 0, backedUpAt = savedAt): LockState {
  const state = replica();
  for (const slice of snapshotOf(old)) {
    receive(state, { type: "restore", slice: forNewCluster(slice, { savedAt: backedUpAt, firstToken }) });
  }
  return state;
}

/** The first entry of a leader that has started at this time. */
const lead = (state: LockState, startedAt: WallTime) =>
  applyNext(state, { type: "noop", counter: counterAt(startedAt) });

test("a new cluster keeps leases and locks, and continues far above every token, lease and revision", () => {
  const old = replica();
  applyWrite(old, openLease("anna"));
  const { result } = applyWrite(old, acquire("a", "bert"));
  const state = newCluster(old);
  assert.equal(stateOf(state).locks, stateOf(old).locks);
  assert.equal(stateOf(state).leases, stateOf(old).leases);
  const next = counterAt(savedAt) + 1;
  assert.ok(next > 2 ** 40);
  assert.equal(applyWrite(state, acquire("b", "carl")).result, {
    ...(result as object),
    token: next,
    lease: implicitLeaseId(next),
  });
  assert.equal(applyWrite(state, openLease("dora")).result, { type: "leaseOpened", lease: next, ttl: 10_000 });
  assert.ok(state.table.index > old.table.index + 2 ** 40);
});

test("clusters that start one after another count from different numbers, also within a second", () => {
  const next = counterAt(wallTime(savedAt + 1));
  assert.ok(next > counterAt(savedAt) && next < counterAt(savedAt) + 100);
});

test("no token and no lease id occurs twice, in whatever order backups are restored", () => {
  const first = replica();
  applyWrite(first, acquire("a", "anna"));
  const tokens: number[] = [];
  const leases: number[] = [];
  const run = (backup: LockState, startedAt: number, backedUpAt: number): LockState => {
    const state = newCluster(backup, 0, wallTime(backedUpAt));
    lead(state, wallTime(startedAt));
    for (let count = 0; count < 3; count += 1) {
      tokens.push((applyWrite(state, acquire(`at ${startedAt} ${count}`, "bert")).result as { token: number }).token);
      leases.push((applyWrite(state, openLease("bert")).result as { lease: number }).lease);
    }
    return state;
  };
  const second = run(first, later, savedAt);
  run(second, later + 60_000, later + 30_000);
  run(first, later + 90_000, savedAt);
  run(second, later + 91_000, later + 30_000);
  for (const numbers of [tokens, leases]) assert.equal([...new Set(numbers)].sort(), numbers);
  assert.is(tokens.length, 12);
});

test("a leader that started earlier than another lowers no counter", () => {
  const state = newCluster(replica());
  lead(state, later);
  lead(state, savedAt);
  assert.equal([state.table.fencingToken, state.table.leaseId], [counterAt(later), counterAt(later)]);
});

test("a grant or lease that the old cluster may have issued after the backup has ended", () => {
  const state = newCluster(filled(1000));
  const late = responseTo(state, release("x", { lease: implicitLeaseId(1000) }));
  assert.equal(late, { type: "leaseEnded", lease: implicitLeaseId(1000) });
  assert.equal(responseTo(state, { type: "endLease", lease: leaseId(7) }), { type: "leaseEnded", lease: 7 });
});

test("a watch that resumes after a revision of the old cluster gets an error, because events are missing", () => {
  const old = filled(1000);
  const state = newCluster(old);
  for (const revision of [1, old.table.index, old.table.index + 1_000_000]) {
    assert.ok(startWatch(state, all, revision).isTooOld, `${revision}`);
  }
  assert.not(startWatch(state, all, state.table.index).isTooOld);
});

test("waiting requests are left out, and their clients can repeat them", () => {
  const old = replicaWithLeases();
  grantAtOnce(old, acquireAll(1, "x"));
  enqueue(old, acquireAll(2, "x"), "waits");
  enqueue(old, acquireAll(3, "x"), "gone");
  const state = newCluster(old);
  assert.equal(queuedIds(state, "x"), []);
  enqueue(state, acquireAll(2, "x"), "waits");
  assert.equal(queuedIds(state, "x"), ["waits"]);
});

test("a retry of a request from before the backup gets its own grant, and outcomes are dropped in time", () => {
  const old = replica();
  const { result } = applyWrite(old, acquire("a", "anna"), { as: "mine" });
  applyNext(old, second);
  const state = newCluster(old);
  assert.equal(applyWrite(state, acquire("a", "anna"), { as: "mine" }).result, result);
  for (let passed = 0; passed < 700; passed += 1) applyNext(state, second);
  assert.is(allOutcomes(state.table.retries).length, 0);
  applyNext(state, expire(implicitLeaseId(1), { renewals: 1 }));
  assert.is(state.table.locks.size, 0);
});

test("the backup of a new cluster can be restored again", () => {
  const state = newCluster(newCluster(filled(1000)), 0, later);
  assert.is(state.table.fencingToken, counterAt(later));
  const rebuilt = replica();
  for (const slice of snapshotOf(state)) receive(rebuilt, { type: "restore", slice });
  for (const each of [state, rebuilt]) applyWrite(each, acquire("d", "anna"));
  assert.equal(stateOf(rebuilt), stateOf(state));
});

test("counters are also raised if they are ahead of the time, or if the clock is wrong", () => {
  assert.is(newCluster(filled(1000), 0, wallTime(0)).table.fencingToken, 2 ** 40 + 3);
  const state = newCluster(replica());
  lead(state, wallTime(savedAt + 1e9));
  const { fencingToken } = newCluster(state).table;
  assert.is(fencingToken, state.table.fencingToken + 2 ** 40);
});

test("the first token can be higher, and no time leads beyond the limit", () => {
  const first = counterAt(savedAt) + 1_000;
  assert.is(newCluster(replica(), first).table.fencingToken, first - 1);
  assert.is(newCluster(replica(), 5).table.fencingToken, counterAt(savedAt));
  assert.equal(
    [0, 1e20].map((time) => counterAt(wallTime(time))),
    [0, firstTokenMax],
  );
  const state = newCluster(replica(), firstTokenMax);
  assert.equal(applyWrite(state, acquire("a", "anna")).result, {
    ...{ type: "granted", token: firstTokenMax, lease: implicitLeaseId(firstTokenMax), ttl: 30_000 },
  });
  assert.ok(Number.isSafeInteger(newCluster(state).table.index));
});

test.run();
