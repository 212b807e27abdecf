import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { suite } from "uvu";
import { runInLanes } from "../../../tools/ci/lanes.ts";

const test = suite("ci/lanes");

for (const [machine, isIdle, expected] of [
  ["a busy", false, 2],
  ["an idle", true, 4],
] as const) {
  test(`${machine} machine runs ${expected} jobs at a time, and each job once`, async () => {
    let [started, ended, most] = [0, 0, 0];
    const job = async () => {
      most = Math.max(most, ++started - ended);
      for (let turn = 0; turn < 20; turn++) await setImmediate();
      ended += 1;
    };
    await runInLanes(Array(9).fill(job), { least: 2, most: 4, hasSpareTime: () => setImmediate(isIdle) });
    assert.deepEqual([most, started, ended], [expected, 9, 9]);
  });
}

test.run();
