// The lock-delay: a lock whose grant ended without a release stays unavailable for a while.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Command } from "../../../../src/actors/core/messages.ts";
import { fencingToken, requestId } from "../../../../src/actors/core/scalars.ts";
import type { EventKind, Write } from "../../../../src/actors/formats/operations.ts";
import { delayAlarm, waitAlarm } from "../../../../src/actors/rules/alarms.ts";
import { acquire, acquireUnder, expire, implicitLeaseId, release } from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  applyEntry,
  blockerWithoutHolder,
  busy,
  cancel,
  endLease,
  enqueue,
  eventOf,
  eventTexts,
  forceRelease,
  grantAtOnce,
  granted,
  heldBy,
  holdersOn,
  onlyResponse,
  permits,
  queued,
  releaseAll,
  replicaWithLeases,
  shared,
} from "./queue-build.ts";
import { as, play, type Step, testCases } from "./steps.ts";

const test = suite("actors/lock: lock-delay");

const delayOf = (lock: string, token: number) => delayAlarm(lock, fencingToken(token));

/** Anna has lost a lock, token 1, which starts its lock-delay of 5 seconds. */
const lost = (wanted: Parameters<typeof acquireAll>[1] = "x"): readonly Step[] => [
  [acquireAll(1, wanted, { delay: 5_000 }), "granted"],
  [expire(1), null],
];

test("the lock-delay starts whenever a grant ends without a release", () => {
  const ways: readonly (readonly [Write | Command, EventKind, unknown[], string])[] = [
    [expire(1), "expired", [{ type: "ended", lease: 1 }], ""],
    [endLease(1), "revoked", [{ type: "ended", lease: 1 }], ""],
    [forceRelease("x", null, "stuck"), "forced", [], "stuck"],
  ];
  for (const [way, how, changes, text] of ways) {
    const state = replicaWithLeases();
    grantAtOnce(state, acquireAll(1, "x", { delay: 5_000 }));
    enqueue(state, acquireAll(2, "x"), "q2");
    const effects = applyEntry(state, way);
    assert.equal(effects.waitResults, []);
    assert.equal(effects.changes, [{ type: "alarmSet", alarm: delayOf("x", 1), span: 5_000 }, ...changes]);
    assert.equal(effects.events, [
      eventOf(how, 7, { text, queue: 1 }),
      eventOf("delayed", 7, { span: 5_000, queue: 1 }),
    ]);
    assert.equal(holdersOn(state, "x"), []);
  }
});

test("a released lock has no lock-delay, however it is released", () => {
  for (const way of [releaseAll(1, 1), release("x", { token: 1 }), cancel("q1", 1)]) {
    const state = replicaWithLeases();
    grantAtOnce(state, acquireAll(1, "x", { delay: 5_000 }), "q1");
    enqueue(state, acquireAll(2, "x"), "q2");
    assert.equal(applyEntry(state, way).waitResults, [["q2", granted(2, 2)]]);
    assert.is(state.table.delays.size, 0);
  }
});

test("after the lock-delay the next request is granted, and watchers get `available`", () => {
  const state = play(lost());
  enqueue(state, acquireAll(2, "x"), "q2");
  assert.equal(applyEntry(state, alarmEntry(delayOf("x", 1))), {
    result: null,
    waitResults: [["q2", granted(2, 2)]],
    changes: [
      { type: "alarmCancelled", alarm: delayOf("x", 1) },
      { type: "alarmCancelled", alarm: waitAlarm(requestId("q2")) },
    ],
    events: [eventOf("available", 8, { queue: 1 }), eventOf("granted", 8, { lease: 2 })],
  });
  assert.is(state.table.delays.size, 0);
});

test("the end of a lock-delay is void in another term, and counts only once", () => {
  const state = play(lost());
  assert.equal(applyEntry(state, alarmEntry(delayOf("x", 1), 1), undefined, 2), onlyResponse(null));
  assert.is(state.table.delays.size, 1);
  assert.is(applyEntry(state, alarmEntry(delayOf("x", 1), 2), undefined, 2).events.length, 1);
  assert.equal(applyEntry(state, alarmEntry(delayOf("x", 1), 2), undefined, 2), onlyResponse(null));
});

test("a grant with an implicit lease also has a lock-delay when it expires", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x", { ttl: 5_000, delay: 2_000 }));
  const effects = applyEntry(state, expire(implicitLeaseId(1)));
  assert.equal(effects.changes, [
    { type: "alarmSet", alarm: delayOf("x", 1), span: 2_000 },
    { type: "ended", lease: implicitLeaseId(1) },
  ]);
  assert.equal(eventTexts(effects.events), ["expired x anna 1 0", "delayed x anna 1 0"]);
});

