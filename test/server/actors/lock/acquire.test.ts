import { suite } from "uvu";
import * as assert from "uvu/assert";
import {
  acquire,
  acquireUnder,
  applyWrite,
  expire,
  holderOf,
  implicitLeaseId,
  openLease,
  release,
  replica,
} from "./build.ts";
import { granted } from "./queue-build.ts";
import { testCases } from "./steps.ts";

const test = suite("actors/lock: acquire");

test("the first grant of a new cluster has token 1", () => {
  assert.equal(applyWrite(replica(), acquire("job", "anna")), {
    result: { type: "granted", lease: implicitLeaseId(1), token: 1, ttl: 30_000 },
    changes: [{ type: "opened", lease: implicitLeaseId(1), ttl: 30_000, renewals: 0 }],
  });
});

test("leases that clients open are numbered 1, 2, 3, whatever implicit leases exist", () => {
  const state = replica();
  assert.equal(applyWrite(state, openLease("anna", 5_000)), {
    result: { type: "leaseOpened", lease: 1, ttl: 5_000 },
    changes: [{ type: "opened", lease: 1, ttl: 5_000, renewals: 0 }],
  });
  applyWrite(state, acquire("job", "bert"));
  assert.equal(applyWrite(state, openLease("carl")).result, { type: "leaseOpened", lease: 2, ttl: 10_000 });
});

/** The grant of an implicit lease. */
const grantedAlone = (token: number) => granted(implicitLeaseId(token), token, 30_000);

const heldByAnna = { type: "held", holder: holderOf("anna", { lease: implicitLeaseId(1), token: 1, ttl: 30_000 }) };

testCases(
  test,
  {
    "every grant has a higher token than the one before, of any lock": [
      [openLease("anna"), "leaseOpened"],
      [acquireUnder(1, "a", "anna"), granted(1, 1)],
      [acquire("b", "bert"), grantedAlone(2)],
      [release("a", { lease: 1 }), "released"],
      [acquireUnder(1, "a", "anna"), granted(1, 3)],
    ],
    "an acquire of a held lock is rejected with the holder": [
      [acquire("job", "anna"), "granted"],
      [acquire("job", "bert"), heldByAnna],
    ],
    "an acquire of a held lock is also rejected for the same owner": [
      [acquire("job", "anna"), "granted"],
      [acquire("job", "anna"), heldByAnna],
    ],
    "a rejected acquire uses no token": [
      [acquire("job", "anna"), "granted"],
      [acquire("job", "bert"), "held"],
      ({ table }) => assert.is(table.fencingToken, 1),
    ],
    "a released lock is granted to the next request, with the next token": [
      [acquire("job", "anna"), "granted"],
      [release("job", { token: 1, owner: "anna" }), "released"],
      [acquire("job", "bert"), grantedAlone(2)],
    ],
    "a lease that already holds the lock gets the same token again": [
      [openLease("anna"), "leaseOpened"],
      [acquireUnder(1, "job", "anna"), granted(1, 1)],
      [acquireUnder(1, "job", "anna"), granted(1, 1)],
      ({ table }) => assert.is(table.fencingToken, 1),
    ],
    "a lock that one interface holds is not available to the other": [
      [openLease("anna"), "leaseOpened"],
      [acquireUnder(1, "a", "anna"), "granted"],
      [acquire("b", "bert"), "granted"],
      [acquire("a", "bert"), "held"],
      [acquireUnder(1, "b", "anna"), "held"],
    ],
    "another lease of the same owner does not share the lock": [
      [openLease("anna"), "leaseOpened"],
      [openLease("anna"), "leaseOpened"],
      [acquireUnder(1, "job", "anna"), "granted"],
      [acquireUnder(2, "job", "anna"), "held"],
    ],
    "a lease that was never opened is unknown": [
      [openLease("anna"), "leaseOpened"],
      [acquireUnder(0, "job", "anna"), { type: "leaseUnknown", lease: 0 }],
      [acquireUnder(2, "job", "anna"), { type: "leaseUnknown", lease: 2 }],
      [acquireUnder(implicitLeaseId(1), "job", "anna"), { type: "leaseUnknown", lease: implicitLeaseId(1) }],
    ],
    "a lease that has expired has ended": [
      [openLease("anna"), "leaseOpened"],
      [expire(1), null],
      [acquireUnder(1, "job", "anna"), { type: "leaseEnded", lease: 1 }],
    ],
    "the implicit lease of a released grant has ended": [
      [acquire("job", "anna"), "granted"],
      [release("job", { token: 1, owner: "anna" }), "released"],
      [acquireUnder(implicitLeaseId(1), "job", "anna"), { type: "leaseEnded", lease: implicitLeaseId(1) }],
    ],
    "an acquire under the lease of another owner is rejected with that owner": [
      [openLease("anna"), "leaseOpened"],
      [acquireUnder(1, "job", "bert"), { type: "leaseOfAnother", owner: "anna" }],
      ({ table }) => assert.is(table.locks.size, 0),
    ],
  },
  replica,
);

test.run();
