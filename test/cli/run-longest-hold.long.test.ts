// `lockmgr run --hold-at-most` with a real node.

import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { type Client, connect } from "../../src/client/index.ts";
import { needing } from "../support/needs.ts";
import { at, type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { patienceMs, until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { newCommandLog, runs } from "./command-log.ts";
import { endCommands, startCommand } from "./commands.ts";

const test = suite("cli/run-longest-hold");

let cluster: Cluster;
let client: Client;
const run = (line: string, words: readonly string[]) =>
  startCommand(["run", "--ttl", "5m", ...line.split(" "), "--", ...words], {
    LOCKMGR_ENDPOINTS: at(cluster.sites, 0).grpc,
    IGNORES: "SIGTERM",
  });

test.before(async () => {
  cluster = await startCluster({ size: 1 });
  client = await connect(at(cluster.sites, 0).grpc, { ttlMs: 300_000, connectTimeoutMs: patienceMs });
});
test.after.each(endCommands);
test.after(() => client.close().finally(() => cluster.stop()));

needing("/proc", test)("a command that ignores SIGTERM is dead before the lock passes on", async () => {
  let seconds = 1;
  // On a busy machine, the limit can pass before the command has begun to ignore the signal.
  await until("a command has ignored SIGTERM", async () => {
    seconds *= 2;
    const log = newCommandLog(temporaryDirectory(), "hung");
    const running = run(`hung --hold-at-most ${seconds}s --grace 2s`, log.command());
    await until("the command has started", () => log.hasStarted() || !running.isRunning());
    await using _ = await client.acquire("hung", { waitMs: patienceMs });
    assert.not(log.hasStarted() && runs(log.pid()));
    const { code, stderr } = await running.ended;
    assert.match(stderr, `the command was stopped: hung was held for longer than --hold-at-most ${seconds}s`);
    assert.is(code, 20);
    return log.hasReceived("SIGTERM");
  });
});

test("the wait for the lock does not count", async () => {
  const lock = await client.acquire("queued");
  const running = run("queued --hold-at-most 2s", ["sleep", "3600"]);
  await until("it waits", async () => (await client.waiters("queued")).length === 1);
  await sleep(2_000);
  const releasedAtMs = performance.now();
  await lock.release();
  assert.is((await running.ended).code, 20);
  assert.ok(performance.now() - releasedAtMs >= 2_000);
});

test("a command that ends in time keeps its exit code, and run does not wait for the limit", async () => {
  const { code, stderr } = await run("quick --hold-at-most 1d --hold-at-least 1d", ["sh", "-c", "exit 37"]).ended;
  assert.equal([code, stderr], [37, ""]);
});

test.run();
