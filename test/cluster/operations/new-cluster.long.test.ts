// A cluster without settings for its creation repeats no token after a loss of data, and needs all its founders.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { wallTime } from "../../../src/actors/core/scalars.ts";
import { listenMs } from "../../../src/actors/founding/receive.ts";
import { counterAt } from "../../../src/actors/rules/counters.ts";
import { untilVoters } from "../../support/nodes/members.ts";
import {
  isReady,
  kill,
  type LaunchOptions,
  launch,
  type NodeProcess,
  planSites,
  type Site,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { root } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";
import { statelessClient } from "../clients/clients.ts";

const test = suite("cluster/new cluster");
const running = new Map<Site, NodeProcess>();

function start(sites: readonly Site[], options: LaunchOptions = {}): void {
  const env = { THREADS: "shared", FIRST_TOKEN: "", ...options.env };
  for (const site of sites) running.set(site, launch(site, { ...options, env }));
}

async function stop(...sites: Site[]): Promise<void> {
  for (const [site, node] of running) if (sites.includes(site) && running.delete(site)) await kill(node);
}

async function serve(sites: readonly Site[], options: LaunchOptions = {}): Promise<void> {
  start(sites, options);
  await Promise.all([...running.values()].map(untilReady));
}

const plan = async (count: number, regions = 1) =>
  (await planSites(count, temporaryDirectory(), regions)) as [Site, Site, Site];
const wipe = ({ dataDir }: Site): void => rmSync(dataDir, { recursive: true });
const readiness = ({ http }: Site): Promise<string> => fetch(`${http}/readyz`).then((answer) => answer.text(), String);

async function call({ http }: Site, path: string, body?: object) {
  const response = await fetch(http + path, body && { method: "POST", body: JSON.stringify(body) });
  return JSON.parse(await response.text());
}

async function hold(site: Site, owner: string): Promise<{ lease: number; token: number }> {
  const { lease_id: lease } = await call(site, "/v1/leases", { owner, ttl_ms: 300_000 });
  const { granted } = await call(site, "/v1/locks/job:acquire", { lease_id: lease });
  return { lease, token: granted?.token };
}

async function assertWaiting(sites: readonly Site[], missing: Site, name: string): Promise<void> {
  const peer = `127.0.0.1:${missing.regionPort} (${name})`;
  for (const site of sites) {
    await until("/readyz names the peer", async () => (await readiness(site)).includes(`waits for ${peer}.`));
    await until("the log names the peer", () => running.get(site)?.stdout().includes(`"peer":"${peer}"`) === true);
  }
  await pause(2 * listenMs);
  for (const site of sites) equal(await isReady(site.httpPort, false), false);
}

test.after.each(() => stop(...running.keys()));

test("an emptied node issues higher numbers, so the former holder neither renews nor verifies", async () => {
  const [site] = await plan(1);
  await serve([site]);
  const former = await hold(site, "alice");
  await stop(site);
  wipe(site);
  await serve([site]);
  const { lease, token } = await hold(site, "bob");
  ok(lease > former.lease && token > former.token);
  match((await call(site, `/v1/leases/${former.lease}:renew`, {})).message, /lease/);
  ok(!(await call(site, `/v1/locks/job:verify?token=${former.token}`)).current);
  ok((await call(site, `/v1/locks/job:verify?token=${token}`)).current);
});

test("npm start counts from 1, but a node under the npm start of another program does not", async () => {
  const [site] = await plan(1);
  await serve([site], { program: join(root, "scripts/launch.ts"), args: ["start"] });
  deepEqual(await hold(site, "alice"), { lease: 1, token: 1 });
  await stop(site);
  wipe(site);
  const clock = counterAt(wallTime(Date.now()));
  await serve([site], { env: { npm_lifecycle_event: "start" } });
  ok((await hold(site, "alice")).token > clock);
});

test("numbers from the clock are exact in all three APIs", async () => {
  const [site] = await plan(1);
  const clock = counterAt(wallTime(Date.now()));
  await serve([site]);
  const { leaseId } = await call(site, "/v1/lease", { owner_id: "alice", ttl_seconds: 300 });
  ok(Number(leaseId) > clock);
  const request = { lock_name: "first", owner_id: "alice", lease_id: Number(leaseId) };
  const { fencingToken } = await call(site, "/v1/lock/acquire", request);
  const first = Number(fencingToken);
  ok(first > clock);
  equal((await call(site, "/v1/status")).stats.fencingCounter, fencingToken);
  equal((await call(site, `/v1/locks/first:verify?token=${fencingToken}`)).current, true);
  deepEqual(await call(site, "/v1/lock/release", { ...request, lease_id: leaseId }), { released: true });

  const client = statelessClient(site.grpc);
  const second = await client.acquire({ lock: "second", client: "bob", timeoutMs: 300_000 }).finally(client.close);
  equal(second.token, first + 1);

  // The id of an implicit lease is the largest number that a JSON client gets.
  const { granted } = await call(site, "/v1/locks/third:acquire", { owner: "carol", ttl_ms: 300_000 });
  deepEqual([granted.token, granted.lease_id], [first + 2, 2 ** 52 + first + 2]);
  ok(Number.isSafeInteger(granted.lease_id));
  equal((await call(site, "/v1/locks/third")).lock.holders[0].lease_id, granted.lease_id);
});

for (const [regions, name] of [
  [1, "node-3"],
  [3, "region region-3"],
] as const) {
  test(`founders in ${regions} regions wait for a late one, and later restart with a quorum`, async () => {
    const [a, b, c] = await plan(3 / regions, regions);
    start([a, b]);
    await assertWaiting([a, b], c, name);
    await serve([c]);
    await untilVoters(a, [a, b, c]);
    // No client has written yet.
    await stop(a, b, c);
    await serve([a, b]);
    ok((await hold(a, "alice")).token > 0);
  });

  test(`in ${regions} regions, two emptied founders create no cluster, without or with the third`, async () => {
    const [a, b, c] = await plan(3 / regions, regions);
    await serve([a, b, c]);
    await hold(c, "alice");
    await stop(a, b, c);
    [a, b].forEach(wipe);
    start([a, b]);
    await assertWaiting([a, b], c, name);
    start([c]);
    for (const site of [a, b])
      await until("it finds the cluster", async () => /the cluster that it has found/.test(await readiness(site)));
  });
}

test("one emptied founder returns to its cluster", async () => {
  const [a, b, c] = await plan(3);
  await serve([a, b, c]);
  await untilVoters(a, [a, b, c]);
  const { token } = await hold(b, "alice");
  await stop(a);
  wipe(a);
  await serve([a]);
  equal((await call(a, `/v1/locks/job:verify?token=${token}`)).current, true);
});

test("with CREATE_CLUSTER=true, a quorum of the founders creates the cluster", async () => {
  const [a, b] = await plan(3);
  await serve([a, b], { env: { CREATE_CLUSTER: "true" } });
  ok((await hold(a, "alice")).token > 0);
});

test.run();
