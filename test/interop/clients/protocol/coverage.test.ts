// Keeps the page, the scripts and the planted bugs in step, without running a client.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import { root } from "../../../support/run.ts";
import { loopScenarios } from "../scenarios/loops.ts";
import { partitionScenarios } from "../scenarios/partitions.ts";
import { bugs, planted, scenarioFor, scriptsFor } from "./planting.ts";
import { scripts } from "./suite.ts";

const test = suite("the protocol of the clients");

test("each numbered rule of PROTOCOL.md has a script or a scenario, and each of those has a rule", () => {
  const page = readFileSync(join(root, "docs/internals/PROTOCOL.md"), "utf8");
  const numbers = page.match(/(?<=^- \*\*)[A-Z]\d+(?=\.)/gm);
  const all = [...scripts, ...loopScenarios, ...partitionScenarios];
  assert.deepEqual(new Set(all.map(({ rule }) => rule.split(" ")[0])), new Set(numbers));
});

test("each planted bug replaces a text that occurs once, and names a script or a scenario", () => {
  for (const bug of Object.values(bugs).flat()) {
    assert.notEqual(planted(bug), readFileSync(join(root, bug.file), "utf8"), bug.name);
    assert.ok(scriptsFor(bug).length > 0 || scenarioFor(bug), `no script or scenario begins with "${bug.rule}"`);
  }
});

test.run();
