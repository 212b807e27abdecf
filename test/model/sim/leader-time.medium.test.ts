// A few whole clusters with leader time under faults. `leader-time.nightly.test.ts` runs every mode.

import { suite } from "uvu";
import { passingWithLeaderTime } from "./plans/leader-time.ts";

const test = suite("sim/leader-time");

for (const mode of ["storm", "queues"] as const) {
  test(`mode ${mode}: every rule holds`, () => passingWithLeaderTime(mode, 1));
}

test.run();
