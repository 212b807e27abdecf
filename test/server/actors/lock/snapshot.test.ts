import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { SnapshotSlice } from "../../../../src/actors/core/messages.ts";
import type { Write } from "../../../../src/actors/formats/operations.ts";
import { lock } from "../../../../src/actors/lock/receive.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { stateDigest } from "../../../../src/actors/lock/table/table.ts";
import {
  acquire,
  acquireUnder,
  applyNext,
  applyWrite,
  expire,
  implicitLeaseId,
  keepForSeconds,
  nextEntry,
  noop,
  noopWrite,
  openLease,
  receive,
  release,
  replica,
  slicesIn,
  snapshotOf,
  stateOf,
  writeCommand,
} from "./build.ts";

const test = suite("actors/lock: snapshots");

/** Two live leases, two held locks, an ended grant, and the outcomes of these requests. */
function filled(sliceRecords = 1000): LockState {
  const state = replica({ sliceRecords });
  applyWrite(state, openLease("anna"), { as: "r1" });
  applyWrite(state, acquireUnder(1, "a", "anna"), { as: "r2" });
  applyWrite(state, acquire("b", "bert"), { as: "r3" });
  applyNext(state, expire(implicitLeaseId(2)));
  applyWrite(state, acquire("b", "carl"), { as: "r5" });
  applyWrite(state, acquire("b", "dora"), { as: "r6" });
  return state;
}

test("a small table is one slice", () => {
  const state = replica();
  applyWrite(state, openLease("anna"), { as: "r1" });
  assert.equal(receive(state, { type: "takeSnapshot" }), [
    {
      type: "send",
      to: "storage",
      message: {
        type: "snapshotTaken",
        slice: {
          position: { index: 1, term: 1 },
          slice: 0,
          last: true,
          counters: {
            fencingToken: 0,
            leaseId: 1,
            forgottenThrough: 0,
            marks: [],
          },
          records: {
            leases: [{ id: 1, owner: "anna", ttl: 10_000, renewals: 0 }],
            locks: [],
            outcomes: [
              { requestId: "r1", index: 1, outcome: { type: "leaseOpened", lease: 1, ttl: 10_000 }, isLasting: true },
            ],
            ended: [],
            waiters: [],
            delays: [],
          },
        },
      },
    },
  ]);
});

test("the snapshot of an empty table has one slice", () => {
  const slices = snapshotOf(replica());
  assert.is(slices.length, 1);
  assert.is(slices[0]?.last, true);
});

test("slices are sent one at a time: the next one when storage has the previous one", () => {
  const state = filled(3);
  const first = receive(state, { type: "takeSnapshot" });
  assert.is(slicesIn(first).length, 1);
  assert.is(first.length, 1);
  const sizes = [first, receive(state, { type: "readyForSlice" })].map((effects) =>
    slicesIn(effects).map(({ slice, last, records: { leases, locks, outcomes, ended } }) => [
      slice,
      last,
      leases.length + locks.length + outcomes.length + ended.length,
    ]),
  );
  assert.equal(sizes, [[[0, false, 3]], [[1, false, 3]]]);
  const rest = receive(state, { type: "readyForSlice" });
  assert.equal(rest, [{ type: "send", to: "storage", message: { type: "snapshotTaken", slice: slicesIn(rest)[0] } }]);
  assert.is(slicesIn(rest)[0]?.last, true);
});

test("a slice is also limited in bytes, and each record is in one slice", () => {
  const state = replica();
  for (let lease = 1; lease <= 50; lease += 1)
    applyWrite(state, { ...openLease("anna"), metadata: "m".repeat(49_500) } as Write);
  const sizes = snapshotOf(state).map(({ records: { leases, outcomes } }) => [leases.length, outcomes.length]);
  assert.equal(sizes, [
    [11, 0],
    [11, 0],
    [11, 0],
    [11, 0],
    [6, 50],
  ]);
});

test("a snapshot contains the table at the time of the request, whatever is applied afterwards", () => {
  const then = filled(2);
  const state = filled(2);
  const slices = slicesIn(receive(state, { type: "takeSnapshot" }));
  while (slices.at(-1)?.last === false) {
    applyWrite(state, acquire(`new-${slices.length}`, "eve"));
    applyWrite(state, openLease("anna"), { as: "r1" });
    if (slices.length === 2) applyWrite(state, release("a", { lease: 1 }));
    slices.push(...slicesIn(receive(state, { type: "readyForSlice" })));
  }
  const restored = replica();
  for (const slice of slices) receive(restored, { type: "restore", slice });
  assert.equal(stateOf(restored), stateOf(then));
  assert.is(stateDigest(restored.table), stateDigest(then.table));
});

