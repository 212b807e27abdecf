// Deadlock detection: a request that would wait for its own party, directly or through others, is rejected at once with
// the cycle. No other request is.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { WaiterRecord } from "../../../../src/actors/core/messages.ts";
import { leaseId } from "../../../../src/actors/core/scalars.ts";
import { waitsOf } from "../../../../src/actors/lock/rules/deadlock.ts";
import { expire } from "./build.ts";
import {
  acquireAll,
  applyEntry,
  cancel,
  enqueue,
  eventOf,
  forceRelease,
  grantAtOnce,
  granted,
  onlyResponse,
  ownerOf,
  permits,
  queuedIds,
  releaseAll,
  replicaWithLeases,
  responseTo,
  shared,
} from "./queue-build.ts";
import { as, play, type Step, testCases } from "./steps.ts";

const test = suite("actors/lock: deadlock");

const party = (lease: number, context = "") => ({ lease: leaseId(lease), context, owner: ownerOf(lease) });

/**
 * An edge of the wait-for graph: the waiter, the lock, and the party that holds it or precedes the waiter in its queue.
 */
const edge = (waiter: number, lock: string, blocker: number, how: "holds" | "waits" = "holds") => ({
  waiter: party(waiter),
  lock,
  blocker: party(blocker),
  isHolder: how === "holds",
});

test("of two parties that would wait for each other, the second is rejected with the cycle", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x"));
  grantAtOnce(state, acquireAll(2, "y"));
  enqueue(state, acquireAll(1, "y"), "q1");
  const cycle = [edge(2, "x", 1), edge(1, "y", 2)];
  assert.equal(applyEntry(state, acquireAll(2, "x"), "q2"), {
    ...onlyResponse({ type: "deadlock", cycle }),
    events: [eventOf("deadlock", 8, { lease: 2, token: 0, cycle })],
  });
  assert.equal([queuedIds(state, "x"), queuedIds(state, "y")], [[], ["q1"]]);
  assert.is(state.table.waitersOf.size, 1);
});

const deadlock = (...cycle: readonly ReturnType<typeof edge>[]) => ({ type: "deadlock", cycle });

/** Anna holds x, and waits for y, which bert holds. */
const annaWaitsForBert: readonly Step[] = [
  [acquireAll(1, "x"), "granted"],
  [acquireAll(2, "y"), "granted"],
  [as("wait", acquireAll(1, "y")), "queued"],
];

/** Anna holds x. Carl holds y, and waits for x behind bert. */
const carlWaitsBehindBert: readonly Step[] = [
  [acquireAll(1, "x"), "granted"],
  [acquireAll(3, "y"), "granted"],
  [acquireAll(2, "x"), "queued"],
  [acquireAll(3, "x"), "queued"],
];

/** Anna and bert have one of two permits each, and anna waits for y, which carl holds. */
const annaHasPermit: readonly Step[] = [
  [acquireAll(1, permits("s", 1, 2)), "granted"],
  [acquireAll(2, permits("s", 1, 2)), "granted"],
  [acquireAll(3, ["y", "z"]), "granted"],
  [acquireAll(1, "y"), "queued"],
];

