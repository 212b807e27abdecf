import assert from "node:assert/strict";
import { suite } from "uvu";
import { compilerFlags } from "../../../src/host/late-optimization.ts";
import { run } from "../../support/run.ts";

const test = suite("host/late-optimization");

test("TurboFan waits longer from Node.js 24 on", () => {
  for (const version of ["20.19.0", "22.20.0"]) assert.deepEqual(compilerFlags(version), []);
  for (const version of ["24.0.0", "26.1.0"]) assert.match(compilerFlags(version).join(), /turbofan/);
});

test("this Node.js knows its flags", async () => {
  assert.equal((await run(process.execPath, [...compilerFlags(process.versions.node), "--eval", "0"])).code, 0);
});

test.run();
