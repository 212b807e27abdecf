// The runner of `.ci/run`, with small parts in a repository of their own.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { suite } from "uvu";
import { affectedBy, changedSince, readFiles } from "../../../tools/ci/inputs.ts";
import { allowedByDefault, type Need, skipLine } from "../../../tools/ci/needs.ts";
import type { Part } from "../../../tools/ci/parts.ts";
import { type Run, runParts } from "../../../tools/ci/run.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";

const test = suite("ci/run");

const part = (name: string, more: Partial<Part> = {}): Part => ({
  name,
  when: "changed",
  commands: [`. ./${name}/script`],
  tests: [`${name}/`],
  inputs: [],
  tools: [],
  ...more,
});

function newCheckout(table = [part("a", { tools: ["chromium"] }), part("b"), part("lint", { when: "always" })]) {
  const [root, passesFolder] = [temporaryDirectory(), temporaryDirectory()];
  execFileSync("git", ["init", "--quiet"], { cwd: root });
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: 0o755 });
  };
  for (const { name } of table) write(`${name}/script`, "echo 2 passed, 0 failed");
  const run = async (more: Partial<Run> = {}) => {
    const lines: string[] = [];
    const settings = {
      root,
      table,
      selected: table,
      usesPasses: true,
      allowed: allowedByDefault,
      passesFolder,
      limitMs: patienceMs,
    };
    const hasPassed = await runParts({ ...settings, print: (line) => lines.push(line), ...more });
    const ran = lines.flatMap((line) => /^\[(\w+)\] \$ /.exec(line)?.[1] ?? []).sort();
    const output = lines.join("\n");
    return { hasPassed, ran, last: lines.at(-1), summary: output.slice(output.indexOf("=== summary")) };
  };
  return { root, write, run };
}

test("a part that has passed is named and not counted, also in another checkout, until its input changes", async () => {
  const { root, write, run } = newCheckout();
  assert.equal((await run()).last, "6 passed, 0 failed");
  const copy = temporaryDirectory();
  cpSync(root, copy, { recursive: true });
  const { hasPassed, ran, last, summary } = await run({ root: copy });
  assert.deepEqual([hasPassed, ran, last], [true, ["lint"], "2 passed, 0 failed"]);
  assert.match(summary, /^not run again.*: a, b$/m);
  write("b/new", "");
  assert.deepEqual((await run()).ran, ["b", "lint"]);
});

test("everything runs on request, after a change of an unknown file, and without the records", async () => {
  const { write, run } = newCheckout();
  await run();
  assert.deepEqual((await run({ usesPasses: false })).ran, ["a", "b", "lint"]);
  assert.deepEqual((await run({ passesFolder: temporaryDirectory() })).ran, ["a", "b", "lint"]);
  write("unknown", "");
  assert.deepEqual((await run()).ran, ["a", "b", "lint"]);
});

test("a diff affects the parts of its committed, moved, edited and new files, but not later changes of its base", () => {
  const touched = ["committed", "source", "target", "edited", "added"];
  const table = [...touched, "upstream", "untouched"].map((name) => part(name));
  const { root, write } = newCheckout(table);
  const settings = ["user.name=test", "user.email=test@example.com", "commit.gpgsign=false"].flatMap((it) => [
    "-c",
    it,
  ]);
  const git = (...lines: string[]) => {
    for (const line of lines) execFileSync("git", [...settings, ...line.split(" ")], { cwd: root, stdio: "pipe" });
  };
  git("checkout -b base", "add .", "commit -m first");
  write("upstream/script", "");
  git("commit -am upstream", "checkout -b topic HEAD~");
  assert.deepEqual(changedSince(root, "base"), []);
  write("committed/script", "");
  git("mv source/script target/moved", "commit -am topic");
  write("edited/script", "");
  write("added/größe", "");
  assert.deepEqual(
    affectedBy(changedSince(root, "base"), table, readFiles(root)).map(({ name }) => name),
    touched,
  );
  assert.throws(() => changedSince(root, "unknown"), /unknown/);
});

test("another version of a tool runs the parts that use it", async () => {
  const { run } = newCheckout();
  await run();
  const [folder, { PATH }] = [temporaryDirectory(), process.env];
  writeFileSync(join(folder, "chromium"), "#!/bin/sh\necho Chromium 1", { mode: 0o755 });
  process.env.PATH = [folder, PATH].join(delimiter);
  try {
    assert.deepEqual((await run()).ran, ["a", "lint"]);
  } finally {
    process.env.PATH = PATH;
  }
});

test("no variable of the caller lets a test rewrite what it expects", async () => {
  const { write, run } = newCheckout([part("a")]);
  write("a/script", "env | grep ^UPDATE_ || echo 1 passed, 0 failed");
  const names = ["UPDATE_FORMATS", "UPDATE_GOLDENS", "UPDATE_TRACES"];
  for (const name of names) process.env[name] = "1";
  try {
    assert.equal((await run()).last, "1 passed, 0 failed");
  } finally {
    for (const name of names) delete process.env[name];
  }
});

