// The checkers object to clocks that exceed their bounds, and to clients that do not allow for these bounds.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { millis } from "../../../../src/actors/core/scalars.ts";
import { type Conflict, conflicts } from "../plans/conflicts.ts";
import { calmPlan, type Plan, planOf } from "../plans/plan.ts";
import { createRandom } from "../plans/random.ts";
import { simulate } from "../simulation.ts";

const test = suite("sim/checkers");

/** Runs seeds until a rule is broken, and returns the message. */
function overSeeds(seedsMax: number, planOfSeed: (seed: number) => Plan): string {
  for (let seed = 1; seed <= seedsMax; seed += 1) {
    const { violation } = simulate(seed, { plan: planOfSeed(seed) });
    if (violation !== null) return violation.message;
  }
  return "nothing was found";
}

test("a checker finds clocks that exceed their bounds", () => {
  const message = overSeeds(40, (seed) => ({ ...calmPlan(seed), clockError: 0.08 }));
  assert.match(message, /early|one holder/);
});

for (const [name, assumed] of [
  ["ρ", { clockRateErrorMax: 0, clockAllowanceMs: millis(50) }],
  ["ε", { clockRateErrorMax: 0.01, clockAllowanceMs: millis(0) }],
] as const) {
  test(`a checker finds clients that do not subtract ${name} from a ttl`, () => {
    const bounds = conflicts.find((conflict) => conflict.name === "bounds") as Conflict;
    const planOfSeed = (seed: number): Plan => {
      const drawn = { ...planOf(2 * seed + 1), queues: null };
      return { ...drawn, ...bounds.shape(drawn, createRandom(seed, "bounds")), assumed };
    };
    assert.match(overSeeds(5, planOfSeed), /early|one holder/);
  });
}

test.run();
