import { suite } from "uvu";
import * as assert from "uvu/assert";
import { leaseId, millis } from "../../../../src/actors/core/scalars.ts";
import {
  acquire,
  acquireUnder,
  applyWrite,
  expire,
  holderOf,
  implicitLeaseId,
  keepForSeconds,
  openLease,
  passSeconds,
  release,
  replica,
  stateOf,
} from "./build.ts";
import { acquireAll, endLease, granted, replicaWithLeases } from "./queue-build.ts";
import { as, testCases } from "./steps.ts";

const test = suite("actors/lock: retries");

const grantedAlone = granted(implicitLeaseId(1), 1, 30_000);

const heldByBert = { type: "held", holder: holderOf("bert", { lease: implicitLeaseId(1), token: 1, ttl: 30_000 }) };

/** Anna's acquire of a lock without a lease of her own. */
const annas = as("r", acquire("job", "anna"));
const annasUnder = as("r", acquireUnder(1, "job", "anna"));
const setTtl = (ttl: number) => ({ type: "setLeaseTtl", lease: leaseId(1), ttl: millis(ttl) }) as const;

testCases(
  test,
  {
    "a retry of a change of the ttl does not undo a later change": [
      [openLease("anna"), "leaseOpened"],
      [as("first", setTtl(2_000)), { type: "leaseTtlSet", lease: 1, ttl: 2_000 }],
      [setTtl(9_000), "leaseTtlSet"],
      [as("first", setTtl(2_000)), { type: "leaseTtlSet", lease: 1, ttl: 9_000 }],
      [annasUnder, granted(1, 1, 9_000)],
      [endLease(1), "leaseClosed"],
      [setTtl(9_000), "leaseEnded"],
      [as("first", setTtl(2_000)), "leaseEnded"],
    ],
    "a retry promises only the ttl that the lease has now": [
      [as("open", openLease("anna")), "leaseOpened"],
      [annasUnder, "granted"],
      [as("held already", acquireUnder(1, "job", "anna")), "granted"],
      [setTtl(2_000), "leaseTtlSet"],
      [as("open", openLease("anna")), { type: "leaseOpened", lease: 1, ttl: 2_000 }],
      [annasUnder, granted(1, 1, 2_000)],
      [as("held already", acquireUnder(1, "job", "anna")), granted(1, 1, 2_000)],
    ],
    "a retry of an acquire gets its grant instead of `held`": [
      [annas, grantedAlone],
      [annas, grantedAlone],
      ({ table }) => assert.is(table.fencingToken, 1),
    ],
    "a retry of an acquire whose grant was released gets `grantEnded`, and no new grant": [
      [annas, "granted"],
      [release("job", { token: 1, owner: "anna" }), "released"],
      [annas, { type: "grantEnded", token: 1, how: "released" }],
      ({ table }) => assert.is(table.locks.size, 0),
    ],
    "a retry of an acquire whose grant has expired gets `grantEnded`, even if the lock is held again": [
      [annas, "granted"],
      [expire(implicitLeaseId(1)), null],
      [annas, { type: "grantEnded", token: 1, how: "expired" }],
      [acquire("job", "bert"), "granted"],
      [annas, { type: "grantEnded", token: 1, how: "expired" }],
    ],
    "a retry of a request that got an older grant of its lease learns when that grant has ended": [
      [openLease("anna"), "leaseOpened"],
      [acquireUnder(1, "job", "anna"), "granted"],
      [annasUnder, "granted"],
      [release("job", { lease: 1 }), "released"],
      [acquireUnder(1, "job", "anna"), "granted"],
      [annasUnder, { type: "grantEnded", token: 1, how: "released" }],
    ],
    "a retry of a rejected acquire gets the same response, even if the lock is free now": [
      [acquire("job", "bert"), "granted"],
      [annas, heldByBert],
      [release("job", { token: 1, owner: "bert" }), "released"],
      [annas, heldByBert],
    ],
    "a retry of openLease whose lease has ended gets `leaseEnded`": [
      [as("r", openLease("anna")), "leaseOpened"],
      [expire(1), null],
      [as("r", openLease("anna")), { type: "leaseEnded", lease: 1 }],
    ],
    "a retry of a release gets the same response, and releases no other grant": [
      [openLease("anna"), "leaseOpened"],
      [acquireUnder(1, "job", "anna"), "granted"],
      [as("r", release("job", { lease: 1 })), { type: "released", token: 1 }],
      [acquireUnder(1, "job", "anna"), "granted"],
      [as("r", release("job", { lease: 1 })), { type: "released", token: 1 }],
      ({ table }) => assert.is(table.locks.get("job")?.token, 2),
    ],
  },
  replica,
);

test("a retry of a stateless acquire renews its lease through the log", () => {
  const state = replica();
  applyWrite(state, acquire("job", "anna"), { as: "r" });
  assert.equal(applyWrite(state, acquire("job", "anna"), { as: "r" }).changes, [
    { type: "renewed", lease: implicitLeaseId(1), renewals: 1 },
  ]);
  assert.equal(applyWrite(state, acquire("job", "anna"), { as: "r" }).changes, [
    { type: "renewed", lease: implicitLeaseId(1), renewals: 2 },
  ]);
});

