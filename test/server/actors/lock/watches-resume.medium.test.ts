// Resuming a watch after a disconnect: no event is missed or sent twice, and a watch that cannot resume gets a clear
// response.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Effect } from "../../../../src/actors/core/actor.ts";
import { leaseId, logIndex } from "../../../../src/actors/core/scalars.ts";
import type { LockEvent, WatchOptions } from "../../../../src/actors/formats/operations.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { type Losses, lastLoss, lossesMax, noteLoss } from "../../../../src/actors/lock/watch/dropped-events.ts";
import { eventsKept, pageEventsMax, progressEntries } from "../../../../src/actors/lock/watch/watches.ts";
import { fc } from "../../../support/fast-check.ts";
import { applyNext, receive, replica, snapshotOf, writeCommand } from "./build.ts";
import {
  acquireAll,
  applyEntry,
  enqueue,
  eventsOfLast,
  eventTexts,
  grantAtOnce,
  proclaim,
  releaseAll,
  replicaWithLeases,
  restoredFrom,
} from "./queue-build.ts";
import { entryOf, steps } from "./random-build.ts";
import { all, eventsOfWrite, newWatchState, read, recordMessages, startWatch, watch } from "./watch-build.ts";

const test = suite("actors/lock: resuming watches");

test("a watch that resumes after a revision gets only later events", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x"));
  grantAtOnce(state, acquireAll(2, "y"));
  applyEntry(state, releaseAll(1, 1));
  for (const [after, expected] of [
    [4, ["granted x anna 1 0", "granted y bert 2 0", "released x anna 1 0"]],
    [5, ["granted y bert 2 0", "released x anna 1 0"]],
    [6, ["released x anna 1 0"]],
    [7, []],
  ] as const) {
    const responses = recordMessages(newWatchState(), watch(state, all, after, after));
    assert.equal(eventTexts(recordMessages(newWatchState(), watch(state, all, after, 1)).events), expected);
    assert.is(responses.events.length, 0, "no events for another call");
  }
  assert.equal(eventTexts(recordMessages(newWatchState(), watch(state, { lock: "y" }, 4)).events), [
    "granted y bert 2 0",
  ]);
});

test("a watch that resumes ahead of this node gets events when the node has caught up, and none twice", () => {
  const state = replicaWithLeases();
  const responses = startWatch(state, all, 6);
  assert.equal([responses.events, responses.revision, responses.isTooOld], [[], 6, false]);
  assert.equal(eventsOfWrite(state, acquireAll(1, "x")), []);
  assert.equal(eventsOfWrite(state, acquireAll(2, "y")), []);
  assert.equal(eventsOfWrite(state, acquireAll(3, "z")), ["granted z carl 3 0"]);
});

test("a watch cannot resume after a revision whose events have been dropped, and gets the oldest possible one", () => {
  const state = replicaWithLeases();
  for (let at = 0; at < eventsKept / 2 + 2; at += 1) {
    grantAtOnce(state, acquireAll(1, "x"));
    applyNext(state, writeCommand(state, releaseAll(1, at + 1)));
  }
  // Four leases were opened. The first four events, of one revision each, have been dropped.
  assert.equal(watch(state, all, 7), [
    { type: "send", to: "gateway", message: { type: "watchTooOld", call: 1, oldest: 8 } },
  ]);
  assert.is(state.watching.watchers.size, 0);
  const responses = startWatch(state, all, 8);
  assert.equal(
    [responses.events.length, responses.events[0]?.revision, responses.revision],
    [eventsKept, 9, state.table.index],
  );
});

test("large events are dropped sooner, so that the buffer is bounded", () => {
  const state = replicaWithLeases();
  const metadata = "m".repeat(4_000);
  for (let token = 1; token <= 2_500; token += 1) {
    grantAtOnce(state, acquireAll(1, "x", { metadata }));
    applyNext(state, writeCommand(state, releaseAll(1, token)));
  }
  assert.ok(state.watching.characters <= 8_000_000);
  assert.is(recordMessages(newWatchState(), watch(state, all, 5)).isTooOld, true);
});

