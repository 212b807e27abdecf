// What the lock actor reports for the metrics: waiting and holding times, lost leases, deadlocks and queues.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { countOf, sumMsOf } from "../../../../src/actors/collections/histogram.ts";
import type { Audience, Command } from "../../../../src/actors/core/messages.ts";
import { instant, requestId } from "../../../../src/actors/core/scalars.ts";
import type { Write } from "../../../../src/actors/formats/operations.ts";
import { lock } from "../../../../src/actors/lock/receive.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { queueLength } from "../../../../src/actors/lock/table/queue-table.ts";
import { mark, momentOf, timelineFrom } from "../../../../src/actors/lock/table/timeline.ts";
import { waitAlarm } from "../../../../src/actors/rules/alarms.ts";
import { isNumbers } from "../../../../src/host/control.ts";
import { fc } from "../../../support/fast-check.ts";
import { expire, nextEntry, receive, replica, snapshotOf, writeCommand } from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  applyEntry,
  cancel,
  endLease,
  forceRelease,
  releaseAll,
  replicaWithLeases,
} from "./queue-build.ts";
import { entryOf, steps } from "./random-build.ts";

const test = suite("actors/lock: statistics");

type Step = readonly [moment: number, entry: Write | Command, as?: string];

const isCommand = (entry: Write | Command): entry is Command => entry.type === "expire" || entry.type === "alarm";

function play(history: readonly Step[], state = replicaWithLeases(6), audience: Audience = "proposer"): LockState {
  for (const [moment, entry, as] of history) {
    const command = isCommand(entry) ? entry : writeCommand(state, entry, as === undefined ? {} : { as });
    receive(state, { type: "apply", entries: [nextEntry(state, command)], audience }, instant(moment));
  }
  return state;
}

/** The number and the sum of the durations in each histogram that has any. */
const durationsOf = (state: LockState) =>
  Object.fromEntries(
    Object.entries(lock.inspect(state)).flatMap(([key, value]) =>
      isNumbers(value) && countOf(value) > 0 ? [[key, [countOf(value), sumMsOf(value)]]] : [],
    ),
  );

test("a wait lasts from the entry that queues the request until its outcome", () => {
  const state = play([
    [100, acquireAll(1, "x")],
    [110, acquireAll(2, "x")],
    [120, acquireAll(3, "x"), "late"],
    [130, acquireAll(4, "x"), "unwanted"],
    [140, acquireAll(5, "x")],
    [200, alarmEntry(waitAlarm(requestId("late")))],
    [300, cancel("unwanted", 4)],
    [400, endLease(5)],
    [500, releaseAll(1, 1)],
  ]);
  assert.equal(durationsOf(state), {
    waitsGranted: [1, 390],
    waitsTimedOut: [1, 80],
    waitsCancelled: [1, 170],
    waitsLeaseEnded: [1, 260],
    holdsReleased: [1, 400],
  });
});

test("a hold lasts from the grant to its end, and counts once for all its locks", () => {
  const state = play([
    [100, acquireAll(1, ["a", "b"])],
    [110, acquireAll(2, "a")],
    [120, acquireAll(3, "c")],
    [130, acquireAll(4, "d")],
    [1_000, expire(1)],
    [1_500, releaseAll(2, 4)],
    [2_000, endLease(3)],
    [3_000, forceRelease("d")],
  ]);
  assert.equal(durationsOf(state), {
    waitsGranted: [1, 890],
    holdsReleased: [1, 500],
    holdsExpired: [1, 900],
    holdsRevoked: [1, 1_880],
    holdsForced: [1, 2_870],
  });
  assert.is(lock.inspect(state).leasesExpired, 1);
});

const tangle: readonly Step[] = [
  [100, acquireAll(1, "a")],
  [100, acquireAll(2, "b")],
  [200, acquireAll(1, "b")],
  [300, acquireAll(2, "a"), "cycle"],
  [400, acquireAll(2, "a"), "cycle"],
  [500, expire(2)],
];

test("a deadlock counts once, also if its request is retried", () => {
  assert.is(lock.inspect(play(tangle)).deadlocksRejected, 1);
});

test("a follower counts nothing, but knows the age of a grant when it leads later", () => {
  for (const audience of ["none", "forwarder"] as const) {
    const state = play(tangle, replicaWithLeases(), audience);
    const { deadlocksRejected, leasesExpired } = lock.inspect(state);
    assert.equal([durationsOf(state), deadlocksRejected, leasesExpired], [{}, 0, 0]);
    assert.equal(durationsOf(play([[700, releaseAll(1, 1)]], state)), { holdsReleased: [1, 600] });
  }
});

test("grants and waiting requests of a snapshot count from when it was restored", () => {
  const state = replica();
  for (const slice of snapshotOf(play(tangle.slice(0, 3)))) receive(state, { type: "restore", slice }, instant(5_000));
  play([[5_300, releaseAll(2, 2)]], state);
  assert.equal(durationsOf(state), { waitsGranted: [1, 300], holdsReleased: [1, 300] });
});

test("the actor reports since when its oldest request waits", () => {
  const state = play([[100, acquireAll(1, "x")]]);
  const since = (...history: readonly Step[]) => lock.inspect(play(history, state)).waitingSince;
  assert.is(since(), "never");
  assert.is(since([200, acquireAll(2, "x")], [300, acquireAll(3, "x")]), 200);
  assert.is(since([400, releaseAll(1, 1)]), 300);
});

test("a candidate is no long wait, and hides none behind it", () => {
  const candidate = (lease: number) => ({ ...acquireAll(lease, "x"), isElection: true as const });
  const state = play([[100, candidate(1)]]);
  const since = (...history: readonly Step[]) => lock.inspect(play(history, state)).waitingSince;
  assert.is(since([200, candidate(2)]), "never");
  assert.is(since([300, acquireAll(3, "x")]), 300);
});

test("the length of the longest queue is right after every entry", async () => {
  await fc.assert(
    fc.property(steps(), (history) => {
      const state = replicaWithLeases();
      for (const step of history) {
        applyEntry(state, entryOf(state, step));
        const lengths = state.table.queues.keys().map((name) => queueLength(state.table, name));
        assert.is(lock.inspect(state).queueLengthMax, Math.max(0, ...lengths));
      }
    }),
    { numRuns: 100 },
  );
});

test("a timeline stays small, and an age is at most 1/32 too high", () => {
  const timeline = timelineFrom(instant(0));
  const moments = [0];
  let now = 0;
  for (let value = 1; value <= 200_000; value += 1) {
    // Bursts, with pauses of up to an hour.
    now += value % 9_973 === 0 ? value * 18 : (value % 7) / 10;
    moments.push(now);
    mark(timeline, value, instant(now));
  }
  assert.ok(timeline.values.length < 2_000, String(timeline.values.length));
  const isWrong = (moment: number, value: number): boolean => {
    const error = moment - momentOf(timeline, value);
    return error < 0 || error > (now - moment) / 32;
  };
  assert.is(moments.findIndex(isWrong), -1);
});

test.run();
