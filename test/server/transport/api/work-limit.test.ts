// The limit on calls in progress, against a model of a cluster with a fixed delay and a fixed capacity.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { firstLimit, targetMsMin, WorkLimit } from "../../../../src/transport/api/admission/work-limit.ts";

const test = suite("transport/api/work-limit");
const callsPerMs = 5;

/** A client with unlimited tasks. Each call of the result runs it on, and describes the second half of that time. */
function newLoad() {
  const limit = new WorkLimit();
  const running: { startedAt: number; doneAt: number }[] = [];
  let [now, freeAt] = [0, 0];
  return (delayMs: number, spanMs = 20_000) => {
    const [halfAt, endAt] = [now + spanMs / 2, now + spanMs];
    let [calls, longestMs] = [0, 0];
    while (now < endAt) {
      const isFilling = 2 * running.length <= limit.limit;
      while (isFilling && running.length < limit.limit) {
        freeAt = Math.max(freeAt, now) + 1 / callsPerMs;
        running.push({ startedAt: now, doneAt: freeAt + delayMs });
      }
      if (isFilling) limit.reached();
      const { startedAt, doneAt } = running[0] as (typeof running)[0];
      now = Math.max(now, doneAt);
      limit.answered(startedAt, now, running.length);
      running.shift();
      if (now < halfAt) continue;
      calls += 1;
      longestMs = Math.max(longestMs, now - startedAt);
    }
    return { share: calls / (callsPerMs * (spanMs / 2)), longestMs };
  };
}

for (const delaysMs of [[1], [30], [150], [1, 400], [1, 400, 1]]) {
  test(`the cluster is kept busy, and its mailboxes short, with a delay of ${delaysMs.join(" ms and then ")} ms`, () => {
    const load = newLoad();
    for (const delayMs of delaysMs) {
      const { share, longestMs } = load(delayMs, 40_000);
      assert.ok(share > 0.9, `${share} of the capacity at ${delayMs} ms`);
      assert.ok(longestMs < 2 * (targetMsMin + 2 * delayMs), `a call takes ${longestMs} at ${delayMs} ms`);
    }
  });
}

test("a limit that is not reached does not grow, and one slow round does not raise the target", () => {
  const limit = new WorkLimit();
  for (let now = 1; now < 100; now++) limit.answered(now - 1, now, 1);
  limit.answered(100, 2_000, 1);
  assert.equal([limit.limit, limit.targetMs], [firstLimit, targetMsMin + 2]);
});

test.run();
