// Waiting for one lock: the order of grants, and retries.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { requestId } from "../../../../src/actors/core/scalars.ts";
import { waitAlarm } from "../../../../src/actors/rules/alarms.ts";
import { expire, implicitLeaseId, keepForSeconds } from "./build.ts";
import {
  acquireAll,
  applyEntry,
  blockerWithoutHolder,
  busy,
  cancel,
  enqueue,
  eventOf,
  grantAtOnce,
  granted,
  heldBy,
  holdersOn,
  onlyResponse,
  passEntries,
  queued,
  queuedIds,
  releaseAll,
  replicaWithLeases,
} from "./queue-build.ts";
import { as, holders, play, queueForX, type Step, testCases } from "./steps.ts";

const test = suite("actors/lock: queues");

const timeOf = (as: string) => waitAlarm(requestId(as));

test("a request that may wait is queued, gets what blocks it, and has its wait limit timed", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x", { metadata: "host 7" }), "q1");
  assert.equal(applyEntry(state, acquireAll(2, "x", { wait: 7_000 }), "q2"), {
    result: { type: "queued", position: 1, blocker: heldBy("x", 1, 1, { queue: 1, metadata: "host 7" }) },
    waitResults: [],
    changes: [{ type: "alarmSet", alarm: timeOf("q2"), span: 7_000 }],
    events: [eventOf("queued", 6, { lease: 2, token: 0, queue: 1 })],
  });
  assert.is(state.table.fencingToken, 1);
});

test("a request that may not wait gets `busy`, and leaves no state", () => {
  const state = play(queueForX);
  assert.equal(
    applyEntry(state, acquireAll(1, "x", { wait: 0, context: "other" })),
    onlyResponse({ type: "busy", blocker: heldBy("x", 1, 1, { queue: 3 }) }),
  );
  assert.equal(queuedIds(state, "x"), ["q2", "q3", "q4"]);
});

test("a release grants the lock to the first request in the queue only", () => {
  const state = play(queueForX);
  assert.equal(applyEntry(state, releaseAll(1, 1)), {
    result: { type: "released", token: 1 },
    waitResults: [["q2", granted(2, 2)]],
    changes: [{ type: "alarmCancelled", alarm: timeOf("q2") }],
    events: [eventOf("released", 9, { queue: 3 }), eventOf("granted", 9, { lease: 2, queue: 2 })],
  });
  assert.equal(holdersOn(state, "x"), ["bert 2"]);
});

test("a retry keeps its position, and gets the current one", () => {
  const state = play(queueForX);
  applyEntry(state, cancel("q2", 2));
  assert.equal(
    applyEntry(state, acquireAll(3, "x"), "q3"),
    onlyResponse({ type: "queued", position: 1, blocker: heldBy("x", 1, 1, { queue: 2 }) }),
  );
  assert.equal(queuedIds(state, "x"), ["q3", "q4"]);
});

test("a retry keeps its position however long ago the request was queued", () => {
  const state = replicaWithLeases(3, keepForSeconds(4));
  grantAtOnce(state, acquireAll(1, "x"));
  enqueue(state, acquireAll(2, "x"), "q2");
  passEntries(state, 20);
  enqueue(state, acquireAll(3, "x"), "q3");
  const repeated = applyEntry(state, {
    type: "write",
    requestId: requestId("q2"),
    committedAtArrival: 0 as never,
    attempt: 1,
    write: acquireAll(2, "x"),
  });
  assert.is(repeated.result?.type, "queued");
  assert.equal(queuedIds(state, "x"), ["q2", "q3"]);
});

test("a retry of a request that was granted in the meantime gets its grant", () => {
  const state = play([...queueForX, [releaseAll(1, 1), "released", { q2: "granted" }]]);
  assert.equal(applyEntry(state, acquireAll(2, "x"), "q2"), onlyResponse(granted(2, 2)));
});

test("a retry of a grant with an implicit lease restarts that lease", () => {
  const state = replicaWithLeases();
  const alone = acquireAll(1, ["x", "y"], { ttl: 5_000 });
  grantAtOnce(state, alone, "q1");
  assert.equal(applyEntry(state, alone, "q1"), {
    result: granted(implicitLeaseId(1), 1, 5_000),
    waitResults: [],
    changes: [{ type: "renewed", lease: implicitLeaseId(1), renewals: 1 }],
    events: [],
  });
});

