import assert from "node:assert/strict";
import { suite } from "uvu";
import { flagFor } from "../../../src/host/late-optimization.ts";
import { run } from "../../support/run.ts";

const test = suite("host/late-optimization");

test("only many connections change the compiler", () => {
  assert.equal(flagFor(256, "24.0.0"), null);
  assert.match(String(flagFor(320, "24.0.0")), /turbofan/);
});

test("this Node.js knows its flag", async () => {
  const flags = [flagFor(320, process.versions.node) ?? []].flat();
  assert.equal((await run(process.execPath, [...flags, "--eval", "0"])).code, 0);
});

test.run();
