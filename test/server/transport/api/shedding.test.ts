// A stopping node ends its streams gradually. The time is virtual.

import assert from "node:assert/strict";
import { suite } from "uvu";
import { instant } from "../../../../src/actors/core/scalars.ts";
import { shedStreams, stepMs, streamsPerStepMin } from "../../../../src/transport/api/shedding.ts";

const test = suite("transport/api/shedding");

/** Returns how many streams end in each step. */
async function stepsOf(count: number, lateMs = 0): Promise<number[]> {
  const steps: number[] = [];
  let [time, ended] = [0, 0];
  const streams = new Set(Array.from({ length: count }, () => ({ renewedAt: instant(0), fail: () => void ended++ })));
  const wait = async (delayMs: number) => {
    time += delayMs + lateMs;
    steps.push(ended);
    ended = 0;
  };
  await shedStreams({ streams, spanMs: 40 * stepMs, now: () => time, wait });
  assert.ok(!steps[0], "a stream has ended before the first wait");
  return [...steps, ended].slice(1);
}

test("thousands of streams end evenly within the time", async () =>
  assert.deepEqual(await stepsOf(2_000), Array(40).fill(50)));

test("few streams do not delay the stop", async () => {
  assert.deepEqual(await stepsOf(streamsPerStepMin), []);
  assert.deepEqual(await stepsOf(2 * streamsPerStepMin), [streamsPerStepMin]);
});

test("late timers do not extend the time", async () => {
  assert.deepEqual(await stepsOf(2_000, stepMs), Array(20).fill(100));
});

test("each step ends the sessions that have just renewed", async () => {
  let time = 0;
  const ages: number[] = [];
  const streams = Array.from({ length: 200 }, () => ({
    renewedAt: instant(0),
    fail() {
      ages.push(time - this.renewedAt);
    },
  }));
  const wait = async (delayMs: number) => {
    time += delayMs;
    for (const stream of streams.splice(-50)) stream.renewedAt = instant(time);
  };
  await shedStreams({ streams: new Set(streams), spanMs: 4 * stepMs, now: () => time, wait });
  assert.deepEqual(ages, Array(200).fill(0));
});

test.run();
