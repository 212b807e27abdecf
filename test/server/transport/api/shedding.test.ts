// A stopping node ends its streams gradually. The time is virtual.

import assert from "node:assert/strict";
import { suite } from "uvu";
import { shedStreams, stepMs, streamsPerStepMin } from "../../../../src/transport/api/shedding.ts";

const test = suite("transport/api/shedding");

/** Returns how many streams end in each step. */
async function stepsOf(count: number, lateMs = 0): Promise<number[]> {
  const steps: number[] = [];
  let [time, ended] = [0, 0];
  const streams = new Set(Array.from({ length: count }, () => ({ fail: () => void ended++ })));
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

test.run();