test("a slice reads a limited number of locks, also if most of them were acquired after the request", () => {
  const state = filled(2);
  const slices = slicesIn(receive(state, { type: "takeSnapshot" }));
  for (let at = 0; at < 100; at += 1) applyWrite(state, acquire(`z${at}`, "eve"));
  while (slices.at(-1)?.last === false) slices.push(...slicesIn(receive(state, { type: "readyForSlice" })));
  assert.ok(slices.length > 50, `${slices.length} slices`);
});

test("a second snapshot request is ignored while a snapshot is in progress", () => {
  const state = filled(2);
  receive(state, { type: "takeSnapshot" });
  assert.equal(receive(state, { type: "takeSnapshot" }), []);
  assert.is(slicesIn(receive(state, { type: "readyForSlice" }))[0]?.slice, 1);
});

test("a restored table is reported to the lease actor, the gateway and raft", () => {
  const [slice] = snapshotOf(filled());
  assert.ok(slice);
  assert.equal(receive(replica(), { type: "restore", slice }), [
    {
      type: "send",
      to: "lease",
      message: {
        type: "changed",
        changes: [
          { type: "cleared" },
          { type: "opened", lease: 1, ttl: 10_000, renewals: 0 },
          { type: "opened", lease: implicitLeaseId(3), ttl: 30_000, renewals: 0 },
        ],
      },
    },
    { type: "send", to: "gateway", message: { type: "results", applied: 6, results: [] } },
    { type: "send", to: "raft", message: { type: "restored", index: 6 } },
  ]);
});

test("a snapshot preserves the whole table, whatever the size of its slices", () => {
  const original = filled(1);
  applyWrite(original, acquireUnder(1, "z", "anna"));
  applyWrite(original, acquireUnder(1, "y", "anna"));
  const restored = replica();
  for (const slice of snapshotOf(original)) receive(restored, { type: "restore", slice });
  assert.equal(stateOf(restored), stateOf(original));
  assert.is(lock.inspect(restored).digest, lock.inspect(original).digest);
});

test("a restored table drops outcomes at the same entries as the original", () => {
  const options = { ...keepForSeconds(5), sliceRecords: 1 };
  const [original, restored] = [replica(options), replica(options)];
  for (const name of ["a", "b"]) applyWrite(original, acquire(name, "anna"));
  for (const [name, token] of [
    ["a", 1],
    ["b", 2],
  ] as const)
    applyWrite(original, release(name, { token }));
  for (const slice of snapshotOf(original)) receive(restored, { type: "restore", slice });
  for (let entry = 0; entry < 8; entry += 1) {
    for (const state of [original, restored]) applyWrite(state, noopWrite);
    assert.equal(stateOf(restored), stateOf(original));
  }
});

test("the digest differs if any field of any record differs", () => {
  const [slice] = snapshotOf(filled());
  assert.ok(slice);
  const digests = new Set<unknown>();
  const digestOf = (changed: SnapshotSlice) => {
    const state = replica();
    receive(state, { type: "restore", slice: changed });
    digests.add(lock.inspect(state).digest);
  };
  digestOf(slice);
  let variants = 1;
  const vary = (value: unknown): unknown => {
    if (typeof value === "boolean") return !value;
    return typeof value === "number" ? value + 1 : `${value}x`;
  };
  const { records } = slice;
  for (const kind of ["locks", "outcomes", "ended", "leases"] as const) {
    const ofKind = records[kind] as readonly object[];
    const first = ofKind[0] as Record<string, unknown>;
    for (const field of Object.keys(first)) {
      // A lock without its lease is not a valid table, so its lease is changed together with it below.
      if (typeof first[field] === "object" || (kind === "leases" && field === "id")) continue;
      if (kind === "locks" && field === "lease") continue;
      const changed = { ...records, [kind]: [{ ...first, [field]: vary(first[field]) }, ...ofKind.slice(1)] };
      digestOf({ ...slice, records: changed });
      variants += 1;
    }
  }
  for (const [place, { outcome }] of records.outcomes.entries()) {
    for (const field of Object.keys(outcome)) {
      const value = (outcome as unknown as Record<string, unknown>)[field];
      if (typeof value === "object" || field === "type") continue;
      const outcomes = records.outcomes.map((remembered, at) =>
        at === place ? { ...remembered, outcome: { ...outcome, [field]: vary(value) } } : remembered,
      );
      digestOf({ ...slice, records: { ...records, outcomes } } as SnapshotSlice);
      variants += 1;
    }
  }
  digestOf({ ...slice, counters: { ...slice.counters, fencingToken: 99 as never } });
  digestOf({ ...slice, counters: { ...slice.counters, leaseId: 99 as never } });
  digestOf({ ...slice, counters: { ...slice.counters, forgottenThrough: 99 as never } });
  digestOf({ ...slice, counters: { ...slice.counters, marks: [{ index: 1, time: 0 }] as never } });
  assert.is(digests.size, variants + 4);
});

