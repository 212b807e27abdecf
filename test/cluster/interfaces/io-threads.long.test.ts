// A real node whose clients are served by several threads on one port. Where threads cannot share a port (anywhere but
// on Linux), the same tests run with one thread, and the names of the tests say so.

import { createServer } from "node:net";
import { credentials } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { canSharePort } from "../../../src/host/listen.ts";
import { LockServiceClient, type WatchResponse } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { command } from "../../cli/commands.ts";
import { openSession } from "../../server/transport/api/v1/session-client.ts";
import { at, type Cluster, startCluster } from "../../support/nodes/cluster.ts";
import { kill, launch, planSites, temporaryDirectory, untilReady } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { channelOptions, health } from "../clients/clients.ts";
import { acquire, acquireRequest, call, check, granted, openLease, release, under } from "../clients/native-calls.ts";

const threads = canSharePort ? 3 : 1;
/** The kernel chooses a thread for each connection. With so many, no thread is left out (one run in 10 million). */
const connections = 42;

const test = suite<{ cluster: Cluster; stubs: LockServiceClient[] }>("cluster/io-threads");
test.before(async (context) => {
  context.cluster = await startCluster({ size: 1, env: { IO_THREADS: String(threads) } });
  const { grpc } = at(context.cluster.sites, 0);
  const open = () => new LockServiceClient(grpc, credentials.createInsecure(), channelOptions);
  context.stubs = Array.from({ length: connections }, open);
});
test.after(async ({ cluster, stubs }) => {
  for (const stub of stubs ?? []) stub.close();
  await cluster?.stop();
});

test(`every connection can wait, cancel, watch and check the health; I/O threads: ${threads}`, async ({ stubs }) => {
  const first = at(stubs, 0);
  const holder = await openLease(first);
  const held = granted(await acquire(first, acquireRequest(["queue"], { under: under(holder) })));
  const seen = new Set<LockServiceClient>();
  const watches = stubs.map((stub) => {
    const watch = stub.watch({ what: { $case: "lock", value: "queue" }, afterRevision: 0n });
    watch.on("error", () => undefined);
    watch.on("data", ({ events }: WatchResponse) => events.some(({ token }) => token > held.token) && seen.add(stub));
    return watch;
  });
  const leases = await Promise.all(stubs.map((stub, index) => openLease(stub, `client ${index}`)));
  const requestOf = (index: number, requestId: string) =>
    acquireRequest(["queue"], {
      owner: `client ${index}`,
      under: under(at(leases, index)),
      waitMs: 600_000n,
      requestId,
    });
  const queueLength = async (length: number) =>
    until(`${length} requests wait`, async () => (await check(first, "queue")).queueLength === length);
  const cancelled = stubs.map((stub, index) => acquire(stub, requestOf(index, "cancelled")));
  await queueLength(connections);
  await Promise.all(
    stubs.map((stub, index) => call(stub, "cancel", { requestId: "cancelled", under: under(at(leases, index)) })),
  );
  for (const { result } of await Promise.all(cancelled)) assert.is(result?.$case, "waitEnded");
  const turns = stubs.map(async (stub, index) => {
    const { token } = granted(await acquire(stub, requestOf(index, "granted")));
    await release(stub, at(leases, index), token);
  });
  await queueLength(connections);
  await release(first, holder, held.token);
  await Promise.all(turns);
  await until("every watch has received the grants", () => seen.size === connections);
  for (const watch of watches) watch.cancel();
  assert.equal([...new Set(await Promise.all(stubs.map(health)))], ["0801"]);
});

test(`the metrics are the sums of all threads; I/O threads: ${threads}`, async ({ cluster, stubs }) => {
  await Promise.all(stubs.map((stub) => check(stub, "any")));
  const response = await fetch(`${at(cluster.sites, 0).http}/metrics`);
  const lines = (await response.text()).split("\n");
  const labels = 'method="lockmgr.v1.LockService/OpenLease",interface="grpc"';
  for (const line of [
    `lockmgr_requests_total{${labels},code="OK",status=""} ${connections + 1}`,
    `lockmgr_request_seconds_count{${labels}} ${connections + 1}`,
    `lockmgr_clients_grpc_connections ${connections}`,
    `lockmgr_clients_grpc_port ${at(cluster.sites, 0).grpcPort}`,
    "lockmgr_clients_ready 1",
  ]) {
    assert.ok(lines.includes(line), line);
  }
});

