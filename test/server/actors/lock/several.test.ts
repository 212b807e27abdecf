// Several locks in one request: all of them are granted, or none.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { requestId } from "../../../../src/actors/core/scalars.ts";
import { waitAlarm } from "../../../../src/actors/rules/alarms.ts";
import { expire, implicitLeaseId, release } from "./build.ts";
import {
  acquireAll,
  applyEntry,
  blockerWithoutHolder,
  busy,
  cancel,
  enqueue,
  eventTexts,
  forceRelease,
  grantAtOnce,
  granted,
  heldBy,
  holdersOn,
  onlyResponse,
  permits,
  queued,
  queuedIds,
  releaseAll,
  replicaWithLeases,
  shared,
} from "./queue-build.ts";
import { testCases } from "./steps.ts";

const test = suite("actors/lock: several locks");

test("several locks are granted together, with one token", () => {
  const state = replicaWithLeases();
  assert.equal(applyEntry(state, acquireAll(1, ["x", shared("y"), permits("z", 2, 5)], { metadata: "host 7" })), {
    result: granted(1, 1),
    waitResults: [],
    changes: [],
    events: ["x", "y", "z"].map((lock) => ({
      revision: 5,
      at: 0,
      kind: "granted",
      lock,
      owner: "anna",
      lease: 1,
      token: 1,
      text: "host 7",
      span: 0,
      queue: 0,
    })),
  });
  for (const lock of ["x", "y", "z"]) assert.equal(holdersOn(state, lock), ["anna 1"]);
});

test("several locks with an implicit lease are granted all or none", () => {
  const state = replicaWithLeases();
  const effects = applyEntry(state, acquireAll(1, ["x", "y"], { ttl: 5_000 }));
  assert.equal(effects.result, granted(implicitLeaseId(1), 1, 5_000));
  assert.equal(effects.changes, [{ type: "opened", lease: implicitLeaseId(1), ttl: 5_000, renewals: 0 }]);
  assert.equal(eventTexts(effects.events), ["granted x anna 1 0", "granted y anna 1 0"]);
  const refused = applyEntry(state, acquireAll(2, ["z", "y"], { ttl: 5_000 }));
  assert.is(refused.result?.type, "busy");
  assert.equal([refused.changes, refused.events], [[], []]);
  assert.equal([state.table.leases.size, holdersOn(state, "z")], [5, []]);
});

test("if one of several locks is not available none is granted, and the response names the first such lock", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "y"));
  grantAtOnce(state, acquireAll(2, "z"));
  assert.equal(
    applyEntry(state, acquireAll(3, ["x", "y", "z"], { wait: 0 })),
    onlyResponse({ type: "busy", blocker: heldBy("y", 1, 1) }),
  );
  assert.equal(holdersOn(state, "x"), []);
  assert.is(state.table.fencingToken, 2);
});

test("a request that waits for several locks holds none of them, and is in the queue of each", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "y"));
  const effects = applyEntry(state, acquireAll(2, ["x", "y"]), "q2");
  assert.equal(effects.result, { type: "queued", position: 1, blocker: heldBy("y", 1, 1, { queue: 1 }) });
  assert.equal(effects.changes, [{ type: "alarmSet", alarm: waitAlarm(requestId("q2")), span: 60_000 }]);
  assert.equal(eventTexts(effects.events), ["queued x bert 0 1", "queued y bert 0 1"]);
  assert.equal([holdersOn(state, "x"), queuedIds(state, "x"), queuedIds(state, "y")], [[], ["q2"], ["q2"]]);
});

test("a request for several locks is granted when the last one becomes free", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x"));
  grantAtOnce(state, acquireAll(2, "y"));
  enqueue(state, acquireAll(3, ["x", "y"]), "q3");
  assert.equal(applyEntry(state, releaseAll(1, 1)).waitResults, []);
  assert.equal(holdersOn(state, "x"), []);
  const effects = applyEntry(state, releaseAll(2, 2));
  assert.equal(effects.waitResults, [["q3", granted(3, 3)]]);
  assert.equal(effects.changes, [{ type: "alarmCancelled", alarm: waitAlarm(requestId("q3")) }]);
  assert.equal(eventTexts(effects.events), ["released y bert 2 1", "granted x carl 3 0", "granted y carl 3 0"]);
});

