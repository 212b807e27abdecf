// The ways in which a wait ends without a grant: with its lease, at its own deadline, or by a cancellation. Also which
// clients may wait.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, leaseId, requestId } from "../../../../src/actors/core/scalars.ts";
import type { Write } from "../../../../src/actors/formats/operations.ts";
import { endOf } from "../../../../src/actors/lock/table/deduplication.ts";
import { waitAlarm } from "../../../../src/actors/rules/alarms.ts";
import { expire, implicitLeaseId, keepForSeconds } from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  applyEntry,
  busy,
  cancel,
  endLease,
  eventOf,
  eventTexts,
  grantAtOnce,
  granted,
  heldBy,
  holdersOn,
  onlyResponse,
  passEntries,
  queuedIds,
  releaseAll,
  replicaWithLeases,
  responseTo,
} from "./queue-build.ts";
import { as, holders, play, queueForX, type Step, testCases } from "./steps.ts";

const test = suite("actors/lock: ends of waits");

const timeOf = (as: string) => waitAlarm(requestId(as));

test("the waits of a lease end with it, and the next request is granted at once", () => {
  const ways = [
    [expire(2), null],
    [endLease(2), { type: "leaseClosed", locks: 0 }],
  ] as const;
  for (const [end, result] of ways) {
    const state = play(queueForX);
    assert.equal(applyEntry(state, end), {
      result,
      waitResults: [["q2", { type: "leaseEnded", lease: 2 }]],
      changes: [
        { type: "alarmCancelled", alarm: timeOf("q2") },
        { type: "ended", lease: 2 },
      ],
      events: [eventOf("unqueued", 9, { lease: 2, token: 0, queue: 2 })],
    });
    assert.equal(queuedIds(state, "x"), ["q3", "q4"]);
    assert.equal(responseTo(state, acquireAll(2, "x"), "q2"), { type: "leaseEnded", lease: 2 });
  }
});

test("when the lease of a holder ends, the next request is granted in the same entry", () => {
  const state = play(queueForX);
  const effects = applyEntry(state, expire(1));
  assert.equal(effects.waitResults, [["q2", granted(2, 2)]]);
  assert.equal(effects.changes, [
    { type: "ended", lease: 1 },
    { type: "alarmCancelled", alarm: timeOf("q2") },
  ]);
  assert.equal(eventTexts(effects.events), ["expired x anna 1 3", "granted x bert 2 2"]);
});

test("a request that has waited for its maximum time gets `waitTimedOut`, and leaves the queue", () => {
  const state = play(queueForX);
  assert.equal(applyEntry(state, alarmEntry(timeOf("q3"))), {
    result: null,
    waitResults: [["q3", { type: "waitTimedOut" }]],
    changes: [{ type: "alarmCancelled", alarm: timeOf("q3") }],
    events: [eventOf("unqueued", 9, { lease: 3, token: 0, queue: 2 })],
  });
  assert.equal(queuedIds(state, "x"), ["q2", "q4"]);
  assert.equal(responseTo(state, acquireAll(3, "x"), "q3"), { type: "waitTimedOut" });
});

test("an alarm of another term is void, because the span has restarted", () => {
  const state = play(queueForX);
  assert.equal(applyEntry(state, alarmEntry(timeOf("q3"), 1), undefined, 2), onlyResponse(null));
  assert.equal(queuedIds(state, "x"), ["q2", "q3", "q4"]);
});

test("an alarm of a wait that has ended is void, and so is one that was never set", () => {
  const state = play(queueForX);
  applyEntry(state, releaseAll(1, 1));
  const nothing = { result: null, waitResults: [], changes: [], events: [] };
  for (const alarm of [timeOf("q2"), timeOf("unknown"), "d:1:x", "y:2:x", "nonsense", "", "d:x:1"]) {
    assert.equal(applyEntry(state, alarmEntry(alarm)), nothing, alarm);
  }
  assert.equal(holdersOn(state, "x"), ["bert 2"]);
});

test("a cancelled request leaves the queue, and its callers get `requestCancelled`", () => {
  const state = play(queueForX);
  assert.equal(applyEntry(state, cancel("q3", 3)), {
    result: { type: "cancelled", token: null },
    waitResults: [["q3", { type: "requestCancelled" }]],
    changes: [{ type: "alarmCancelled", alarm: timeOf("q3") }],
    events: [eventOf("unqueued", 9, { lease: 3, token: 0, queue: 2 })],
  });
  assert.equal(queuedIds(state, "x"), ["q2", "q4"]);
});

test("another client can cancel a wait, but not a grant, because its holder would not know", () => {
  const state = play(queueForX);
  const endWait = (request: string): Write => ({ ...cancel(request, null), onlyWaiting: true }) as Write;
  assert.equal(applyEntry(state, endWait("q3")).waitResults, [["q3", { type: "requestCancelled" }]]);
  applyEntry(state, releaseAll(1, 1));
  const before = holdersOn(state, "x");
  assert.equal(applyEntry(state, endWait("q2")), onlyResponse({ type: "cancelled", token: null }));
  assert.equal(holdersOn(state, "x"), before);
  applyEntry(state, endWait("later"));
  assert.is(responseTo(state, acquireAll(3, "y"), "later")?.type, "granted", "no outcome was stored for it");
});

