// The command line and a node where their output cannot be written, and in a working directory that was deleted.

import { existsSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { CommandError } from "../../src/cli/exit.ts";
import { newOutput, printOrRelease } from "../../src/cli/output.ts";
import { at } from "../support/nodes/cluster.ts";
import { isReady, planSites, type Site, temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { endCommands, type Running, startCommand } from "./commands.ts";

const test = suite("cli/surroundings");

/** A wrapper that runs these shell commands first. */
const after = (script: string) => ["bash", "-c", `${script}; exec "$@"`, "bash"];
// Unlike /dev/full, a descriptor that is open only for reading makes writes fail on every system.
const unwritable = (descriptor: number) => after(`exec ${descriptor}</dev/null`);
const brokenPipe = (descriptor: number) =>
  after(`exec ${descriptor}> >(:); while (echo >&${descriptor}); do sleep 0.01; done`);
const deletedDirectory = () => after(`cd "${temporaryDirectory()}" && rmdir "$PWD"`);

let site: Site;
let node: Running;
const start = (args: readonly string[], wrapper: readonly string[] = []) =>
  startCommand(args, { LOCKMGR_ENDPOINTS: site.grpc }, wrapper);

test.before(async () => {
  site = at(await planSites(1, temporaryDirectory()), 0);
  node = startCommand(["serve"], site.env, unwritable(1));
  await until("the node is ready or has ended", async () => !node.isRunning() || (await isReady(site.httpPort, false)));
});
test.after(endCommands);

test("a node serves although its log cannot be written, and says so", async () => {
  assert.is((await start(["acquire", "served"]).ended).code, 0);
  await until("the node reports the loss", () => node.stderr().includes("lockmgr: log lines are lost: EBADF"));
});

for (const [name, wrapper] of Object.entries({ "an unwritable file": unwritable(2), "a broken pipe": brokenPipe(2) })) {
  test(`a message of run into ${name} neither stops the command nor changes the exit code`, async () => {
    // After a request to yield, run writes a message, and then stops the command with SIGTERM.
    const cleaned = join(temporaryDirectory(), "cleaned");
    const script = `trap ': > "$0"; exit' TERM; echo started; while :; do sleep 0.05; done 2>/dev/null`;
    const run = start(["run", name, "--ttl", "20m", "--grace", "3m", "--", "sh", "-c", script, cleaned], wrapper);
    await until("the command runs", () => run.stdout().includes("started"));
    await start(["yield", name, "--reason", "test"]).ended;
    assert.is((await run.ended).code, 20);
    assert.ok(existsSync(cleaned));
    assert.is((await start(["acquire", name]).ended).code, 0);
  });
}

test("a result that cannot be written is exit code 74 with the cause", async () => {
  const { code, stderr } = await start(["health", "--timeout", "1h"], unwritable(1)).ended;
  assert.match(stderr, /^lockmgr: cannot write the output: EBADF[^\n]*\n$/);
  assert.is(code, 74);
});

const holdersOf = async (name: string): Promise<{ token: number }[]> =>
  JSON.parse((await start(["check", name, "--json"]).ended).stdout).holders;

for (const [target, wrapper, exitCode, message] of [
  ["an unwritable file", unwritable(1), 74, /^lockmgr: cannot write the output: EBADF[^\n]*\n$/],
  ["a broken pipe", brokenPipe(1), 141, /^$/],
] as const) {
  for (const line of ["acquire --ttl 5m --delay 1h", "acquire --detach 1h", "elect --ttl 20m --delay 1h"]) {
    test(`${line} releases its locks if it cannot print to ${target}`, async () => {
      // For `elect`, the second name is the value.
      const names = [`${line} to ${target}`, `${line} to ${target} too`];
      const { code, stderr } = await start([...line.split(" "), ...names], wrapper).ended;
      assert.match(stderr, message);
      assert.is(code, exitCode);
      assert.is((await start(["acquire", ...names]).ended).code, 0);
    });
  }
}

test("the help ends quietly at a broken pipe", async () => {
  const { code, stderr } = await start(["--help"], brokenPipe(1)).ended;
  assert.equal([code, stderr], [141, ""]);
});

for (const line of ["acquire --ttl 5m", "acquire --detach 1h"]) {
  test(`${line} that cannot print leaves an earlier grant of the same owner`, async () => {
    const args = [...line.split(" "), `shared by ${line}`, "--shared"];
    await start(args).ended;
    const tokens = async () => (await holdersOf(`shared by ${line}`)).map(({ token }) => token);
    const before = await tokens();
    assert.is((await start(args, unwritable(1)).ended).code, 74);
    assert.equal([before.length, await tokens()], [1, before]);
  });
}

test("acquire keeps its lock if the reader leaves after the first line", async () => {
  // The reader is as fast as possible: each write to it after the first fails.
  const reader = `import fs from "node:fs"; import { syncBuiltinESMExports } from "node:module";
    const { writeSync } = fs; let writes = 0;
    fs.writeSync = (descriptor, ...rest) => {
      if (descriptor === 1 && ++writes > 1) throw Object.assign(new Error("broken pipe"), { code: "EPIPE" });
      return writeSync(descriptor, ...rest);
    };
    syncBuiltinESMExports();`;
  const env = {
    LOCKMGR_ENDPOINTS: site.grpc,
    NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(reader)}`,
  };
  const { code, stdout } = await startCommand(["acquire", "first line", "--ttl", "5m"], env).ended;
  assert.match(stdout, /^token \d+\n/);
  assert.equal([code, (await holdersOf("first line")).length], [0, 1]);
});

test("a release that fails after the output is reported, and the error of the output remains", async () => {
  const notes: string[] = [];
  const [ofOutput, ofRelease] = [new Error("output"), new CommandError("NO_QUORUM", 70, "no leader")];
  const output = { ...newOutput({ isJson: false }), note: (text: string) => void notes.push(text) };
  const print = () => {
    throw ofOutput;
  };
  assert.is(await printOrRelease(output, print, () => Promise.reject(ofRelease)).catch((error) => error), ofOutput);
  assert.equal(notes, ["cannot release the locks, so they may stay held until they expire: no leader"]);
});

test("run and a node name a working directory that was deleted", async () => {
  for (const [args, exitCode] of [
    [["run", "deleted", "--", "true"], 70],
    [["serve", "--grpc-port=0", "--http-port=0", "--region-port=0"], 64],
  ] as const) {
    const { code, stderr } = await start(args, deletedDirectory()).ended;
    assert.match(stderr, "the working directory no longer exists");
    assert.is(code, exitCode);
  }
});

test.run();
