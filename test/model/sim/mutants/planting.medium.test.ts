// Planting a bug works, and a hunt reports only that bug.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { mutants } from "./all.ts";
import type { Mutant } from "./mutant.ts";
import { hunted } from "./planting.ts";

const test = suite("sim/planting");

test("a hunt finds a planted bug, but not without the bug, and not by another rule", async () => {
  const mutant = mutants.find(({ name }) => name === "digest-uncompared") as Mutant;
  const [hunt] = mutant.hunts;
  const found = await hunted(mutant, hunt);
  assert.ok(found.isFound, found.message);
  assert.equal(await hunted({ ...mutant, replace: mutant.search }, hunt), {
    isFound: false,
    message: "every rule holds in 1 seeds",
  });
  assert.equal(await hunted(mutant, { ...hunt, says: /another rule/ }), { ...found, isFound: false });
});

test.run();