test("requests can wait for a lock of the older interfaces, and are granted when it is released or lost", () => {
  for (const end of [release("x", { token: 1 }), expire(implicitLeaseId(1))]) {
    const state = replicaWithLeases();
    grantAtOnce(state, acquire("x", "anna"));
    enqueue(state, acquireAll(2, "x"), "q2");
    const effects = applyEntry(state, end);
    assert.equal(effects.waitResults, [["q2", granted(2, 2)]]);
    assert.equal(effects.changes, [
      { type: "ended", lease: implicitLeaseId(1) },
      { type: "alarmCancelled", alarm: waitAlarm(requestId("q2")) },
    ]);
  }
});

const delayed = { delayed: 5_000, by: 1 };

testCases(test, {
  "without a lock-delay, a lost lock goes to the next request at once": [
    [acquireAll(1, "x"), "granted"],
    [acquireAll(2, "x"), "queued"],
    [forceRelease("x"), "forced", { q2: granted(2, 2) }],
  ],
  "a request for a lock in a lock-delay learns of the delay, and may wait for its end": [
    ...lost(),
    [as("now", acquireAll(2, "x", { wait: 0 })), busy(blockerWithoutHolder("x", delayed))],
    [acquireAll(2, "x"), queued(1, blockerWithoutHolder("x", { ...delayed, queue: 1 }))],
  ],
  "the previous holder also waits for the end of the lock-delay": [
    [acquireAll(1, "x", { delay: 5_000 }), "granted"],
    [forceRelease("x"), "forced"],
    [acquireAll(1, "x", { wait: 0 }), "busy"],
  ],
  "a grant of several locks starts a separate lock-delay for each": [
    ...lost(["x", "y"]),
    [acquireAll(2, ["x", "y"]), "queued"],
    [alarmEntry(delayOf("x", 1)), null],
    [alarmEntry(delayOf("y", 1)), null, { q2: granted(2, 2) }],
  ],
  "a lost permit stays unavailable during its lock-delay, while the others can be used": [
    [acquireAll(2, permits("s", 1, 3)), "granted"],
    [acquireAll(1, permits("s", 2, 3), { delay: 5_000 }), "granted"],
    [expire(1), null],
    [as("now", acquireAll(3, permits("s", 1, 3), { wait: 0 })), busy(heldBy("s", 2, 1))],
    [acquireAll(3, permits("s", 1, 3)), "queued"],
    [releaseAll(2, 1), "released", { q3: granted(3, 3) }],
    [acquireAll(4, permits("s", 2, 3)), "queued"],
    [alarmEntry(delayOf("s", 2)), null, { q4: granted(4, 4) }],
  ],
  "a semaphore keeps its total number of permits during a lock-delay": [
    ...lost(permits("s", 1, 3)),
    [as("other", acquireAll(2, permits("s", 1, 4))), { type: "limitDiffers", lock: "s", limit: 3 }],
    [acquireAll(2, permits("s", 2, 3)), granted(2, 2)],
  ],
  "during the lock-delay of a shared grant the lock can be shared, but not acquired exclusively": [
    ...lost(shared("x")),
    [acquireAll(2, shared("x")), granted(2, 2)],
    [acquireAll(3, "x"), "queued"],
    [releaseAll(2, 2), "released"],
    [alarmEntry(delayOf("x", 1)), null, { q3: granted(3, 3) }],
  ],
  "the longest of several lock-delays is reported, and all must end": [
    [acquireAll(1, shared("x"), { delay: 9_000 }), "granted"],
    [acquireAll(2, shared("x"), { delay: 3_000 }), "granted"],
    [expire(1), null],
    [expire(2), null],
    [acquireAll(3, "x"), queued(1, blockerWithoutHolder("x", { delayed: 9_000, by: 1, queue: 1 }))],
    [alarmEntry(delayOf("x", 1)), null],
    [alarmEntry(delayOf("x", 2)), null, { q3: granted(3, 3) }],
  ],

  // The older interfaces, with the same locks.
  "the older interfaces report a lock-delay as such, not as a holder": [
    ...lost(),
    [acquire("x", "bert"), busy(blockerWithoutHolder("x", delayed))],
    [acquireUnder(2, "x", "bert"), busy(blockerWithoutHolder("x", delayed))],
    [alarmEntry(delayOf("x", 1)), null],
    [acquireUnder(2, "x", "bert"), granted(2, 2)],
  ],
  "the older interfaces report that other requests wait for a free lock": [
    [acquireAll(1, "y"), "granted"],
    [acquireAll(2, ["x", "y"], { wait: 7_000 }), "queued"],
    [acquire("x", "carl"), busy(blockerWithoutHolder("x", { queue: 1 }))],
    [acquireUnder(3, "x", "carl"), busy(blockerWithoutHolder("x", { queue: 1 }))],
  ],
  "the older interfaces show the oldest holder of a shared lock": [
    [acquireAll(1, shared("x")), "granted"],
    [acquireAll(2, shared("x")), "granted"],
    [acquire("x", "carl"), { type: "held", holder: heldBy("x", 1, 1).holder }],
    [acquireUnder(1, "x", "anna"), { type: "held", holder: heldBy("x", 1, 1).holder }],
  ],
});

test.run();
