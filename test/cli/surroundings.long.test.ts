// The command line and a node where their output cannot be written, and in a working directory that was deleted.

import { existsSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { at, until } from "../support/nodes/cluster.ts";
import { isReady, planSites, type Site, temporaryDirectory } from "../support/nodes/node-process.ts";
import { suite } from "../support/suite.ts";
import { endCommands, type Running, startCommand } from "./commands.ts";

const test = suite("cli/surroundings");

/** A wrapper that runs these shell commands first. */
const after = (script: string) => ["bash", "-c", `${script}; exec "$@"`, "bash"];
// Unlike /dev/full, a descriptor that is open only for reading makes writes fail on every system.
const unwritable = (descriptor: number) => after(`exec ${descriptor}</dev/null`);
const brokenPipe = after("exec 2> >(:); while (echo >&2); do sleep 0.01; done");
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

for (const [name, wrapper] of Object.entries({ "an unwritable file": unwritable(2), "a broken pipe": brokenPipe })) {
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
