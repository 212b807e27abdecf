// Scheduled jobs on the command line, and what an operator sees of them: owners, times and limits.

import { writeFileSync } from "node:fs";
import { hostname, userInfo } from "node:os";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { at, type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { root, run } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { endCommands, startCommand } from "./commands.ts";

const test = suite("cli/cron");

let cluster: Cluster;
const start = (line: string) => startCommand(line.split(" "), { LOCKMGR_ENDPOINTS: at(cluster.sites, 0).grpc });
const lockmgr = (line: string) => start(line).ended;

test.before(async () => {
  cluster = await startCluster({ size: 1 });
});
test.after.each(endCommands);
test.after(() => cluster.stop());

test("with --hold-at-least a later host neither waits nor runs the job, until it is force-released", async () => {
  const job = async () => {
    const { code, stdout } = await lockmgr("run job --ttl 5m --hold-at-least 1h -- echo done");
    return [code, stdout];
  };
  assert.equal(await job(), [0, "done\n"]);
  assert.equal(await job(), [11, ""]);
  assert.match((await lockmgr("check job")).stdout, `minimum hold of ${userInfo().username}@${hostname()} (token`);
  assert.is((await lockmgr("force-release job --reason again")).code, 0);
  assert.equal(await job(), [0, "done\n"]);
});

/** Runs cron.sh with this script as `lockmgr`. */
function cron(
  args: readonly string[],
  script = `exec "${process.execPath}" "${join(root, "dist/src/cli/main.js")}" "$@"`,
) {
  const folder = temporaryDirectory();
  writeFileSync(join(folder, "lockmgr"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const env = { PATH: `${folder}:${process.env.PATH}`, LOCKMGR_ENDPOINTS: at(cluster.sites, 0).grpc };
  return run("sh", [join(root, "examples/cron.sh"), ...args], { env });
}

test("cron.sh passes on every option of run, and the command's words unchanged", async () => {
  const listed = [...(await lockmgr("run --help")).stdout.matchAll(/^ {2}(?:-\w, )?(--[\w-]+)( <)?/gm)];
  const options = listed
    .filter(([, name]) => name !== "--help" && name !== "--version")
    .map(([, name = "", value]) => (value === undefined ? [name] : [name, "a value"]));
  assert.ok(options.length > 20);
  const command = ["echo", "--ttl", "two words", "", "*", "--"];
  for (const given of [[], ["-w", "0"], ["-n2"], ["--owner=-x"], ["--owner", "--shared"], ...options, options.flat()]) {
    for (const separator of [[], ["--"]]) {
      const { output } = await cron([...given, "job", ...separator, ...command], `printf '%s\\n' "$@"`);
      assert.equal(output.split("\n"), ["run", "--hold-at-least", "5m", ...given, "job", "--", ...command, ""]);
    }
  }
});

test("cron.sh runs a command after --, also with options after the lock", async () => {
  for (const line of ["dashes --ttl 5m -- echo -- done", "plain -- echo -- done", "late --ttl 5m echo -- done"]) {
    const { code, output } = await cron(["--ttl", "5m", ...line.split(" ")]);
    assert.equal([code, output], [0, "-- done\n"]);
  }
});

test("ls --owner shows that owner's grant of a semaphore or a shared lock", async () => {
  for (const [name, mode] of [
    ["of/readers", "--shared"],
    ["of/semaphore", "--limit 3"],
  ]) {
    for (const owner of ["first", "second"]) {
      const { token } = JSON.parse((await lockmgr(`acquire ${name} ${mode} --owner ${owner} --ttl 5m --json`)).stdout);
      const { stdout } = await lockmgr(`ls ${name} --owner ${owner}`);
      assert.match(stdout, new RegExp(`^${name} +${owner}( \\+1)? +(shared|1 permit) +${token} `, "m"));
    }
  }
});

test("--hold-at-least replaces the five minutes of cron.sh, and --hold-at-most stops a job that hangs", async () => {
  for (const hold of [["--hold-at-least", "100ms"], ["--hold-at-least=100ms"]]) {
    const { code, output } = await cron([
      ...hold,
      "--hold-at-most",
      "1s",
      "--ttl",
      "5m",
      `hangs/${hold.length}`,
      "sleep",
      "600",
    ]);
    assert.match(output, "held for longer than --hold-at-most 1s");
    assert.is(code, 20);
  }
  const { code, output } = await cron(["--hold-at-most", "1s", "too-short", "true"]);
  assert.match(output, "--hold-at-least");
  assert.is(code, 64);
});

test("watch shows when an event happened, not when it was read", async () => {
  const before = Date.now();
  await lockmgr("acquire timed --ttl 1s --hold-at-least 1h");
  const after = Date.now();
  const [text, json] = [start("watch timed --after 1"), start("watch timed --after 1 --json")];
  await until("the hold outlasts the lease", () => [text, json].every(({ stdout }) => stdout().includes("delayed")));
  for (const time of [text.stdout().split(" ")[0], JSON.parse(at(json.stdout().split("\n"), 0)).at]) {
    assert.ok(before <= Date.parse(time) && Date.parse(time) <= after, `${before} ${time} ${after}`);
  }
});

test("errors of the service and the SDK name the flag, and the setting that limits it", async () => {
  for (const [line, message] of [
    ["acquire a --ttl 10m", "--ttl must be at most 5m, not 10m (the node has LOCK_MAX_TIMEOUT_MS=300000)"],
    ["run a --ttl 20d -- true", "not 20d (the node has LEASE_MAX_TTL_MS="],
    [`run a --standby --metadata ${"x".repeat(5_000)} -- true`, "--metadata must"],
    ["acquire a -n 3 --limit 2", "-n/--permits must be"],
    ["yield a --reason x --grace 2h", "--grace in milliseconds must be"],
  ] as const) {
    const { code, stderr } = await lockmgr(line);
    assert.match(stderr, message);
    assert.is(code, 64);
  }
});

test.run();