test("entries that a restored snapshot already contains are skipped", () => {
  const original = replica();
  const entries = ["x", "y", "z"].map((name) => {
    const entry = nextEntry(original, writeCommand(original, acquire(name, "anna")));
    receive(original, { type: "apply", entries: [entry], audience: "none" });
    return entry;
  });
  const behind = replica();
  for (const slice of snapshotOf(original)) receive(behind, { type: "restore", slice });
  assert.equal(receive(behind, { type: "apply", entries, audience: "none" }), []);
  assert.equal(stateOf(behind), stateOf(original));
  assert.throws(
    () => receive(original, { type: "apply", entries, audience: "none" }),
    /applied once, in order/,
    "where nothing was restored, nothing comes twice",
  );
});

test("a new snapshot replaces one that was only partly restored", () => {
  const slices = snapshotOf(filled(3));
  const state = replica();
  receive(state, { type: "restore", slice: slices[0] as SnapshotSlice });
  for (const slice of slices) receive(state, { type: "restore", slice });
  assert.equal(stateOf(state), stateOf(filled()));
});

test("the restored table is reported only after the last slice", () => {
  const state = filled(3);
  const slices = snapshotOf(state);
  const check = { type: "read", queries: [{ type: "check", requestId: "r" as never, lock: "a" }] } as const;
  for (const slice of slices) {
    assert.is(receive(state, { type: "restore", slice }).length > 0, slice.last);
    assert.is(receive(state, check).length, slice.last ? 1 : 0);
  }
});

test("a slice out of order, of another snapshot, or older than the applied entries breaks an invariant", () => {
  const slices = snapshotOf(filled(3));
  const second = slices[1] as SnapshotSlice;
  assert.throws(() => receive(replica(), { type: "restore", slice: second }), /arrive in order/);
  const state = replica();
  receive(state, { type: "restore", slice: slices[0] as SnapshotSlice });
  const stray = { ...second, position: { ...second.position, index: 7 as never } };
  assert.throws(() => receive(state, { type: "restore", slice: stray }), /belong to the same snapshot/);
  const ahead = filled();
  applyWrite(ahead, noopWrite);
  const [old] = snapshotOf(filled());
  assert.throws(
    () => receive(ahead, { type: "restore", slice: old as SnapshotSlice }),
    /is not older than the applied entries/,
  );
});

test("the first slice of a newer snapshot replaces the current table, and older entries are skipped", () => {
  const state = replica();
  applyWrite(state, openLease("anna"));
  const late = nextEntry(state, noop);
  const [first, ...rest] = snapshotOf(filled(4));
  receive(state, { type: "restore", slice: first as SnapshotSlice });
  assert.is(state.table.leases.size, 0, "the old table is dropped first, because there is memory for only one");
  receive(state, { type: "apply", entries: [late], audience: "none" });
  for (const slice of rest) receive(state, { type: "restore", slice });
  assert.equal(stateOf(state), stateOf(filled(4)));
});

test("restored leases are reported in messages of bounded size", () => {
  const original = replica({ sliceRecords: 100_000 });
  for (let count = 0; count < 5_000; count += 1) applyWrite(original, openLease("anna"));
  const copy = replica();
  const effects = snapshotOf(original).flatMap((slice) => receive(copy, { type: "restore", slice }));
  assert.equal(
    effects.map((effect) =>
      effect.type === "send" && effect.message.type === "changed" ? effect.message.changes.length : 0,
    ),
    [4_096, 905, 0, 0],
  );
});

test.run();
