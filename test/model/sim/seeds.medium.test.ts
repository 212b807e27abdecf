// A few whole clusters under faults. `sim.nightly.test.ts` runs every mode, and `npm run sim` any number of seeds.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { passing } from "./passing.ts";

const test = suite("sim/seeds");

for (const [mode, seed] of [
  ["all", 103],
  ["queues", 104],
  ["sdk", 104],
] as const) {
  test(`seed ${seed} of mode ${mode}: every rule holds`, () => void passing(mode, seed));
}

test("seed 8 of mode tickets: every rule holds, and tickets are used in every way", () => {
  const { results } = passing("tickets", 8);
  for (const kind of ["ticket: taken over", "acquireAll: ticketSpent", "releaseTicket: released", "watch: streamed"])
    assert.ok(results.has(kind), `${kind}: ${JSON.stringify([...results])}`);
});

test.run();
