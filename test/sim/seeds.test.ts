// Runs whole clusters under faults, with a few seeds of each mode. `sim.long.test.ts` runs more, and `npm run sim` any
// number.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Mode, runSeed } from "./seed-job.ts";

const test = suite("sim/seeds");

const firstSeed = 102;
const seeds: Partial<Record<Mode, number>> = {
  all: 8,
  storm: 2,
  liveness: 1,
  queues: 2,
  holds: 2,
  regions: 1,
  members: 1,
  restores: 2,
  sdk: 4,
};

const drawn = (Object.entries(seeds) as [Mode, number][]).flatMap(([mode, count]) =>
  Array.from({ length: count }, (_, offset) => [mode, firstSeed + offset] as const),
);
/** A leader commits an entry under a change of the members, and then loses that change in a crash. */
const lostChange = ["sdk", 20033] as const;

for (const [mode, seed] of [...drawn, lostChange]) {
  test(`seed ${seed} of mode ${mode}: every rule holds`, () => {
    const { violation, trace } = runSeed(mode, seed, { traceLines: 40 });
    if (violation === null) return;
    for (const line of trace) console.log(line);
    assert.unreachable(`${violation.message}\nreplay: npm run sim -- --seed ${seed} --mode ${mode} --trace`);
  });
}

test.run();