test("missed events come in pages, each with its revision", () => {
  const state = replicaWithLeases();
  for (let at = 0; at < 2 * pageEventsMax + 1; at += 1) grantAtOnce(state, acquireAll(1, `lock ${at}`));
  const revisions: number[] = [];
  for (let effects = watch(state, all, 4); effects.length > 0;) {
    const responses = recordMessages(newWatchState(), effects);
    revisions.push(responses.revision);
    assert.is(responses.events.at(-1)?.revision, responses.revision);
    effects = receive(state, { type: "continueWatch", call: 1 });
  }
  assert.equal(revisions, [4 + pageEventsMax, 4 + 2 * pageEventsMax, 5 + 2 * pageEventsMax]);
});

test("the watch of a slow consumer ends when its next events have been dropped", () => {
  const state = replicaWithLeases();
  watch(state, all);
  for (let token = 1; token <= eventsKept / 2 + 1; token += 1) {
    grantAtOnce(state, acquireAll(1, "x"));
    applyNext(state, writeCommand(state, releaseAll(1, token)));
  }
  assert.equal(receive(state, { type: "continueWatch", call: 1 }), [
    { type: "send", to: "gateway", message: { type: "watchTooOld", call: 1, oldest: state.watching.oldest } },
  ]);
  assert.is(state.watching.watchers.size, 0);
});

test("an idle watch follows the log closely, so that it can resume at a node that has restarted", () => {
  const state = replicaWithLeases();
  const received = startWatch(state, { lock: "quiet" });
  for (let token = 1; token <= 2 * progressEntries; token += 1) {
    for (const write of [acquireAll(1, "x"), releaseAll(1, token)]) {
      read(state, applyNext(state, writeCommand(state, write)), { received });
      assert.ok(state.table.index - received.revision < progressEntries);
    }
  }
  assert.equal([received.messages, received.events], [5, []]);
});

test("a session without events regularly gets the current revision, so that it can resume there", () => {
  const state = replicaWithLeases();
  startWatch(state, { holder: leaseId(2) });
  const responses = newWatchState();
  for (let token = 1; token <= eventsKept / 8; token += 1) {
    grantAtOnce(state, acquireAll(1, "x"));
    recordMessages(responses, applyNext(state, writeCommand(state, releaseAll(1, token))));
  }
  assert.equal([responses.messages, responses.events, responses.revision], [1, [], state.table.index]);
});

/** Changes 4 KB of metadata of the lock a/x, until the first changes are no longer in the buffer. */
function* largeEvents(state: LockState): Iterable<Effect<"lock">[]> {
  const token = grantAtOnce(state, acquireAll(1, "a/x"));
  for (let count = 0; count < 2_100; count += 1) {
    yield applyNext(state, writeCommand(state, proclaim("a/x", 1, token, "m".repeat(4_000))));
  }
}

test("a watcher without events also gets the current revision after few large events", () => {
  const state = replicaWithLeases();
  const received = startWatch(state, { lock: "a/x/quiet" });
  for (const effects of largeEvents(state)) read(state, effects, { received });
  assert.ok(state.watching.oldest > 4);
  assert.ok(received.revision >= state.watching.oldest);
});

test("dropped events end only the watches that they may have matched", () => {
  const state = replicaWithLeases();
  const slow = recordMessages(newWatchState(), watch(state, { prefix: "b/" }, null, 9), 9);
  for (let count = 0; count < 3 * lossesMax; count += 1) grantAtOnce(state, acquireAll(1, `a/${count}`));
  Array.from(largeEvents(state));
  grantAtOnce(state, acquireAll(2, "b/x"));
  const resumed = (what: WatchOptions["what"]) => {
    const { isTooOld, events } = startWatch(state, what, 4);
    receive(state, { type: "unwatch", call: 1 });
    return isTooOld ? "too old" : events.map(({ lock }) => lock);
  };
  assert.equal([{ prefix: "b/" }, { lock: "b/x" }].map(resumed), [["b/x"], ["b/x"]]);
  for (const what of [all, { prefix: "a" }, { lock: "a/77" }, { lease: leaseId(1) }])
    assert.is(resumed(what), "too old");
  read(state, receive(state, { type: "continueWatch", call: 9 }), { received: slow, call: 9 });
  assert.equal([slow.isTooOld, slow.events.map(({ lock }) => lock)], [false, ["b/x"]]);
});

