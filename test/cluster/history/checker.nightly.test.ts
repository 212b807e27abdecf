// The histories of real nodes under faults agree with what clients were told, and those of nodes with a bug do not.

import * as assert from "uvu/assert";
import { suite } from "../../support/suite.ts";
import { bugs, serverWith } from "./bugs.ts";
import { violations } from "./rules.ts";
import { observe, stageNames } from "./stages.ts";

const test = suite("cluster/history/checker");

test("the history of every node agrees with what clients were told, under kills, pauses and snapshots", async () => {
  const observer = await observe(stageNames);
  const [told, { answers, recording }] = [observer.told(), observer];
  console.log(`seed ${recording.header.seed}: ${told.length} operations, ${answers.length} answers`);
  assert.equal(violations(told, answers).slice(0, 10), []);
});

for (const bug of bugs) {
  test(`the checker finds that ${bug.name}`, async () => {
    const observer = await observe([bug.stage], { program: serverWith(bug), env: { THREADS: "shared" } });
    assert.match(violations(observer.told(), observer.answers).join("\n"), bug.says);
  });
}

test.run();
