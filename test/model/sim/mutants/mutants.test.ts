// The definitions of the mutants fit the sources. `npm run mutants` hunts all of them.

import { existsSync } from "node:fs";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { configurationNamed } from "../../explorer/configurations.ts";
import { mutants } from "./all.ts";
import { mutated, root } from "./planting.ts";

const test = suite("sim/mutants");

test("the text that a mutant replaces occurs once in its file, and the replacement differs", () => {
  for (const mutant of mutants) assert.is.not(mutated(mutant), mutated({ ...mutant, replace: mutant.search }));
});

test("no two mutants have the same name", () => {
  const names = mutants.map(({ name }) => name);
  assert.equal([...new Set(names)], names);
});

test("the test files and configurations that hunts name exist", () => {
  for (const hunt of mutants.flatMap(({ hunts }) => hunts)) {
    if ("test" in hunt) assert.ok(existsSync(new URL(hunt.test, root)), hunt.test);
    if ("explore" in hunt) assert.not.throws(() => configurationNamed(hunt.explore));
  }
});

test.run();