const queueIs =
  (...ids: readonly string[]): Step =>
  (state) =>
    assert.equal(queuedIds(state, "x"), ids);

testCases(test, {
  "a rejection contains the start of the holder's metadata": [
    [acquireAll(1, "x", { metadata: "m".repeat(4_000) }), "granted"],
    [acquireAll(2, "x", { wait: 0 }), busy(heldBy("x", 1, 1, { metadata: "m".repeat(256) }))],
  ],
  "waiting requests are granted in the order of arrival": [
    ...queueForX,
    [releaseAll(1, 1), "released", { q2: granted(2, 2) }],
    [releaseAll(2, 2), "released", { q3: granted(3, 3) }],
    [releaseAll(3, 3), "released", { q4: granted(4, 4) }],
    [releaseAll(4, 4), "released"],
    ({ table }) => assert.equal([table.queues.size, table.waiters.size, table.locks.size], [0, 0, 0]),
  ],
  "a new request does not overtake the queue of a lock that was just released": [
    ...queueForX,
    [releaseAll(1, 1), "released", { q2: "granted" }],
    [acquireAll(1, "x", { wait: 0 }), busy(heldBy("x", 2, 2, { queue: 2 }))],
  ],
  "a free lock is not available while an earlier request waits for it and another lock": [
    [acquireAll(1, "y"), "granted"],
    [acquireAll(2, ["x", "y"]), "queued"],
    [acquireAll(3, "x", { wait: 0 }), busy(blockerWithoutHolder("x", { queue: 1 }))],
    [acquireAll(3, "x"), queued(2, blockerWithoutHolder("x", { queue: 2 }))],
  ],

  // Priority.
  "higher priorities come first, equal ones in FIFO order": [
    [acquireAll(1, "x"), "granted"],
    [acquireAll(2, "x"), "queued"],
    [acquireAll(3, "x", { priority: 5 }), "queued"],
    [acquireAll(4, "x", { priority: 5 }), "queued"],
    [acquireAll(5, "x", { priority: 9 }), "queued"],
    [acquireAll(6, "x"), "queued"],
    queueIs("q5", "q3", "q4", "q2", "q6"),
  ],
  "a request that overtakes others gets its own position": [
    ...queueForX,
    [acquireAll(1, "x", { priority: 1, context: "other" }), queued(1, heldBy("x", 1, 1, { queue: 4 }))],
  ],
  "a level of priority is worth 10 000 entries": [
    [acquireAll(1, "x"), "granted"],
    [acquireAll(2, "x"), "queued"],
    (state) => passEntries(state, 9_998),
    [acquireAll(3, "x", { priority: 1 }), "queued"],
    queueIs("q3", "q2"),
  ],
  "a request that has waited for more than 10 000 entries is not overtaken by the next level of priority": [
    [acquireAll(1, "x"), "granted"],
    [acquireAll(2, "x"), "queued"],
    (state) => passEntries(state, 9_999),
    [acquireAll(3, "x", { priority: 1 }), "queued"],
    queueIs("q2", "q3"),
  ],
  "the priority does not matter for a lock that is available": [[acquireAll(1, "x", { priority: 9 }), granted(1, 1)]],

  // Retries.
  "a retry with different content gets the response to the original request": [
    ...queueForX,
    [as("q3", acquireAll(3, ["y", "z"])), "queued"],
    queueIs("q2", "q3", "q4"),
    holders("y"),
  ],
  "a retry after the grant has ended gets how it ended, and is never granted again": [
    ...queueForX,
    [releaseAll(1, 1), "released", { q2: "granted" }],
    [releaseAll(2, 2), "released", { q3: "granted" }],
    [as("q2", acquireAll(2, "x")), { type: "grantEnded", token: 2, how: "released" }],
    [expire(3), null, { q4: "granted" }],
    [as("q3", acquireAll(3, "x")), { type: "grantEnded", token: 3, how: "expired" }],
  ],
  "the same lease with another request id makes another request": [
    [acquireAll(1, "x"), "granted"],
    [as("other", acquireAll(1, "x", { wait: 0 })), busy(heldBy("x", 1, 1))],
  ],
});

test.run();
