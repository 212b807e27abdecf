// The host measures how long the lock actor applies entries.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { countOf, sumMsOf } from "../../../src/actors/collections/histogram.ts";
import { instant, logIndex, term } from "../../../src/actors/core/scalars.ts";
import { lock } from "../../../src/actors/lock/receive.ts";
import { withApplyTiming } from "../../../src/host/apply-timing.ts";
import { config } from "../actors/lock/build.ts";

const test = suite("host: apply timing");

test("the clock is read once for each slice of a batch, and not for other messages", () => {
  let readings = 0;
  const timed = withApplyTiming(lock, () => instant(100 * ++readings + 7));
  const state = timed.start(config());
  const entries = Array.from({ length: 1_024 }, (_, at) => ({
    index: logIndex(at + 1),
    term: term(1),
    command: { type: "noop" } as const,
  }));
  timed.receive(state, { type: "apply", entries, audience: "none" }, instant(100));
  timed.receive(state, { type: "timeout", timer: "apply" }, instant(200));
  timed.receive(state, { type: "count", call: 1 }, instant(300));
  timed.receive(state, { type: "timeout", timer: "scan" }, instant(400));
  const { applyDurations, appliedIndex } = timed.inspect(state) as { applyDurations: number[]; appliedIndex: number };
  assert.equal([appliedIndex, readings, countOf(applyDurations), sumMsOf(applyDurations)], [1_024, 2, 2, 14]);
});

test.run();
