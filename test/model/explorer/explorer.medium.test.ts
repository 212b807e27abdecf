// Explores a few small clusters under every order of events. `explorer.long.test.ts` has more, and `npm run explore`
// goes further. Mutants (test/model/sim/mutants) show that broken rules are found.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { configurationNamed } from "./configurations.ts";
import { prepare } from "./preparation.ts";
import { checkSample, type Sample, titleOf } from "./sample.ts";
import { explore } from "./search.ts";

const test = suite("explorer");

const samples: readonly Sample[] = [
  { name: "elections", bounds: { crashes: 1, timeouts: 1 }, states: 20_000, isComplete: true },
  { name: "figure-8", bounds: { timeouts: 1 }, states: 20_000, isComplete: true },
  { name: "leases", states: 5000, isComplete: false },
  { name: "region-commits", bounds: { timeouts: 0 }, states: 30_000, isComplete: true },
];

for (const sample of samples) test(titleOf(sample), () => checkSample(sample));

test("two explorations visit the same states", () => {
  const count = () => {
    const { system, first } = prepare(configurationNamed("forwarding"));
    const { states, transitions, depth, nodeStates } = explore(system, first, { depth: 6, states: 50_000 });
    return { states, transitions, depth, nodeStates };
  };
  assert.equal(count(), count());
});

test.run();
