// Folders with CREATE_CLUSTER=once create one cluster, and no second one after an accident.

import { deepEqual, equal, ok } from "node:assert/strict";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { listenMs } from "../../../src/actors/founding/receive.ts";
import {
  isReady,
  kill,
  launch,
  type NodeProcess,
  planSites,
  type Site,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("CREATE_CLUSTER=once");
const running = new Map<Site, NodeProcess>();

const createdFile = (site: Site) => join(site.dataDir, "state", "created");
const textAt = (site: Site, path: string) => fetch(site.http + path).then((response) => response.text(), String);

function copyUnusedFolder({ dataDir: folder, env }: Site): void {
  const all = { ...env, DATA_DIR: "", THREADS: "shared", CREATE_CLUSTER: "once", CREATED_FILE: "state/created" };
  const lines = Object.entries(all).map((entry) => entry.join("="));
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "lockmgr.env"), lines.join("\n"));
}

const wipeData = (site: Site) => rmSync(join(site.dataDir, "data"), { recursive: true });

function start(...sites: Site[]): void {
  for (const site of sites) running.set(site, launch({ ...site, env: {} }, { args: ["--dir", site.dataDir] }));
}

async function stop(...sites: Site[]): Promise<void> {
  for (const [site, node] of running) if (sites.includes(site) && running.delete(site)) await kill(node);
}

async function untilMembers(): Promise<void> {
  await Promise.all([...running.values()].map(untilReady));
  await until("all nodes have their file", async () => [...running.keys()].map(createdFile).every(existsSync));
}

async function assertWaiting(sites: Site[], reason: string): Promise<void> {
  for (const site of sites) await until(reason, async () => (await textAt(site, "/readyz")).includes(reason));
  await pause(2 * listenMs);
  for (const site of sites) {
    ok((await textAt(site, "/readyz")).includes(reason));
    equal(await isReady(site.httpPort, false), false);
  }
}

async function prepare(regions = 1): Promise<[Site, Site, Site]> {
  const sites = await planSites(3 / regions, temporaryDirectory(), regions);
  sites.forEach(copyUnusedFolder);
  return sites as [Site, Site, Site];
}

test.after.each(() => stop(...running.keys()));

test("founders in three regions wait for a late one, may restart meanwhile, and report no risk", async () => {
  const [a, b, c] = await prepare(3);
  start(a, b);
  await assertWaiting([a, b], `waits for 127.0.0.1:${c.regionPort}`);
  await stop(a);
  start(a, c);
  await untilMembers();
  const risks = (await textAt(a, "/metrics")).match(/(?<=^lockmgr_member_may_create_cluster\S+ )\d$/gm);
  deepEqual(new Set(risks), new Set(["0"]));
});

test("two founders with data restart without the third, but three without data wait", async () => {
  const [a, b, c] = await prepare();
  start(a, b, c);
  await untilMembers();
  await stop(a, b, c);
  start(a, b);
  await untilMembers();
  await stop(a, b);
  [a, b, c].forEach(wipeData);
  start(a, b, c);
  await assertWaiting([a, b, c], "waits for a call of its cluster");
});

for (const [what, accident] of Object.entries({ "wiped data": wipeData, "an unused folder": copyUnusedFolder })) {
  test(`one founder with ${what} returns, and two create no cluster, without or with the third`, async () => {
    const [a, b, c] = await prepare();
    start(a, b, c);
    await untilMembers();
    await stop(a);
    accident(a);
    start(a);
    await untilMembers();
    await stop(a, b, c);
    [a, b].forEach(accident);
    start(a, b);
    await assertWaiting([a, b], "this node has no data");
    start(c);
    await assertWaiting([a, b], "the cluster that it has found");
  });
}

test.run();
