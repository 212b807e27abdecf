// Yield requests, force-releases, and the metadata of grants.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, requestId } from "../../../../src/actors/core/scalars.ts";
import { waitAlarm, yieldAlarm } from "../../../../src/actors/rules/alarms.ts";
import { acquire, acquireUnder, expire, implicitLeaseId, release } from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  applyEntry,
  askYield,
  cancel,
  endLease,
  eventOf,
  eventTexts,
  forceRelease,
  grantAtOnce,
  granted,
  heldBy,
  holdersOn,
  proclaim,
  releaseAll,
  replicaWithLeases,
  responseTo,
  shared,
} from "./queue-build.ts";
import { holders, play, type Step, testCases } from "./steps.ts";

const test = suite("actors/lock: yield requests");

const graceOf = (lock: string, token: number) => yieldAlarm(lock, fencingToken(token));

/** Anna holds x, and bert waits for it. */
const held: readonly Step[] = [
  [acquireAll(1, "x"), "granted"],
  [acquireAll(2, "x"), "queued"],
];

test("the holder gets a yield request with its reason and grace period, and keeps its lock", () => {
  const state = play(held);
  assert.equal(applyEntry(state, askYield("x", { reason: "deploy", grace: 3_000 })), {
    result: { type: "yieldAsked", tokens: [1] },
    waitResults: [],
    changes: [],
    events: [eventOf("yieldAsked", 7, { text: "deploy", span: 3_000, queue: 1 })],
  });
  assert.equal(holdersOn(state, "x"), ["anna 1"]);
  assert.equal(state.table.locks.get("x")?.terms?.yielding, { reason: "deploy", grace: 3_000, force: false });
});

test("the grace period is timed only if the release will be forced", () => {
  assert.equal(applyEntry(play(held), askYield("x", { grace: 3_000, force: true })).changes, [
    { type: "alarmSet", alarm: graceOf("x", 1), span: 3_000 },
  ]);
});

test("a holder that does not yield within the grace period is force-released, and the next request is granted", () => {
  const state = play(held);
  applyEntry(state, askYield("x", { reason: "deploy", force: true }));
  const effects = applyEntry(state, alarmEntry(graceOf("x", 1)));
  assert.equal(effects.waitResults, [["q2", granted(2, 2)]]);
  assert.equal(effects.changes, [
    { type: "alarmCancelled", alarm: graceOf("x", 1) },
    { type: "alarmCancelled", alarm: waitAlarm(requestId("q2")) },
  ]);
  assert.equal(
    effects.events.map(({ kind, owner, text }) => [kind, owner, text]),
    [
      ["forced", "anna", "deploy"],
      ["granted", "bert", ""],
    ],
  );
  assert.equal(responseTo(state, acquireAll(1, "x"), "q1"), { type: "grantEnded", token: 1, how: "forced" });
});

test("a holder that yields within the grace period is not force-released, however it releases the lock", () => {
  for (const end of [releaseAll(1, 1), release("x", { token: 1 }), cancel("q1", 1), expire(1), endLease(1)]) {
    const state = play(held);
    applyEntry(state, askYield("x", { force: true }));
    assert.equal(
      applyEntry(state, end).changes.filter(({ type }) => type === "alarmCancelled"),
      [
        { type: "alarmCancelled", alarm: graceOf("x", 1) },
        { type: "alarmCancelled", alarm: waitAlarm(requestId("q2")) },
      ],
    );
    assert.equal(applyEntry(state, alarmEntry(graceOf("x", 1))).events, []);
    assert.equal(holdersOn(state, "x"), ["bert 2"]);
  }
});

test("a second yield request without force cancels the forced release", () => {
  const state = play(held);
  applyEntry(state, askYield("x", { force: true }));
  assert.equal(applyEntry(state, askYield("x", { force: false })).changes, [
    { type: "alarmCancelled", alarm: graceOf("x", 1) },
  ]);
  assert.equal(applyEntry(state, alarmEntry(graceOf("x", 1))).events, []);
  assert.equal(holdersOn(state, "x"), ["anna 1"]);
});

test("the end of a grace period is void in another term, because the span has restarted", () => {
  const state = play(held);
  applyEntry(state, askYield("x", { force: true }));
  assert.equal(applyEntry(state, alarmEntry(graceOf("x", 1), 1), undefined, 2).events, []);
  assert.equal(holdersOn(state, "x"), ["anna 1"]);
});