test("a retry of an acquire does not renew a lease that the client opened", () => {
  const state = replica();
  applyWrite(state, openLease("anna"));
  const first = applyWrite(state, acquireUnder(1, "job", "anna"), { as: "r" });
  assert.equal(applyWrite(state, acquireUnder(1, "job", "anna"), { as: "r" }), first);
});

test("a grant identifies its request as long as it exists, even after the outcome was dropped", () => {
  const state = replica(keepForSeconds(2));
  applyWrite(state, acquire("job", "anna"), { as: "r", committedAtArrival: 0 });
  passSeconds(state, 10);
  assert.equal(applyWrite(state, acquire("job", "anna"), { as: "r", committedAtArrival: 0 }), {
    result: grantedAlone,
    changes: [{ type: "renewed", lease: implicitLeaseId(1), renewals: 1 }],
  });
});

test("one request never gets two grants, even if its retry asks for something else", () => {
  const state = replicaWithLeases(1, keepForSeconds(2));
  applyWrite(state, acquireAll(1, "a"), { as: "r" });
  passSeconds(state, 10);
  assert.equal(applyWrite(state, acquireAll(1, "b"), { as: "r" }).result, granted(1, 1));
  assert.is(state.table.locks.size, 1);
});

test("the end of a grant is stored for the full time after the end, not after the grant", () => {
  const state = replica(keepForSeconds(2));
  applyWrite(state, acquire("job", "anna"), { as: "r" });
  passSeconds(state, 10);
  applyWrite(state, release("job", { token: 1, owner: "anna" }));
  passSeconds(state, 2);
  assert.is(applyWrite(state, acquire("job", "anna"), { as: "r" }).result?.type, "grantEnded");
});

test("a retry of openLease gets the same lease, renewed through the log", () => {
  const state = replica();
  applyWrite(state, openLease("anna"), { as: "r" });
  assert.equal(applyWrite(state, openLease("anna"), { as: "r" }), {
    result: { type: "leaseOpened", lease: 1, ttl: 10_000 },
    changes: [{ type: "renewed", lease: 1, renewals: 1 }],
  });
  assert.is(state.table.leases.size, 1);
});

test("a request is not executed if its committedAtArrival is below the index of dropped outcomes", () => {
  const state = replica(keepForSeconds(3));
  applyWrite(state, openLease("anna"), { as: "r" });
  passSeconds(state, 4);
  assert.is(state.table.retries.forgottenThrough, 1);
  assert.equal(applyWrite(state, acquire("job", "anna"), { committedAtArrival: 0 }), {
    result: { type: "forgotten" },
    changes: [],
  });
  assert.is(state.table.locks.size, 0);
  assert.equal(applyWrite(state, acquire("job", "anna"), { committedAtArrival: 1 }).result, grantedAlone);
});

test("a retry either finds its outcome or is too old to be executed", () => {
  const state = replica(keepForSeconds(3));
  applyWrite(state, openLease("anna"), { as: "r", committedAtArrival: 0 });
  // It is not known how much of the first of these seconds passed before the request.
  passSeconds(state, 3);
  assert.equal(applyWrite(state, openLease("anna"), { as: "r", committedAtArrival: 0 }).result, {
    type: "leaseOpened",
    lease: 1,
    ttl: 10_000,
  });
  passSeconds(state, 1);
  assert.equal(applyWrite(state, openLease("anna"), { as: "r", committedAtArrival: 0 }).result, { type: "forgotten" });
});

test("a retry that has found the grant of its lease is not granted after its end, even if that is forgotten", () => {
  for (const [bytesMax, expected] of [
    [1e6, "grantEnded"],
    [1, "forgotten"],
  ] as const) {
    const state = replicaWithLeases(1, { retention: { bytesMax } });
    const ask = (id: string) => applyWrite(state, acquireUnder(1, "job", "anna"), { as: id }).result?.type;
    assert.equal(["first", "second", "second"].map(ask), ["granted", "granted", "granted"]);
    applyWrite(state, release("job", { token: 1 }));
    passSeconds(state, 1);
    assert.equal([ask("second"), state.table.locks.size], [expected, 0]);
  }
});

test("after all outcomes have expired the digest covers only the remaining records", () => {
  const state = replica(keepForSeconds(1));
  const digest = state.table.digestOfRetries.first;
  applyWrite(state, acquire("job", "anna"));
  applyWrite(state, release("job", { token: 1, owner: "anna" }));
  assert.is.not(state.table.digestOfRetries.first, digest);
  passSeconds(state, 3);
  const { outcomes, ended, bytes } = stateOf(state);
  assert.equal({ outcomes, ended, bytes }, { outcomes: [], ended: [], bytes: [0, 0] });
  assert.is(state.table.digestOfRetries.first, digest);
});

test.run();
