import { suite } from "uvu";
import * as assert from "uvu/assert";
import { instant } from "../../../src/actors/core/scalars.ts";
import { lock } from "../../../src/actors/lock/receive.ts";
import { busyBatches, whenBusy } from "../../../src/host/early-optimization.ts";
import { replica } from "../actors/lock/build.ts";

const test = suite("host/early-optimization");

test("the threshold is lowered once, and only applied batches count", () => {
  const calls: number[] = [];
  let batch = 0;
  const { receive } = whenBusy(lock, () => calls.push(batch));
  const state = replica();
  for (batch = 1; batch <= 2 * busyBatches; batch++) {
    receive(state, { type: "read", queries: [] }, instant(0));
    receive(state, { type: "apply", entries: [], audience: "none" }, instant(0));
  }
  assert.equal(calls, [busyBatches]);
});

test.run();