const skipping = (needs: readonly string[], count = needs.length): string =>
  [
    ...needs.map((need) => `echo '${skipLine(need as Need, "a rule")}'`),
    `echo 1 passed, 0 failed, ${count} skipped`,
  ].join("; ");

const unproven: Readonly<Record<string, readonly [script: string, last: string]>> = {
  "has failed": ["echo 1 passed, 1 failed", "1 passed, 1 failed"],
  "has ended with an error": ["echo 1 passed, 0 failed; exit 3", "1 passed, 1 failed"],
  "has run no test": ["echo 0 passed, 0 failed", "0 passed, 1 failed"],
  "has skipped a test without a name": ["echo 1 passed, 0 failed, 1 skipped", "1 passed, 1 failed, 1 skipped"],
  "has skipped a test for an unknown need": [skipping(["luck"]), "1 passed, 1 failed, 1 skipped"],
  "has counted a skipped test as passed": [skipping(["advisories"], 0), "1 passed, 1 failed"],
  "has hidden a skip behind an allowed one": [skipping(["advisories"], 2), "1 passed, 1 failed, 2 skipped"],
  "has skipped a test that it must not": [skipping(["java"]), "1 passed, 1 failed, 1 skipped"],
  "has skipped tests that it may": [skipping(["advisories", "container-engine"]), "1 passed, 0 failed, 2 skipped"],
  "was edited while it ran": ["touch a/edit; echo 1 passed, 0 failed", "1 passed, 0 failed"],
};

for (const [what, [script, expected]] of Object.entries(unproven)) {
  test(`a part runs again if it ${what}`, async () => {
    const { root, write, run } = newCheckout([part("a")]);
    write("a/script", script);
    const { hasPassed, last } = await run();
    assert.deepEqual([hasPassed, last], [expected.includes(" 0 failed"), expected]);
    execFileSync("rm", ["-f", join(root, "a/edit")]);
    assert.deepEqual((await run()).ran, ["a"]);
  });
}

test("a skip fails with its need, the remedy and the option, until each need is allowed", async () => {
  const { write, run } = newCheckout([part("a")]);
  write("a/script", skipping(["redis-server", "root", "redis-server"]));
  const { last, summary } = await run({ allowed: ["root"] });
  assert.equal(last, "1 passed, 1 failed, 3 skipped");
  assert.match(summary, /redis-server is missing\n.*apt-get install .*\n.*--allow-missing redis-server$/m);
  assert.equal((await run({ allowed: ["root", "redis-server"] })).hasPassed, true);
});

test("an unknown need in --allow-missing is an error", () => {
  const main = fileURLToPath(new URL("../../../tools/ci/main.js", import.meta.url));
  const listWith = (needs: string) => spawnSync(process.execPath, [main, "--list", "--allow-missing", needs]);
  assert.equal(listWith("java,root").status, 0);
  const { status, stderr } = listWith("java,rot");
  assert.equal(status, 64);
  assert.match(String(stderr), /^unknown need: rot \(expected .*root/);
});

test("a failure cancels an earlier pass with the same inputs", async () => {
  const { write, run } = newCheckout([part("a")]);
  const flag = join(temporaryDirectory(), "flag");
  write("a/script", `echo 1 passed, 0 failed; [ ! -e ${flag} ] && touch ${flag}`);
  assert.deepEqual([(await run()).hasPassed, (await run({ usesPasses: false })).hasPassed], [true, false]);
  assert.deepEqual((await run()).ran, ["a"]);
});

test("the summary counts the repeats, and a test file outside every part fails the run", async () => {
  const { write, run } = newCheckout([part("a")]);
  write("a/script", "echo again one; echo again two; echo 1 passed, 0 failed");
  write("test/lost.long.test.ts", "");
  const { hasPassed, summary } = await run();
  assert.equal(hasPassed, false);
  assert.match(summary, /^FAILED: .*test\/lost.long.test.ts\nrepeats after a stall: 2\n1 passed, 1 failed$/m);
});

test("a command that hangs fails, and its processes are ended", async () => {
  const { root, write, run } = newCheckout([part("a")]);
  write("a/script", "sleep 600 & echo $! >pid; wait");
  const { hasPassed, summary } = await run({ limitMs: 3_000, usesPasses: false });
  assert.equal(hasPassed, false);
  assert.match(summary, /timed out/);
  const states = execFileSync("sh", [
    "-c",
    'ps -o stat= -p "$0" || true',
    readFileSync(join(root, "pid"), "utf8").trim(),
  ]);
  assert.match(String(states), /^(Z.*\n)?$/);
});

test.run();
