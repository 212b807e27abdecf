// The minimum hold: a lock stays unavailable until some time after its grant, even if the grant ends earlier.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { alarmsOf } from "../../../../src/actors/lock/rules/commands.ts";
import { expire } from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  applyEntry,
  cancel,
  countdown,
  endLease,
  forceRelease,
  onlyResponse,
  permits,
  releaseAll,
  restoredFrom,
} from "./queue-build.ts";
import { play, type Step, testCases } from "./steps.ts";

const test = suite("actors/lock: minimum hold");

const hold = 60_000;
/** Anna holds x with a minimum hold, and bert waits for it. */
const held = (delay = 0): readonly Step[] => [
  [acquireAll(1, "x", { hold, delay }), "granted"],
  [acquireAll(2, "x"), "queued"],
];
const released: Step = [releaseAll(1, 1), "released"];
const [holdPassed, delayPassed] = [countdown("h:1:x", 0), alarmEntry("d:1:x")];
const next = { q2: "granted" } as const;
const forced = (...tokens: number[]) => ({ type: "forced", tokens });

testCases(test, {
  "it outlasts a release": [...held(), released, [countdown("h:1:x", 1), null], [holdPassed, null, next]],
  "it outlasts an expiry": [...held(), [expire(1), null], [holdPassed, null, next]],
  "it outlasts a revocation": [...held(), [endLease(1), "leaseClosed"], [holdPassed, null, next]],
  "it outlasts a shorter lock-delay": [...held(5), [expire(1), null], [delayPassed, null], [holdPassed, null, next]],
  "a longer lock-delay outlasts it": [...held(5), [expire(1), null], [holdPassed, null], [delayPassed, null, next]],
  "a release starts no lock-delay": [...held(5), released, [holdPassed, null, next]],
  "a grant that outlasts it ends as usual": [...held(), [holdPassed, null], [releaseAll(1, 1), "released", next]],
  "a cancel ends it with the grant": [...held(), [cancel("q1", 1), "cancelled", next]],
  "a cancel after the release does not end it": [...held(), released, [cancel("q1", 1), "cancelled"]],
  "a force-release ends it with the grant": [...held(), [forceRelease("x", null), forced(1), next]],
  "a force-release ends it after the release": [...held(), released, [forceRelease("x", null), forced(1), next]],
  "a force-release with a token ends only that of this grant": [
    ...held(),
    released,
    [forceRelease("x", 7), forced()],
    [forceRelease("x", 1), forced(1), next],
  ],
  "a force-release leaves the lock-delay": [
    ...held(5),
    [expire(1), null],
    [forceRelease("x", null), forced(1)],
    [delayPassed, null, next],
  ],
  "a force-release finds it among lock-delays, and its permits count once": [
    [acquireAll(1, permits("x", 1, 3), { hold: 1, delay: 5 }), "granted"],
    [acquireAll(2, permits("x", 1, 3), { delay: 9 }), "granted"],
    [expire(1), null],
    [expire(2), null],
    [acquireAll(3, permits("x", 1, 3)), "granted"],
    [forceRelease("x", null), forced(3, 1)],
  ],
});

test("it begins when a waiting request is granted, on each of its locks", () => {
  const state = play([
    [acquireAll(1, "x"), "granted"],
    [acquireAll(2, ["x", "y"], { hold }), "queued"],
  ]);
  assert.equal(applyEntry(state, releaseAll(1, 1)).changes, [
    { type: "alarmCancelled", alarm: "w:q2" },
    { type: "alarmSet", alarm: "h:2:x", span: hold },
    { type: "alarmSet", alarm: "h:2:y", span: hold },
  ]);
  assert.equal(applyEntry(state, releaseAll(2, 2)).changes, [], "the release does not restart it");
});

test("a repeated or older countdown has no effect", () => {
  const state = play([...held(), released, [countdown("h:1:x", 500), null]]);
  for (const left of [500, 900]) assert.equal(applyEntry(state, countdown("h:1:x", left)), onlyResponse(null));
});

test("a snapshot contains what is left of it, before and after the release", () => {
  for (const rest of [[], [released]]) {
    const state = play([[acquireAll(1, "x", { hold }), "granted"], [countdown("h:1:x", 500), null], ...rest]);
    assert.equal([...alarmsOf(restoredFrom(state).table)], [{ type: "alarmSet", alarm: "h:1:x", span: 500 }]);
  }
});

test.run();
