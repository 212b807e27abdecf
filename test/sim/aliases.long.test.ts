// Whole clusters under faults, in which the attempts of a request reach nodes with and without an access file.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { aliasLevel } from "../../src/actors/formats/members.ts";
import { planFor } from "./command/seed-job.ts";
import { simulate } from "./simulation.ts";

const test = suite("sim/aliases");

test("every rule holds although requests have two ids", () => {
  for (const seed of [1, 2]) {
    const plan = { ...planFor("storm", seed), level: aliasLevel, hasPrincipals: true };
    const { violation } = simulate(seed, { plan });
    assert.is(violation?.message ?? null, null, `seed ${seed}: ${violation?.message}`);
  }
});

test.run();
