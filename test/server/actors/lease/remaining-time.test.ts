// Remaining times in results that name a holder, a lock-delay or a lease.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, leaseId, millis, requestId, wallTime } from "../../../../src/actors/core/scalars.ts";
import {
  type Blocker,
  type GrantView,
  type Holder,
  type LockView,
  needsRemainingTime,
  type Result,
} from "../../../../src/actors/formats/operations.ts";
import { type TimeLeft, withRemainingTime } from "../../../../src/actors/lease/remaining-time.ts";
import { delayAlarm } from "../../../../src/actors/rules/alarms.ts";
import { alarmSet, changed, leader, node, passTime, receive, renewedResult, results } from "./build.ts";

const test = suite("actors/lease: remaining times");

/** Lease n has n milliseconds left. The lock-delay of grant n on lock x has 1 000 + n. */
const left: TimeLeft = {
  ofLease: (lease) => millis(lease),
  ofAlarm: (alarm) => millis([41, 42].find((token) => alarm === delayAlarm("x", fencingToken(token))) ?? -2_000),
};

const holder = (lease: number, remaining = 0): Holder => ({
  owner: "anna",
  lease: leaseId(lease),
  token: fencingToken(1),
  ttl: millis(9_000),
  grantedAt: wallTime(0),
  remaining: millis(remaining),
});

const grant = (lease: number, remaining = 0): GrantView => ({
  ...holder(lease, remaining),
  mode: "shared",
  permits: 1,
  limit: 0,
  context: "",
  delay: millis(0),
  metadata: "",
  yielding: null,
});

const view = (filled: { grants: readonly GrantView[]; delayed: Record<number, number> }): LockView => ({
  lock: "x",
  grants: filled.grants,
  delays: Object.entries(filled.delayed).map(([token, remaining]) => ({
    token: fencingToken(Number(token)),
    owner: "anna",
    how: "expired",
    delay: millis(5_000),
    remaining: millis(remaining),
  })),
  queue: 2,
});

const blocker = (of: Partial<Blocker>): Blocker => ({
  lock: "x",
  holder: null,
  metadata: "",
  delayed: null,
  delayedBy: null,
  queue: 1,
  ...of,
});

const leaseView = (lease: number, remaining: number) => ({
  lease: leaseId(lease),
  owner: "anna",
  ttl: millis(9_000),
  remaining: millis(remaining),
  metadata: "",
  locks: 1,
  waiting: 0,
});

/** Results of the lock actor, and the same results with remaining times. */
const rows: readonly (readonly [Result, Result])[] = [
  ...(["held", "locked", "staleToken", "heldByAnotherLease", "heldByAnotherOwner"] as const).map(
    (type) =>
      [
        { type, holder: holder(5) },
        { type, holder: holder(5, 5) },
      ] as const,
  ),
  [
    { type: "queued", position: 3, blocker: blocker({ holder: holder(5) }) },
    { type: "queued", position: 3, blocker: blocker({ holder: holder(5, 5) }) },
  ],
  [
    { type: "busy", blocker: blocker({ delayed: millis(5_000), delayedBy: fencingToken(41) }) },
    { type: "busy", blocker: blocker({ delayed: millis(41), delayedBy: fencingToken(41) }) },
  ],
  [
    { type: "lockView", lock: view({ grants: [grant(5), grant(6)], delayed: { 41: 0, 42: 0 } }) },
    { type: "lockView", lock: view({ grants: [grant(5, 5), grant(6, 6)], delayed: { 41: 41, 42: 42 } }) },
  ],
  [
    {
      type: "lockList",
      locks: [view({ grants: [], delayed: {} }), view({ grants: [], delayed: { 42: 0 } })],
      next: "y",
    },
    {
      type: "lockList",
      locks: [view({ grants: [], delayed: {} }), view({ grants: [], delayed: { 42: 42 } })],
      next: "y",
    },
  ],
  [
    { type: "leaseList", leases: [leaseView(5, 0), leaseView(6, 0)], next: null },
    { type: "leaseList", leases: [leaseView(5, 5), leaseView(6, 6)], next: null },
  ],
];

test("results that name a holder, a lock-delay or a lease get their remaining times", () => {
  for (const [before, filled] of rows) {
    assert.ok(needsRemainingTime(before), before.type);
    assert.equal(withRemainingTime(before, left), filled);
  }
});

test("other results need no remaining time", () => {
  const none: Result[] = [
    { type: "queued", position: 2, blocker: blocker({}) },
    { type: "busy", blocker: blocker({ queue: 7 }) },
    { type: "lockView", lock: view({ grants: [], delayed: {} }) },
    { type: "lockList", locks: [view({ grants: [], delayed: {} })], next: null },
    { type: "leaseList", leases: [], next: null },
    { type: "granted", lease: leaseId(1), token: fencingToken(1), ttl: millis(9_000) },
    { type: "free" },
    { type: "waitTimedOut" },
    { type: "refused", refusal: "overloaded" },
    renewedResult(1),
  ];
  for (const before of none) {
    assert.not(needsRemainingTime(before), before.type);
    assert.is(withRemainingTime(before, left), before);
  }
});

test("a lock-delay counts from when the leader started its timer; without timers it is complete", () => {
  const busy = { type: "busy", blocker: blocker({ delayed: millis(1), delayedBy: fencingToken(4) }) } as const;
  const complete = { type: "addRemainingTime", results: [{ requestId: requestId("r"), result: busy }] } as const;
  const responses = (delayed: number) =>
    results(["r", { ...busy, blocker: { ...busy.blocker, delayed: millis(delayed) } }]);
  const set = changed(alarmSet(delayAlarm("x", fencingToken(4)), 1_000));

  const timed = leader();
  receive(timed, set);
  passTime(timed, 300);
  assert.equal(receive(timed, complete), [responses(700)]);
  passTime(timed, 1_500);
  assert.equal(receive(timed, complete), [responses(0)]);

  const untimed = node();
  receive(untimed, set);
  untimed.now = 300;
  assert.equal(receive(untimed, complete), [responses(1_000)]);
  assert.equal(receive(leader(), complete), [responses(0)], "a lock-delay that has ended has no remaining time");
});

test.run();