test("a request that is cancelled before it arrives is not executed", () => {
  const state = replicaWithLeases();
  assert.equal(applyEntry(state, cancel("q1", 1)), onlyResponse({ type: "cancelled", token: null }));
  assert.equal(applyEntry(state, acquireAll(1, "x"), "q1"), onlyResponse({ type: "requestCancelled" }));
  assert.is(state.table.locks.size, 0);
});

test("cancelling a grant also ends its implicit lease", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x", { ttl: 5_000 }), "q1");
  assert.equal(applyEntry(state, cancel("q1", null)).changes, [{ type: "ended", lease: implicitLeaseId(1) }]);
  assert.is(state.table.locks.size, 0);
});

test("a request under a lease that names no owner belongs to the owner of the lease", () => {
  const state = play(queueForX);
  assert.is(responseTo(state, acquireAll(4, "free", { owner: "" }))?.type, "granted");
  assert.is(state.table.locks.get("free")?.owner, state.table.leases.get(leaseId(4))?.owner);
});

test("only an existing lease can be closed, and only once", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, ["x", "y"]));
  grantAtOnce(state, acquireAll(1, "z"));
  assert.equal(applyEntry(state, endLease(1)).changes, [{ type: "ended", lease: 1 }]);
  assert.equal(responseTo(state, endLease(1)), { type: "leaseEnded", lease: 1 });
  assert.equal(responseTo(state, endLease(77)), { type: "leaseUnknown", lease: 77 });
  assert.equal(endOf(state.table, fencingToken(1))?.how, "revoked");
});

testCases(test, {
  "a lease that holds a lock and waits for it loses both when it ends": [
    [acquireAll(1, "x"), "granted"],
    [as("other", acquireAll(1, "x", { context: "other" })), "queued"],
    [acquireAll(2, "x"), "queued"],
    [endLease(1), { type: "leaseClosed", locks: 1 }, { other: { type: "leaseEnded", lease: 1 }, q2: granted(2, 2) }],
  ],
  "a retry that may not wait gets what blocks the request, which continues to wait": [
    ...queueForX,
    [as("q2", acquireAll(2, "x", { wait: 0 })), busy(heldBy("x", 1, 1, { queue: 3 }))],
    [releaseAll(1, 1), "released", { q2: "granted" }],
  ],
  "cancelling a granted request releases its grant to the next one, without a lock-delay": [
    [acquireAll(1, "x", { delay: 5_000 }), "granted"],
    [acquireAll(2, "x"), "queued"],
    [
      cancel("q1", 1),
      { type: "cancelled", token: 1 },
      { q2: granted(2, 2) },
      ["released x anna 1 1", "granted x bert 2 0"],
    ],
    [as("q1", acquireAll(1, "x")), { type: "grantEnded", token: 1, how: "released" }],
  ],
  "cancelling a finished request does not change its outcome": [
    ...queueForX,
    [cancel("q3", 3), "cancelled", { q3: "requestCancelled" }],
    [cancel("q3", 3), { type: "cancelled", token: null }],
    [as("q9", acquireAll(1, "x", { wait: 0 })), busy(heldBy("x", 1, 1, { queue: 2 }))],
    [cancel("q9", 1), "cancelled"],
    [as("q9", acquireAll(1, "x", { wait: 0 })), busy(heldBy("x", 1, 1, { queue: 2 }))],
  ],
  "a request needs a live lease of its own owner, whether or not the lock is free": [
    [acquireAll(1, "x"), "granted"],
    [expire(4), null],
    ...["x", "free"].flatMap((lock): Step[] => [
      [acquireAll(4, lock), { type: "leaseEnded", lease: 4 }],
      [acquireAll(9, lock), { type: "leaseUnknown", lease: 9 }],
      [acquireAll(2, lock, { owner: "carl" }), { type: "leaseOfAnother", owner: "bert" }],
    ]),
    [releaseAll(1, 1), "released"],
  ],
  "a grant is released only by its lease and token": [
    ...queueForX,
    [releaseAll(2, 1), { type: "heldByAnotherLease", holder: heldBy("x", 1, 1).holder }],
    [releaseAll(1, 7), { type: "notHeld" }],
    [as("r1", releaseAll(1, 1)), { type: "released", token: 1 }, { q2: "granted" }],
    [as("r1", releaseAll(1, 1)), { type: "released", token: 1 }],
    [releaseAll(1, 1), { type: "grantEnded", token: 1, how: "released" }],
    holders("x", "bert 2"),
  ],
  "a grant is not released if the given lock is not one of its locks": [
    [acquireAll(1, "x"), "granted"],
    [releaseAll(1, 1, "free"), { type: "notHeld" }],
    [acquireAll(4, "y"), "granted"],
    [releaseAll(1, 1, "y"), { type: "staleToken", holder: heldBy("y", 4, 2).holder }],
    holders("x", "anna 1"),
    [releaseAll(1, 1, "x"), { type: "released", token: 1 }],
  ],
});

testCases(
  test,
  {
    "a grant can be cancelled even after its outcome has been dropped": [
      [acquireAll(1, "x"), "granted"],
      [as("q2", acquireAll(1, "y", { ttl: 5_000 })), "granted"],
      (state) => passEntries(state, 10),
      [cancel("q1", 1), { type: "cancelled", token: 1 }],
      [cancel("q2", null), { type: "cancelled", token: 2 }],
      ({ table }) => assert.is(table.locks.size, 0),
    ],
  },
  () => replicaWithLeases(2, keepForSeconds(2)),
);

test.run();