testCases(test, {
  "of three parties that would wait in a ring, the third is rejected with the whole ring": [
    [acquireAll(3, "z"), "granted"],
    ...annaWaitsForBert,
    [acquireAll(2, "z"), "queued"],
    [acquireAll(3, "x"), deadlock(edge(3, "x", 1), edge(1, "y", 2), edge(2, "z", 3))],
  ],
  "a retry of a request rejected for a deadlock gets the same response; a new request is checked again": [
    ...annaWaitsForBert,
    [as("r", acquireAll(2, "x")), deadlock(edge(2, "x", 1), edge(1, "y", 2))],
    [cancel("wait", 1), "cancelled", { wait: "requestCancelled" }],
    [as("r", acquireAll(2, "x")), deadlock(edge(2, "x", 1), edge(1, "y", 2))],
    [as("new", acquireAll(2, "x")), "queued"],
  ],
  "a cycle can lead through a queue: a request waits for the requests before it": [
    ...carlWaitsBehindBert,
    [acquireAll(2, "y"), deadlock(edge(2, "y", 3), edge(3, "x", 2, "waits"))],
  ],
  "waiting behind requests that can be granted is no deadlock": [
    ...carlWaitsBehindBert,
    [acquireAll(4, "y"), "queued"],
  ],
  "waiting for a lock that the same party holds is a deadlock": [
    [acquireAll(1, "x"), "granted"],
    [acquireAll(1, "x"), deadlock(edge(1, "x", 1))],
  ],
  "a party that shares a lock and requests it exclusively causes a deadlock": [
    [acquireAll(1, shared("x")), "granted"],
    [acquireAll(1, "x"), deadlock(edge(1, "x", 1))],
  ],
  "waiting twice for the same lock is a deadlock": [
    [acquireAll(1, "x"), "granted"],
    [acquireAll(2, "x"), "queued"],
    [acquireAll(2, "x"), deadlock(edge(2, "x", 2, "waits"))],
  ],
  "a request behind another one of its own party, among other waits, is a deadlock": [
    [acquireAll(1, ["a", "b", "c", "d", "e", "f", "y"]), "granted"],
    [acquireAll(2, shared("y")), "queued"],
    [acquireAll(2, ["a", "b", "c", "d", "e", "f", "y"]), deadlock(edge(2, "y", 2, "waits"))],
  ],
  "contexts of one lease are separate parties, and can cause a deadlock with each other": [
    [acquireAll(1, "x", { context: "one" }), "granted"],
    [acquireAll(1, "y", { context: "other" }), "granted"],
    [acquireAll(1, "x", { context: "other" }), "queued"],
    [
      acquireAll(1, "y", { context: "one" }),
      deadlock(
        { waiter: party(1, "one"), lock: "y", blocker: party(1, "other"), isHolder: true },
        { waiter: party(1, "other"), lock: "x", blocker: party(1, "one"), isHolder: true },
      ),
    ],
  ],
  "the same context of another lease is another party": [
    [acquireAll(1, "x", { context: "task" }), "granted"],
    [acquireAll(2, "x", { context: "task" }), "queued"],
  ],
  "a request for a shared lock waits for all its holders: one of them is enough for a cycle": [
    [acquireAll(1, shared("x")), "granted"],
    [acquireAll(2, shared("x")), "granted"],
    [acquireAll(3, "y"), "granted"],
    [acquireAll(2, "y"), "queued"],
    [acquireAll(3, "x"), deadlock(edge(3, "x", 2), edge(2, "y", 3))],
  ],
  "a cycle through a semaphore is no deadlock while another holder can release enough permits": [
    ...annaHasPermit,
    // Anna waits for carl, but bert can release his permit.
    [as("more", acquireAll(3, permits("s", 1, 2))), "queued"],
    [releaseAll(2, 2), "released", { more: granted(3, 4) }],
  ],
  "a holder of one permit can wait for another while a different holder can release one": [
    [acquireAll(1, permits("s", 1, 2)), "granted"],
    [acquireAll(2, permits("s", 1, 2)), "granted"],
    [as("more", acquireAll(1, permits("s", 1, 2))), "queued"],
    [acquireAll(2, permits("s", 1, 2)), deadlock(edge(2, "s", 2))],
    [releaseAll(2, 2), "released", { more: granted(1, 3) }],
  ],
  "a cycle through a semaphore is a deadlock if the other holders do not release enough permits": [
    ...annaHasPermit,
    [acquireAll(3, permits("s", 2, 2)), deadlock(edge(3, "s", 1), edge(1, "y", 3))],
  ],
  "the last holder of a semaphore that could continue causes the deadlock when it waits": [
    ...annaHasPermit,
    [acquireAll(3, permits("s", 1, 2)), "queued"],
    [acquireAll(2, "z"), deadlock(edge(2, "z", 3), edge(3, "s", 2))],
  ],
  "a cycle can lead through queues alone": [
    [acquireAll(1, ["x", "y"]), "granted"],
    [acquireAll(2, "x"), "queued"],
    [acquireAll(3, "y"), "queued"],
    [acquireAll(3, "x"), "queued"],
    [acquireAll(2, "y"), deadlock(edge(2, "y", 3, "waits"), edge(3, "x", 2, "waits"))],
  ],
  "overtaking a request that waits for a lock of the same party is a deadlock": [
    [acquireAll(1, "x"), "granted"],
    [acquireAll(2, "y"), "granted"],
    [acquireAll(3, ["x", "y"]), "queued"],
    // Behind carl, who waits for a lock that bert holds, bert would wait for carl. Ahead of carl he does not.
    [acquireAll(2, "x"), deadlock(edge(2, "x", 3, "waits"), edge(3, "y", 2))],
    [acquireAll(2, "x", { priority: 1 }), "queued"],
  ],
  "a free lock is not granted if that would overtake a request that the party waits for": [
    [acquireAll(1, "y"), "granted"],
    [acquireAll(2, ["x", "y"]), "queued"],
    [acquireAll(2, "z"), "granted"],
    [acquireAll(3, "z"), "queued"],
    // X is free, but bert waits for it, and carl waits for bert.
    [acquireAll(3, "x", { priority: 1 }), deadlock(edge(3, "z", 2), edge(2, "x", 3, "waits"))],
    [acquireAll(4, "x", { priority: 1 }), granted(4, 3)],
  ],
  "one of several locks is enough for a cycle": [
    [acquireAll(1, "x"), "granted"],
    [acquireAll(2, "y"), "granted"],
    [acquireAll(1, ["free", "y"]), "queued"],
    [acquireAll(2, ["other", "x"]), deadlock(edge(2, "x", 1), edge(1, "y", 2))],
  ],
  "a request that may not wait gets `busy`, not a deadlock": [
    ...annaWaitsForBert,
    [acquireAll(2, "x", { wait: 0 }), "busy"],
    [acquireAll(2, "x", { ttl: 5_000 }), "busy"],
  ],
});

/** Anna holds x. */
const outer: Step = [acquireAll(1, "x"), "granted"];