test(`the activity has the requests of all threads; I/O threads: ${threads}`, async ({ cluster }) => {
  const read = async (path: string) => (await fetch(`${at(cluster.sites, 0).http}${path}`)).text();
  await until("the samples contain every request", async () => {
    const counts = [...(await read("/metrics")).matchAll(/^lockmgr_requests_total\S+ (\d+)$/gm)];
    const total = counts.reduce((sum, [, count]) => sum + Number(count), 0);
    const { samples } = JSON.parse(await read("/v1/activity")) as { samples: { requests: number }[] };
    return total > connections && samples.reduce((sum, { requests }) => sum + requests, 0) === total;
  });
});

test(`top --clients names sessions that resumed a lease; I/O threads: ${threads}`, async ({ cluster, stubs }) => {
  const leaseId = await openLease(at(stubs, 0), "resumed");
  const sessions = stubs.map(openSession);
  const hello = { $case: "hello", value: { leaseId, open: undefined, afterRevision: 0n } } as const;
  await Promise.all(sessions.map((session) => session.ask(hello, "welcome")));
  await until("they are one client, and the busiest", async () => {
    await Promise.all(sessions.map((session) => session.ask({ $case: "renew", value: { leaseId } }, "renewed")));
    const { stdout } = await command(["top", "--clients", "--json", "--endpoints", at(cluster.sites, 0).grpc]);
    const owners = JSON.parse(stdout).clients.map(({ owner }: { owner: string }) => owner);
    return owners.lastIndexOf("resumed") === 0;
  });
  for (const { stream } of sessions) stream.end();
  await Promise.all(sessions.map(({ ended }) => ended));
});

test("a node whose GRPC_PORT another node or program shares does not start", async ({ cluster }) => {
  const directory = temporaryDirectory();
  const [site] = await planSites(1, directory);
  assert.ok(site !== undefined);
  const startAt = async (port: number) => {
    const node = launch(site, { env: { GRPC_PORT: String(port), IO_THREADS: String(threads) } });
    await untilReady(node).then(kill, () => undefined);
    return [(await node.ended).code, node.stderr()];
  };
  const program = createServer();
  const sharing = { port: site.grpcPort, reusePort: true };
  await new Promise<void>((resolve) => program.listen(sharing, resolve));
  for (const port of [at(cluster.sites, 0).grpcPort, site.grpcPort]) {
    const remedy = "stop the other process, or set GRPC_PORT to a free port";
    const message = `lockmgr: cannot listen on GRPC_PORT ${port}: the port is already in use; ${remedy}\n`;
    assert.equal(await startAt(port), [69, message]);
  }
  program.close();
});

test(`a clean stop ends the calls on every connection; I/O threads: ${threads}`, async ({ cluster, stubs }) => {
  const node = at(cluster.nodes, 0);
  const begun = new Set<LockServiceClient>();
  const ends = stubs.map((stub) => {
    const watch = stub.watch({ what: { $case: "prefix", value: "" }, afterRevision: 0n });
    watch.on("error", () => undefined);
    watch.on("data", () => begun.add(stub));
    return new Promise<string>((resolve) => watch.on("status", ({ details }) => resolve(details)));
  });
  await until("every watch has begun", () => begun.size === connections);
  node.signal("SIGTERM");
  assert.equal(await node.ended, { code: 0, signal: null });
  assert.equal([...new Set(await Promise.all(ends))], ["this node is shutting down; retry on another node"]);
  const stops = node.stdout().match(/"msg":"(stopping|stopped|this node is the leader)"/g);
  assert.equal(stops?.length, 3, "each is logged once");
});

test.run();
