// A few whole clusters under faults. `sim.nightly.test.ts` runs every mode, and `npm run sim` any number of seeds.

import { suite } from "uvu";
import { passing } from "./passing.ts";

const test = suite("sim/seeds");

for (const [mode, seed] of [
  ["all", 103],
  ["queues", 104],
  ["sdk", 104],
] as const) {
  test(`seed ${seed} of mode ${mode}: every rule holds`, () => void passing(mode, seed));
}

test.run();
