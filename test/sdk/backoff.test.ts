// The pauses of a leader's or a partition's work (S4), and the count that decides which partition moves first (P4).

import assert from "node:assert/strict";
import { suite } from "uvu";
import { Backoff } from "../../src/client/loops/loop.ts";

const test = suite("sdk/backoff");
const minuteMs = 60_000;

test("the pause doubles up to 30 seconds", () => {
  const backoff = new Backoff();
  const pauses = Array.from({ length: 7 }, () => backoff.next(0));
  assert.deepEqual(pauses, [1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000]);
});

test("failures count until five minutes after their pause", () => {
  const backoff = new Backoff();
  backoff.next(0);
  const resumesAt = backoff.next(0);
  assert.equal(backoff.recentFailures(resumesAt + 5 * minuteMs - 1), 2);
  assert.equal(backoff.recentFailures(resumesAt + 5 * minuteMs), 0);
  assert.equal(backoff.next(resumesAt + 5 * minuteMs), 1_000);
});

test.run();
