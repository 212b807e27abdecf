import assert from "node:assert/strict";
import { suite } from "uvu";
import { compilerFlag } from "../../../src/host/late-optimization.ts";
import { run } from "../../support/run.ts";

const test = suite("host/late-optimization");

test("this Node.js knows the flag", async () => {
  assert.equal((await run(process.execPath, [compilerFlag, "--eval", "0"])).code, 0);
});

test.run();
