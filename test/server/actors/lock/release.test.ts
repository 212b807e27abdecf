import { suite } from "uvu";
import * as assert from "uvu/assert";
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
} from "./build.ts";
import { play, type Step, testCases } from "./steps.ts";

const test = suite("actors/lock: release");

test("a release by token and owner frees the lock and ends its implicit lease", () => {
  const state = replica();
  applyWrite(state, acquire("job", "anna"));
  assert.equal(applyWrite(state, release("job", { token: 1, owner: "anna" })), {
    result: { type: "released", token: 1 },
    changes: [{ type: "ended", lease: implicitLeaseId(1) }],
  });
  assert.is(state.table.locks.size, 0);
  assert.is(state.table.leases.size, 0);
});

test("a release by lease frees the lock and keeps the client's lease", () => {
  const state = replica();
  applyWrite(state, openLease("anna"));
  applyWrite(state, acquireUnder(1, "job", "anna"));
  assert.equal(applyWrite(state, release("job", { lease: 1 })), {
    result: { type: "released", token: 1 },
    changes: [],
  });
  assert.ok(state.table.leases.size === 1);
});

test("an implicit lease that holds two locks ends with the last of them", () => {
  const state = replica();
  applyWrite(state, acquire("a", "anna"));
  applyWrite(state, acquireUnder(implicitLeaseId(1), "b", "anna"));
  assert.equal(applyWrite(state, release("a", { token: 1, owner: "anna" })).changes, []);
  assert.equal(applyWrite(state, release("b", { token: 2, owner: "anna" })).changes, [
    { type: "ended", lease: implicitLeaseId(1) },
  ]);
});

const heldByAnna = holderOf("anna", { lease: implicitLeaseId(1), token: 1, ttl: 30_000 });
const notHeld = { type: "notHeld" };
const grantExpired = { type: "grantExpired" };

/** The only grant that anna has had without a lease of her own. */
const annasGrant = { token: 1, owner: "anna" };

const annaLostJob: readonly Step[] = [
  [acquire("job", "anna"), "granted"],
  [expire(implicitLeaseId(1)), null],
];

testCases(
  test,
  {
    "a wrong token is stale while another grant holds the lock, whatever the owner": [
      [acquire("job", "anna"), "granted"],
      [release("job", { token: 7, owner: "anna" }), { type: "staleToken", holder: heldByAnna }],
      [release("job", { token: 7, owner: "bert" }), { type: "staleToken", holder: heldByAnna }],
      [release("job", annasGrant), "released"],
    ],
    "the right token with another owner releases nothing": [
      [acquire("job", "anna"), "granted"],
      [release("job", { token: 1, owner: "bert" }), { type: "heldByAnotherOwner", holder: heldByAnna }],
      [release("job", annasGrant), "released"],
    ],
    "the token of an expired grant gets `grantExpired` while the lock is free": [
      ...annaLostJob,
      [release("job", annasGrant), grantExpired],
      [release("job", { token: 1, owner: "bert" }), grantExpired],
    ],
    "an expired grant still gets `grantExpired` after another grant of the lock has ended": [
      ...annaLostJob,
      [acquire("job", "bert"), "granted"],
      [release("job", annasGrant), "staleToken"],
      [release("job", { token: 2, owner: "bert" }), "released"],
      [release("job", annasGrant), grantExpired],
    ],
    "an expired grant gets `grantExpired` only for its own lock": [
      ...annaLostJob,
      [release("other", annasGrant), notHeld],
    ],
    "a lock that was never held, or is already released, gets `notHeld`": [
      [release("job", annasGrant), notHeld],
      [acquire("job", "anna"), "granted"],
      [release("job", annasGrant), "released"],
      [release("job", annasGrant), notHeld],
    ],
    "an unknown lease releases nothing": [[release("job", { lease: 1 }), { type: "leaseUnknown", lease: 1 }]],
    "an ended lease releases nothing": [
      [openLease("anna"), "leaseOpened"],
      [expire(1), null],
      [release("job", { lease: 1 }), { type: "leaseEnded", lease: 1 }],
    ],
    "a release of a free lock by lease gets `notHeld`": [
      [openLease("anna"), "leaseOpened"],
      [release("job", { lease: 1 }), notHeld],
    ],
    "a lease cannot release a lock of another lease": [
      [openLease("anna"), "leaseOpened"],
      [acquire("job", "anna"), "granted"],
      [release("job", { lease: 1 }), { type: "heldByAnotherLease", holder: heldByAnna }],
      [release("job", annasGrant), "released"],
    ],
    "an old token does not release a newer grant of the same lease": [
      [openLease("anna"), "leaseOpened"],
      [acquireUnder(1, "job", "anna"), "granted"],
      [release("job", { lease: 1, token: 1 }), "released"],
      [acquireUnder(1, "job", "anna"), "granted"],
      [
        release("job", { lease: 1, token: 1 }),
        { type: "staleToken", holder: holderOf("anna", { lease: 1, token: 2, ttl: 10_000 }) },
      ],
      ({ table }) => assert.is(table.locks.get("job")?.token, 2),
    ],
    "a release with neither lease nor token releases nothing": [
      [acquire("job", "anna"), "granted"],
      [release("job", { owner: "anna" }), { type: "staleToken", holder: heldByAnna }],
      [release("free", { owner: "anna" }), notHeld],
    ],
  },
  replica,
);

test("when the end of a grant is no longer stored, its release gets `notHeld`", () => {
  const state = play(annaLostJob, replica(keepForSeconds(2)));
  passSeconds(state, 2);
  play([[release("job", annasGrant), grantExpired]], state);
  passSeconds(state, 1);
  play([[release("job", annasGrant), notHeld]], state);
  assert.is(state.table.retries.ended.size, 0);
});

test.run();
