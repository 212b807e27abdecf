// The script behind `npm test`, in a small project of its own whose only test file fails.

import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { spawnChild, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { root } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";

const test = suite("scripts/test-runner");

/** Much more than a pipe holds. */
const reportBytes = 2 ** 21;

/** The project needs no build. Its runner says on standard error when it has printed its last line. */
const projectFiles = {
  "scripts/setup.ts": `
    export const root = process.cwd();
    export const filesUnder = () => ["test/loud.test.ts"];
    export function setUp() {
      const { log } = console;
      console.log = (text) => {
        log(text);
        if (text.startsWith("0 passed")) console.error("printed");
      };
    }`,
  "dist/test/loud.test.js": `console.log("x".repeat(${reportBytes}) + "end of the report"); process.exitCode = 1;`,
};

test("a slow reader gets the whole report of the last failure, and the summary", async () => {
  const project = temporaryDirectory();
  for (const [path, text] of Object.entries(projectFiles)) {
    mkdirSync(dirname(join(project, path)), { recursive: true });
    writeFileSync(join(project, path), text);
  }
  for (const name of ["test.ts", "test-processes.ts", "processes.ts"]) {
    cpSync(join(root, "scripts", name), join(project, "scripts", name));
  }
  const runner = spawnChild([process.execPath, "scripts/test.ts"], { cwd: project, env: process.env });
  let output = "";
  runner.stdout
    .on("data", (chunk: Buffer) => {
      output += chunk;
    })
    .pause();
  runner.stderr.once("data", () => runner.stdout.resume());
  const [code] = await once(runner, "close");
  assert.match(output.slice(-300), /xend of the report\nFAIL [\s\S]*\n0 passed, 1 failed\n$/);
  assert.equal(output.indexOf("end of the report"), reportBytes);
  assert.equal(code, 1);
});

test.run();