testCases(test, {
  "a nested request for a lock of an enclosing party is a deadlock, at any depth": [
    outer,
    [acquireAll(2, "x", { within: [1] }), deadlock(edge(1, "x", 1))],
    [acquireAll(2, "y", { within: [1] }), "granted"],
    [acquireAll(3, "x", { within: [2, 1] }), deadlock(edge(1, "x", 1))],
    [acquireAll(3, "y", { within: [2, 1] }), deadlock(edge(2, "y", 2))],
  ],
  "requests that are nested in opposite orders cause a deadlock between the enclosing parties": [
    outer,
    [acquireAll(2, "y"), "granted"],
    [acquireAll(3, "y", { within: [1] }), "queued"],
    [acquireAll(4, "x", { within: [2] }), deadlock(edge(2, "x", 1), edge(1, "y", 2))],
    [acquireAll(2, "x"), deadlock(edge(2, "x", 1), edge(1, "y", 2))],
    [cancel("q3", 3), "cancelled", { q3: "requestCancelled" }],
    [acquireAll(4, "x", { within: [2] }), "queued"],
  ],
  "requests that are nested in the same party wait for each other": [
    outer,
    [acquireAll(2, "y", { within: [1] }), "granted"],
    [acquireAll(3, "y", { within: [1] }), "queued"],
    [acquireAll(4, "y", { within: [1] }), "queued"],
    [releaseAll(2, 2), "released", { q3: granted(3, 3) }],
    [releaseAll(3, 3), "released", { q4: granted(4, 4) }],
  ],
  "a nested request shares a lock with its enclosing party, but does not overtake an exclusive request": [
    [acquireAll(1, shared("x")), "granted"],
    [acquireAll(2, shared("x"), { within: [1] }), "granted"],
    [acquireAll(3, "x"), "queued"],
    [acquireAll(4, shared("x"), { within: [1] }), deadlock(edge(1, "x", 3, "waits"), edge(3, "x", 1))],
  ],
  "a nested request waits for a permit that another nested party can release": [
    [acquireAll(1, permits("s", 1, 2)), "granted"],
    [acquireAll(2, permits("s", 1, 2), { within: [1] }), "granted"],
    [acquireAll(3, permits("s", 1, 2), { within: [1] }), "queued"],
    [acquireAll(4, permits("s", 1, 2), { within: [2, 1] }), "deadlock"],
  ],
  "an unknown lease, a repeated party and the request's own party add nothing to the nesting": [
    outer,
    [acquireAll(2, "x", { within: [99, 3, 2, 3] }), "queued"],
    ({ table }) => assert.equal([...table.waiters.values()][0]?.within, [{ lease: 3, context: "" }]),
    [releaseAll(1, 1), "released", { q2: "granted" }],
    ({ table }) => assert.is(table.waitersBy.size, 0),
  ],
});

test("a wait that has ended causes no cycle, however it ended", () => {
  for (const end of [cancel("wait", 1), expire(1), forceRelease("y"), releaseAll(2, 2)]) {
    const state = play(annaWaitsForBert);
    applyEntry(state, end);
    assert.not(responseTo(state, acquireAll(2, "x"))?.type === "deadlock");
  }
});

test("a very long cycle is reported only in part", () => {
  const state = replicaWithLeases(100);
  for (let lease = 1; lease <= 100; lease += 1) grantAtOnce(state, acquireAll(lease, `lock ${lease}`));
  for (let lease = 1; lease < 100; lease += 1) enqueue(state, acquireAll(lease, `lock ${lease + 1}`), `q${lease}`);
  const result = responseTo(state, acquireAll(100, "lock 1"));
  assert.ok(result?.type === "deadlock");
  assert.equal(result.cycle[0], edge(100, "lock 1", 1));
  assert.equal(result.cycle[31], edge(31, "lock 32", 32));
  assert.is(result.cycle.length, 32);
});

test("the reported cycle contains no party that only a lock-delay blocks", () => {
  const state = replicaWithLeases();
  const lost = grantAtOnce(state, acquireAll(3, permits("s", 1, 3), { delay: 5000 }));
  grantAtOnce(state, acquireAll(1, permits("s", 2, 3)));
  applyEntry(state, forceRelease("s", lost));
  enqueue(state, acquireAll(2, "s"), "q2");
  assert.equal(responseTo(state, acquireAll(1, permits("s", 1, 3)), "q1"), {
    type: "deadlock",
    cycle: [edge(1, "s", 2, "waits"), edge(2, "s", 1)],
  });
});

test("a request that only a lock-delay blocks waits for no party", () => {
  const state = replicaWithLeases();
  const lost = grantAtOnce(state, acquireAll(3, permits("s", 1, 3), { delay: 5000 }));
  grantAtOnce(state, acquireAll(1, permits("s", 2, 3)));
  applyEntry(state, forceRelease("s", lost));
  enqueue(state, acquireAll(2, permits("s", 1, 3)), "q2");
  const [waiter] = state.table.waiters.values();
  assert.equal([...waitsOf(state.table, waiter as WaiterRecord)], []);
});

test.run();
