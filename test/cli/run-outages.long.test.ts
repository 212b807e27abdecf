// `lockmgr run` as a holder: it keeps its lock, learns when the lock is gone, and says what it leaves behind.

import { cpSync, renameSync, rmSync } from "node:fs";
import * as assert from "uvu/assert";
import { connect } from "../../src/client/index.ts";
import { at, type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { startProxy, type TcpProxy } from "../support/nodes/tcp-proxy.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { endCommands, type Running, startCommand } from "./commands.ts";

const test = suite("cli/run in outages");
let cluster: Cluster;

test.before(async () => {
  cluster = await startCluster({ size: 1 });
});
test.after.each(endCommands);
test.after(() => cluster.stop());

/** Calls `use` when the command runs. SIGTERM ends the command with code 0. */
async function withRun(
  args: readonly string[],
  use: (running: Running, proxy: TcpProxy) => Promise<void>,
  before: () => Promise<void> = async () => undefined,
): Promise<void> {
  const proxy = await startProxy(at(cluster.sites, 0).grpcPort);
  const script = 'process.on("SIGTERM", () => process.exit()); console.log("started"); setInterval(() => {}, 1000)';
  const env = { LOCKMGR_ENDPOINTS: `127.0.0.1:${proxy.port}` };
  try {
    const running = startCommand(["run", ...args, "--", process.execPath, "-e", script], env);
    await before();
    await until("the command runs", () => running.stdout() !== "" || !running.isRunning());
    assert.is(running.stdout(), "started\n", running.stderr());
    await use(running, proxy);
  } finally {
    await proxy.close();
  }
}

/** The grace leaves 24 seconds for renewals, which is too little for six attempts one after the other. */
const behindOneAddress = () =>
  withRun(["kept", "--ttl", "60s", "--grace", "34s"], async (running, proxy) => {
    proxy.silence(6);
    const bytes = proxy.arrived("back");
    await until("a node responds", () => proxy.arrived("back") > bytes || !running.isRunning());
    running.signal("SIGTERM");
    const { code, stderr } = await running.ended;
    assert.equal([code, stderr], [0, ""]);
  });

const cutOff = () =>
  withRun(["left", "--ttl", "10m"], async (running, proxy) => {
    proxy.cut(true);
    running.signal("SIGTERM");
    const { code, stderr } = await running.ended;
    assert.is(code, 0);
    assert.match(
      stderr,
      /^lockmgr: the history of left may lack .*\nlockmgr: lock "left" may stay held until \d{4}-\S+Z: .*\n$/,
    );
  });

// Both only wait, so they do it together.
test("run keeps its lock behind one address, and names a lock that it cannot release", async () => {
  await Promise.all([behindOneAddress(), cutOff()]);
});

test("run stops its command when the node returns from a copy that has the lease, but not the grant", async () => {
  const [{ dataDir, grpc }, node] = [at(cluster.sites, 0), at(cluster.nodes, 0)];
  await using client = await connect(grpc, { ttlMs: 300_000 });
  const blocker = await client.acquire("job");
  const copy = async () => {
    await until("run waits", async () => (await client.check("job")).queueLength === 1);
    node.signal("SIGSTOP");
    cpSync(dataDir, `${dataDir}-copy`, { recursive: true });
    node.signal("SIGCONT");
    // So the copy grants the lock with a token that run does not have.
    await (await client.acquire("other")).release();
    await blocker.release();
  };
  const restore = async (running: Running) => {
    await cluster.kill(0);
    rmSync(dataDir, { recursive: true });
    renameSync(`${dataDir}-copy`, dataDir);
    await cluster.restart(0);
    const { code, stderr } = await running.ended;
    assert.is(code, 20);
    assert.match(stderr, 'the command was stopped: "job" was lost: the service no longer has the grant');
  };
  await withRun(["job", "--ttl", "5m"], restore, copy);
});

test.run();
