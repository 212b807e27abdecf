import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Instant, instant, millis } from "../../../src/actors/core/scalars.ts";
import { createTimers, now } from "../../../src/host/timers.ts";

/** Timers with a manual clock. */
function setUp({ random = 0 } = {}) {
  let time = 0;
  let alarmsSet = 0;
  const alarms = new Map<object, { at: number; ring: () => void }>();
  const due: string[] = [];
  const timers = createTimers<string>(
    {
      now: (): Instant => instant(time),
      random: () => random,
      alarm: (span, ring) => {
        const key = {};
        alarmsSet++;
        alarms.set(key, { at: time + span, ring });
        return () => alarms.delete(key);
      },
    },
    (timer) => due.push(timer),
  );
  const moveTo = (target: number): void => {
    for (;;) {
      const next = [...alarms].filter(([, { at }]) => at <= target).sort(([, a], [, b]) => a.at - b.at)[0];
      if (next === undefined) break;
      const [key, { at, ring }] = next;
      alarms.delete(key);
      time = Math.max(time, at);
      ring();
    }
    time = target;
  };
  return { timers, due, moveTo, alarmsSet: () => alarmsSet, alarmsOpen: () => alarms.size };
}

const exactly = (span: number) => ({ min: millis(span), max: millis(span) });

test("a timer expires once, at its deadline and not before", () => {
  const { timers, due, moveTo } = setUp();
  timers.set("election", exactly(100));
  moveTo(99);
  assert.equal(due, []);
  moveTo(100);
  assert.equal(due, ["election"]);
  assert.is(timers.take("election"), 0);
  assert.is(timers.take("election"), null);
  moveTo(1000);
  assert.equal(due, ["election"]);
});

test("a timer that is set again expires only at its last deadline", () => {
  const { timers, due, moveTo } = setUp();
  timers.set("election", exactly(100));
  moveTo(60);
  timers.set("election", exactly(100));
  moveTo(159);
  assert.equal(due, []);
  moveTo(160);
  assert.equal(due, ["election"]);
});

test("a timer that is set to an earlier deadline expires at that deadline", () => {
  const { timers, due, moveTo } = setUp();
  timers.set("deadline", exactly(1000));
  timers.set("deadline", exactly(10));
  moveTo(10);
  assert.equal(due, ["deadline"]);
});

test("a timer that is set to an earlier deadline cancels its previous alarm", () => {
  const { timers, alarmsOpen } = setUp();
  timers.set("deadline", exactly(1000));
  timers.set("deadline", exactly(10));
  assert.is(alarmsOpen(), 1);
});

test("postponing a timer sets no new alarm", () => {
  const { timers, due, moveTo, alarmsSet } = setUp();
  for (let heartbeat = 0; heartbeat < 1000; heartbeat++) {
    timers.set("election", exactly(100));
    moveTo((heartbeat + 1) / 20);
  }
  assert.is(alarmsSet(), 1);
  moveTo(200);
  assert.equal(due, ["election"]);
  assert.is(alarmsSet(), 2);
});

test("the deadline is random between min and max", () => {
  const { timers, due, moveTo } = setUp({ random: 0.5 });
  timers.set("election", { min: millis(100), max: millis(200) });
  moveTo(149);
  assert.equal(due, []);
  moveTo(150);
  assert.equal(due, ["election"]);
});

test("a cancelled timer does not expire", () => {
  const { timers, due, moveTo } = setUp();
  timers.set("retry", exactly(10));
  timers.cancel("retry");
  moveTo(1000);
  assert.equal(due, []);
});

test("a timer that is cancelled or reset before its timeout is processed has not expired", () => {
  const { timers, due, moveTo } = setUp();
  timers.set("retry", exactly(10));
  timers.set("deadline", exactly(10));
  moveTo(10);
  timers.cancel("retry");
  timers.set("deadline", exactly(10));
  assert.equal(due, ["retry", "deadline"]);
  assert.is(timers.take("retry"), null);
  assert.is(timers.take("deadline"), null);
  moveTo(20);
  assert.is.not(timers.take("deadline"), null);
});

test("closing the timers cancels all alarms", () => {
  const { timers, alarmsOpen } = setUp();
  timers.set("retry", exactly(10));
  timers.close();
  assert.is(alarmsOpen(), 0);
});

test("the monotonic clock does not follow the wall clock", () => {
  const { now: wallClock } = Date;
  const before = now();
  try {
    Date.now = () => 0;
    assert.ok(now() >= before);
  } finally {
    Date.now = wallClock;
  }
});

test("the monotonic clock never goes back", () => {
  const moments = Array.from({ length: 1000 }, now);
  assert.equal(
    moments,
    [...moments].sort((a, b) => a - b),
  );
});

test.run();