test("a yield request goes to all holders of a shared lock, or to the given one", () => {
  const state = replicaWithLeases();
  for (const lease of [1, 2, 3]) grantAtOnce(state, acquireAll(lease, shared("x")));
  assert.equal(responseTo(state, askYield("x")), { type: "yieldAsked", tokens: [1, 2, 3] });
  assert.equal(applyEntry(state, askYield("x", { token: 2, force: true })), {
    result: { type: "yieldAsked", tokens: [2] },
    waitResults: [],
    changes: [{ type: "alarmSet", alarm: graceOf("x", 2), span: 5_000 }],
    events: [eventOf("yieldAsked", 9, { lease: 2, text: "please", span: 5_000 })],
  });
  applyEntry(state, alarmEntry(graceOf("x", 2)));
  assert.equal(holdersOn(state, "x"), ["anna 1", "carl 3"]);
});

test("a force-release ends the grant with its reason, and the next request is granted", () => {
  const state = play(held);
  assert.equal(applyEntry(state, forceRelease("x", null, "host is gone")), {
    result: { type: "forced", tokens: [1] },
    waitResults: [["q2", granted(2, 2)]],
    changes: [{ type: "alarmCancelled", alarm: waitAlarm(requestId("q2")) }],
    events: [eventOf("forced", 7, { text: "host is gone", queue: 1 }), eventOf("granted", 7, { lease: 2 })],
  });
  assert.ok(state.table.leases.has(1 as never));
  assert.equal(responseTo(state, releaseAll(1, 1)), { type: "grantEnded", token: 1, how: "forced" });
});

test("an implicit lease ends when its grant is force-released", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquire("x", "anna"));
  assert.equal(applyEntry(state, forceRelease("x")).changes, [{ type: "ended", lease: implicitLeaseId(1) }]);
});

// Metadata.

test("a holder can change the metadata of its grant, and nothing else changes", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, shared("x"), { metadata: "one", delay: 2_000, context: "task" }));
  grantAtOnce(state, acquireAll(2, shared("x")));
  const before = state.table.locks.get("x");
  assert.equal(applyEntry(state, proclaim("x", 1, 1, "two")), {
    result: { type: "proclaimed", token: 1 },
    waitResults: [],
    changes: [],
    events: [eventOf("proclaimed", 7, { text: "two" })],
  });
  assert.equal(state.table.locks.get("x"), { ...before, terms: { ...before?.terms, metadata: "two" } });
  applyEntry(state, proclaim("x", 2, 2, "three"));
  assert.equal(holdersOn(state, "x"), ["anna 1", "bert 2"]);
  assert.equal(eventTexts(applyEntry(state, releaseAll(2, 2)).events), ["released x bert 2 0"]);
  assert.equal(eventTexts(applyEntry(state, releaseAll(1, 1)).events), ["released x anna 1 0"]);
  assert.equal([state.table.locks.size, state.table.locksOf.size, state.table.grants.size], [0, 0, 0]);
});

test("a lease of the older interface still gets its token again after a yield request or a change of metadata", () => {
  for (const change of [askYield("x"), proclaim("x", 1, 1, "leader")]) {
    const state = replicaWithLeases();
    grantAtOnce(state, acquireUnder(1, "x", "anna"));
    applyEntry(state, change);
    assert.equal(responseTo(state, acquireUnder(1, "x", "anna")), granted(1, 1));
  }
});

testCases(test, {
  "yield and force-release do nothing if the lock is free": [
    [askYield("free", { force: true }), { type: "yieldAsked", tokens: [] }, {}, []],
    [forceRelease("free"), { type: "forced", tokens: [] }, {}, []],
  ],
  "yield and force-release do nothing if the token does not match": [
    ...held,
    [askYield("x", { token: 7, force: true }), { type: "yieldAsked", tokens: [] }, {}, []],
    [forceRelease("x", 7), { type: "forced", tokens: [] }, {}, []],
  ],
  "a force-release ends one grant of a shared lock, or all of them": [
    [acquireAll(1, shared("x")), "granted"],
    [acquireAll(2, shared("x")), "granted"],
    [acquireAll(3, shared("x")), "granted"],
    [forceRelease("x", 2), { type: "forced", tokens: [2] }],
    holders("x", "anna 1", "carl 3"),
    [forceRelease("x"), { type: "forced", tokens: [1, 3] }],
    holders("x"),
  ],
  "metadata can be changed only by the lease of a grant that still exists": [
    ...held,
    [proclaim("x", 2, 1, "!"), { type: "heldByAnotherLease", holder: heldBy("x", 1, 1).holder }],
    [proclaim("x", 1, 7, "!"), { type: "staleToken", holder: heldBy("x", 1, 1).holder }],
    [proclaim("free", 1, 1, "!"), { type: "notHeld" }],
    ({ table }) => assert.is(table.locks.get("x")?.terms, undefined),
  ],
});

test.run();
