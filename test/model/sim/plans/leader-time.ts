// Runs the drawn plans of every mode at the level of leader time.

import * as assert from "uvu/assert";
import { leaderTimeLevel } from "../../../../src/actors/formats/members.ts";
import { type Mode, planFor } from "../command/seed-job.ts";
import { simulate } from "../simulation.ts";

/** A plan that changes the members also upgrades them, so it begins one level below. */
export function passingWithLeaderTime(mode: Mode, seed: number): void {
  const plan = planFor(mode, seed);
  const level = plan.members === null ? leaderTimeLevel : leaderTimeLevel - 1;
  const { violation } = simulate(seed, { plan: { ...plan, level } });
  assert.is(violation?.message ?? null, null, `seed ${seed} of mode ${mode}: ${violation?.message}`);
}