test("the names of locks that have lost events take bounded memory, and none is missed", async () => {
  const name = fc.string({ unit: fc.constantFrom("a", "b", "c", "/"), minLength: 6, maxLength: 9 });
  await fc.assert(
    fc.property(fc.array(name, { minLength: 3 * lossesMax, maxLength: 4 * lossesMax }), (locks) => {
      const losses: Losses = [];
      for (const [at, lock] of locks.entries()) noteLoss(losses, lock, logIndex(at + 1));
      assert.ok(losses.length <= lossesMax);
      assert.ok(locks.every((lock, at) => lastLoss(losses, [lock]) > at));
      assert.is(lastLoss(losses, ["d"]), 0);
      // Principals lose their events independently, so an older loss can follow a newer one.
      for (const lock of [...locks, "a"]) noteLoss(losses, lock, logIndex(1));
      assert.ok(locks.every((lock, at) => lastLoss(losses, [lock]) > at));
    }),
    { numRuns: 3 },
  );
});

test("after a snapshot was restored, watches that were behind it end and others continue", () => {
  const original = replicaWithLeases();
  grantAtOnce(original, acquireAll(1, "x"));
  const state = replica();
  startWatch(state, all, null, 1);
  startWatch(state, all, 5, 2);
  startWatch(state, all, 9, 3);
  const [slice] = snapshotOf(original);
  assert.ok(slice);
  const effects = receive(state, { type: "restore", slice });
  assert.equal(
    effects.flatMap((effect) =>
      effect.type === "send" && effect.message.type === "watchTooOld" ? [effect.message] : [],
    ),
    [{ type: "watchTooOld", call: 1, oldest: 5 }],
  );
  assert.equal([...state.watching.watchers.keys()], [2, 3]);
  assert.is(recordMessages(newWatchState(), watch(state, all, 4, 4), 4).isTooOld, true);
  assert.equal(
    eventTexts(recordMessages(newWatchState(), applyNext(state, writeCommand(state, acquireAll(2, "y"))), 2).events),
    ["granted y bert 2 0"],
  );
});

test("a watch that was resumed at a node far behind it continues after that node has restored a snapshot", () => {
  const original = replicaWithLeases();
  grantAtOnce(original, acquireAll(1, "x"));
  const state = replicaWithLeases(1);
  watch(state, all, 9);
  grantAtOnce(state, acquireAll(1, "y"));
  const [slice] = snapshotOf(original);
  assert.ok(slice);
  receive(state, { type: "restore", slice });
  assert.equal(receive(state, { type: "continueWatch", call: 1 }), []);
});

test("two nodes send the same events with the same revisions after a snapshot was restored", () => {
  const original = replicaWithLeases();
  grantAtOnce(original, acquireAll(1, ["x", "y"]));
  enqueue(original, acquireAll(2, "x"), "q2");
  const other = restoredFrom(original);
  for (const state of [original, other]) startWatch(state, all, state.table.index);
  const command = writeCommand(original, releaseAll(1, 1));
  assert.equal(
    recordMessages(newWatchState(), applyNext(other, command)),
    recordMessages(newWatchState(), applyNext(original, command)),
  );
});

test("a client that reconnects or reads slowly gets every event once and in order", async () => {
  await fc.assert(
    fc.property(steps(40), fc.array(fc.integer({ min: 0, max: 5 }), { minLength: 10 }), (history, breaks) => {
      const state = replicaWithLeases(4);
      const received = startWatch(state);
      const expected: LockEvent[] = [];
      /** Whether the watcher has a page that it has not completely read. */
      let isReading = false;
      const readOn = (): void => {
        if (!state.watching.watchers.has(1)) read(state, watch(state, all, received.revision), { received });
        else if (isReading) read(state, receive(state, { type: "continueWatch", call: 1 }), { received });
        isReading = false;
      };
      for (const [place, step] of history.entries()) {
        const doing = breaks[place % breaks.length] ?? 0;
        if (doing < 2 && !isReading) receive(state, { type: "unwatch", call: 1 });
        else if (doing < 4) readOn();
        const before = received.messages;
        recordMessages(received, applyNext(state, entryOf(state, step)));
        if (received.messages > before) isReading = true;
        expected.push(...eventsOfLast(state).filter(({ kind }) => kind !== "deadlock"));
      }
      readOn();
      assert.equal(received.events, expected);
    }),
    { numRuns: 100 },
  );
});

test.run();