testCases(test, {
  "the position of a request for several locks is that in its longest queue": [
    [acquireAll(1, ["x", "y"]), "granted"],
    [acquireAll(2, "y"), "queued"],
    [acquireAll(3, "y"), "queued"],
    [acquireAll(4, ["x", "y"]), queued(3, heldBy("x", 1, 1, { queue: 1 }))],
  ],
  "a request for several locks keeps its position in every queue: later requests do not overtake it": [
    [acquireAll(1, "y"), "granted"],
    [acquireAll(2, ["x", "y"]), "queued"],
    [acquireAll(3, "x"), "queued"],
    [acquireAll(4, "y"), "queued"],
    [releaseAll(1, 1), "released", { q2: granted(2, 2) }],
    [releaseAll(2, 2), "released", { q3: granted(3, 3), q4: granted(4, 4) }],
  ],
  "when a request for several locks is cancelled, all its queues advance": [
    [acquireAll(1, "y"), "granted"],
    [acquireAll(2, ["x", "y", "z"]), "queued"],
    [acquireAll(3, "x"), "queued"],
    [acquireAll(4, "z"), "queued"],
    [
      cancel("q2", 2),
      "cancelled",
      { q2: "requestCancelled", q3: granted(3, 2), q4: granted(4, 3) },
      ["unqueued x bert 0 1", "unqueued y bert 0 0", "unqueued z bert 0 1", "granted x carl 2 0", "granted z dora 3 0"],
    ],
  ],
  "a chain of requests for two locks each is granted in order, unrelated ones together": [
    [acquireAll(1, ["a", "b", "c", "d", "e"]), "granted"],
    [acquireAll(2, ["a", "b"]), "queued"],
    [acquireAll(3, ["b", "c"]), "queued"],
    [acquireAll(4, ["c", "d"]), "queued"],
    [acquireAll(5, ["d", "e"]), "queued"],
    [releaseAll(1, 1), "released", { q2: granted(2, 2) }],
    [releaseAll(2, 2), "released", { q3: granted(3, 3) }],
    [cancel("q4", 4), "cancelled", { q4: "requestCancelled", q5: granted(5, 4) }],
  ],
  "requests that one release unblocks are granted in the order of arrival, across all queues": [
    [acquireAll(1, ["x", "y"]), "granted"],
    [acquireAll(2, "y"), "queued"],
    [acquireAll(3, ["x", "z"]), "queued"],
    [acquireAll(4, "x"), "queued"],
    [acquireAll(5, "z"), "queued"],
    [releaseAll(1, 1), "released", { q2: granted(2, 2), q3: granted(3, 3) }],
  ],
  "a request for several locks behind a queue learns that the lock has no holder": [
    [acquireAll(1, "y"), "granted"],
    [acquireAll(2, ["x", "y"]), "queued"],
    [acquireAll(3, ["x", "z"], { wait: 0 }), busy(blockerWithoutHolder("x", { queue: 1 }))],
  ],
  "each lock of a request has its own mode": [
    [acquireAll(1, [shared("x"), "y"]), "granted"],
    [acquireAll(2, [shared("x"), "z"]), granted(2, 2)],
    [acquireAll(3, ["x", permits("p", 2, 2)]), "queued"],
    [acquireAll(4, permits("p", 1, 2)), "queued"],
    [releaseAll(1, 1), "released"],
    [releaseAll(2, 2), "released", { q3: granted(3, 3) }],
    [releaseAll(3, 3), "released", { q4: granted(4, 4) }],
  ],
});

test("a grant of several locks ends as a whole, whichever lock is named and however it ends", () => {
  const ends = [
    releaseAll(1, 1),
    release("y", { token: 1 }),
    release("y", { lease: 1 }),
    forceRelease("y"),
    cancel("q1", 1),
    expire(1),
  ];
  for (const end of ends) {
    const state = replicaWithLeases();
    grantAtOnce(state, acquireAll(1, ["x", "y", "z"]), "q1");
    enqueue(state, acquireAll(2, "x"), "q2");
    enqueue(state, acquireAll(3, "z"), "q3");
    const { waitResults: responses } = applyEntry(state, end);
    assert.equal(responses, [
      ["q2", granted(2, 2)],
      ["q3", granted(3, 3)],
    ]);
    assert.equal([holdersOn(state, "x"), holdersOn(state, "y"), holdersOn(state, "z")], [["bert 2"], [], ["carl 3"]]);
    assert.is(state.table.grants.has(1 as never), false);
  }
});

test("an implicit lease ends with its grant, on all locks", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, ["x", "y"], { ttl: 5_000 }));
  assert.equal(applyEntry(state, release("x", { token: 1 })).changes, [{ type: "ended", lease: implicitLeaseId(1) }]);
  assert.is(state.table.leases.size, 4);
});

test.run();
