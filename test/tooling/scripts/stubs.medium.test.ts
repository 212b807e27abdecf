// `npm run generate` on a machine that has only Node.js.

import assert from "node:assert/strict";
import { join } from "node:path";
import { suite } from "uvu";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { root, run } from "../../support/run.ts";

const test = suite("scripts/stubs");

test("generating the stubs fails without Go and Python, and names both", async () => {
  const env = { PATH: temporaryDirectory() };
  const { code, output } = await run(process.execPath, [join(root, "dist/tools/stubs.js")], { env });
  assert.equal(code, 1, output);
  assert.match(
    output,
    /clients\/go: go is missing \(install Go [^)]+\)\n.*clients\/python: python is missing \(install Python/,
  );
});

test.run();
