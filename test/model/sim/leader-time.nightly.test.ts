// Whole clusters with leader time under faults, in every mode.

import { suite } from "uvu";
import { modes } from "./command/seed-job.ts";
import { passingWithLeaderTime } from "./plans/leader-time.ts";

const test = suite("sim/leader-time nightly");

// Tickets need a later level.
for (const mode of modes.filter((each) => each !== "tickets")) {
  test(`mode ${mode}: every rule holds`, () => {
    for (let seed = 1; seed <= 4; seed += 1) passingWithLeaderTime(mode, seed);
  });
}

test("mode queues: every rule holds with principals", () => void passingWithLeaderTime("queues", 10));

test.run();
