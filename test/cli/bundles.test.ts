// The command line starts from its bundles. Its other tests show that it works; these show what it loads.

import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { newRoot } from "../../src/cli/root.ts";
import type * as Bundles from "../../src/cli/run/bundles.ts";

const test = suite("cli/bundles");
const root = fileURLToPath(new URL("../../../", import.meta.url));
const folder = "dist/src/commonjs/cli/run";

/** Calls `use` with a copy of the entry point and the bundles, without any other module or package. */
function withCopy(use: (copy: string) => void): void {
  const copy = mkdtempSync(join(tmpdir(), "lockmgr-bundles-"));
  try {
    for (const part of ["package.json", "dist/src/cli/main.js", "dist/src/check-node.cjs", folder]) {
      cpSync(join(root, part), join(copy, part), { recursive: true });
    }
    use(copy);
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

function assertReachesRun(copy: string, options: readonly string[]): void {
  const args = [join(copy, "dist/src/cli/main.js"), ...options, "run", "name"];
  const { status, stderr } = spawnSync(process.execPath, args, { cwd: copy, encoding: "utf8" });
  assert.match(stderr, "no command to run");
  assert.is(status, 64);
}

test("run loads only its bundle, whichever global options precede it", () => {
  const options = newRoot().options.filter(({ long }) => long !== "--version");
  withCopy((copy) => {
    writeFileSync(join(copy, "lockmgr.env"), "LOCKMGR_ENDPOINTS=127.0.0.1:1");
    for (const separator of [" ", "="]) {
      const words = options.map(({ long = "", required }) => (required ? `${long}${separator}.` : long));
      assertReachesRun(copy, words.join(" ").split(" "));
    }
  });
});

test("the other commands load only their bundle", () =>
  withCopy((copy) => {
    const args = [join(copy, "dist/src/cli/main.js"), "status", "--help"];
    const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: copy, encoding: "utf8" });
    assert.match(stdout, "Usage: lockmgr status", stderr);
  }));

test("run works without its bytecode, and with bytecode that V8 rejects", () =>
  withCopy((copy) => {
    const file = (createRequire(import.meta.url)(join(copy, folder, "bundles.js")) as typeof Bundles).bytecodeFile(
      "main",
    );
    writeFileSync(file, Buffer.alloc(1_000));
    assertReachesRun(copy, []);
    rmSync(file);
    assertReachesRun(copy, []);
  }));

test("only the thread of the client contains grpc-js, and no bundle of run contains string-width", () => {
  const containing = (text: string) =>
    ["main", "thread", "guardian"].filter((name) =>
      readFileSync(join(root, folder, `${name}.js`), "utf8").includes(text),
    );
  assert.equal(containing("grpc-node-js"), ["thread"]);
  assert.equal(containing("Intl.Segmenter"), []);
});

test.run();
