// Refusals and warnings of commands, with a real node.

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { needing } from "../support/needs.ts";
import { type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { command, endCommands, startCommand } from "./commands.ts";

const test = suite("cli/refusals");
let cluster: Cluster;
let env: Readonly<Record<string, string>>;
const call = (line: string) => command(line.split(" "), env);

test.before(async () => {
  cluster = await startCluster({ size: 1 });
  env = { LOCKMGR_ENDPOINTS: cluster.sites[0]?.grpc ?? "" };
});
test.after.each(endCommands);
test.after(() => cluster.stop());

for (const [line, message] of [
  ["run a --lock= -- true", /--lock must not be empty/],
  ["history a --expect-success 2999-01-01", /--expect-success must reach into the past/],
  ["member replace node-1", /node-1 is running: stop it first/],
  ["member add b nowhere", /invalid address/],
] as const) {
  test(`"lockmgr ${line}" is a usage error`, async () => {
    const { code, stderr } = await call(line);
    assert.match(stderr, message);
    assert.is(code, 64);
  });
}

test("release says so if the lock was taken away before", async () => {
  const grant = JSON.parse((await call("acquire taken --ttl 5m --json")).stdout);
  await call("force-release taken --reason hangs");
  const { code, stderr } = await call(`release taken --lease ${grant.lease_id} --token ${grant.token}`);
  assert.match(stderr, `taken was not released, because token ${grant.token} no longer holds it`);
  assert.is(code, 20);
});

test("log-level fails if one endpoint does not respond", async () => {
  const { code, stderr } = await call(`log-level --endpoints ${env.LOCKMGR_ENDPOINTS},127.0.0.1:${await freePort()}`);
  assert.match(stderr, "1 of 2 endpoints failed");
  assert.is(code, 70);
});

test("a folder that is named like a variable gets backups only if it exists, and with a warning", async () => {
  const folder = join(temporaryDirectory(), "$BACKUPS");
  const save = () => command(["snapshot", "save", "--dir", folder], env);
  assert.is((await save()).code, 64);
  mkdirSync(folder);
  const { code, stderr } = await save();
  assert.match(stderr, /warning: --dir: .* is taken literally/);
  assert.is(code, 0);
});

needing("/proc", test)("without a terminal, run refuses to be suspended", async () => {
  const words = ["run", "a", "--ttl", "5m", "--", "sh", "-c", "echo started; exec sleep 600"];
  const running = startCommand(words, env, ["setsid"]);
  await until("the command runs", () => running.stdout() !== "");
  running.signal("SIGTSTP");
  await until("run says so", () => running.stderr().includes("ignoring SIGTSTP"));
  running.signal("SIGTERM");
  assert.is((await running.ended).code, 143);
});

test.run();
