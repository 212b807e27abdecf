// The three pipelines of docs/use/PIPELINES.md on an ordinary day. pipelines.nightly.test.ts adds the faults.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { installedRuntime } from "../interop/node/runtimes.ts";
import { needing, skippedWithout } from "../support/needs.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { run } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { lackOf, recipes, withScene, workflow } from "./pipelines.ts";

const test = suite("docs/pipelines");

for (const recipe of recipes) {
  const testOfRecipe = skippedWithout(lackOf(recipe), test);

  testOfRecipe(`${recipe}: a commit that is outdated while it waits is skipped, and the newer one succeeds`, () =>
    withScene(recipe, ({ push, deploy, inspect, ran, results }) =>
      inspect(async (client) => {
        const lock = await client.acquire("deploy");
        const older = deploy(await push("older"));
        await until("it waits", async () => (await client.check("deploy")).queueLength === 1);
        const newer = deploy(await push("newer"));
        await lock.release();
        const [skipped, deployed] = [await older, await newer];
        assert.match(skipped.output, /skipped: this commit is no longer the head/);
        assert.deepEqual(
          [skipped.code === 0, deployed.code, ran],
          [false, 0, ["migrate", "roll-out"]],
          deployed.output,
        );
        assert.deepEqual(await results(), [3, 0]);
      }),
    ),
  );

  for (const [what, change, scripts, exitCode] of [
    ["fails is rolled back", "", ["migrate", "roll-back"], 5],
    ["cannot start is not rolled back", "chmod -x migrate.sh", [], 126],
  ] as const) {
    testOfRecipe(`${recipe}: a migration that ${what}, and is one failed run`, () =>
      withScene(recipe, async ({ push, deploy, ran, results }) => {
        const { code, output } = await deploy(await push("broken", change));
        assert.deepEqual([code === 0, ran, await results()], [false, scripts, [exitCode]], output);
      }),
    );
  }
}

needing("micromamba", test)("the workflow passes actionlint", async () => {
  const actionlint = await installedRuntime("actionlint=1.7.12");
  const shellcheck = await installedRuntime("shellcheck=0.11.0");
  assert.ok(actionlint && shellcheck);
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, "deploy.yml"), `${workflow}\n`);
  const { code, output } = await run(actionlint, ["-shellcheck", shellcheck, "deploy.yml"], { cwd });
  assert.equal(code, 0, output);
});

test.run();
