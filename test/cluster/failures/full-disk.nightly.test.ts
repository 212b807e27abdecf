// Nodes whose disks fill up. When 80 % are used, a node accepts no new locks and leases, but still renews and
// releases existing ones. A node that cannot write stops with an error and loses nothing that it acknowledged. It
// starts again when there is space.

import { randomUUID } from "node:crypto";
import { readdirSync } from "node:fs";
import { status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { has, needing } from "../../support/needs.ts";
import {
  at,
  type Cluster,
  leaderOf,
  others,
  startSites,
  statusOf,
  withLogsOnFailure,
} from "../../support/nodes/cluster.ts";
import { mountSmallDisks, type SmallDisk } from "../../support/nodes/full-disk.ts";
import { launch, type NodeProcess, type Site } from "../../support/nodes/node-process.ts";
import { patienceMs, until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { codeOf, leaseClient, statelessClient } from "../clients/clients.ts";
import { checkAll, startWorkload, successesAfter, type Workload, type WorkloadOptions } from "../clients/workload.ts";
import { recordFault, recordPhase } from "../recording/recording.ts";
import { checkRecording, startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/full-disk");
const withMounts = needing("namespaces", test);
const locksOf = (name: string): string[] => Array.from({ length: 8 }, (_, n) => `${name}-${n}`);
const diskFailed = 74;
const cannotWrite = 73;

let cluster: Cluster | null = null;
let disks: readonly SmallDisk[] = [];
let unmount = async () => undefined as unknown;

test.before(async () => {
  if (!has("namespaces")) return;
  const mounted = await mountSmallDisks(3);
  disks = mounted.disks;
  unmount = mounted.unmount;
  cluster = await startSites(disks.map(({ site }) => site));
});
test.after(async () => {
  await cluster?.stop();
  await unmount();
});

/** Runs `use` with the nodes on small disks, which all tests share. Does nothing if the disks could not be mounted. */
async function onSmallDisks(use: (cluster: Cluster) => Promise<void>): Promise<void> {
  const nodes = cluster;
  assert.ok(nodes);
  await withLogsOnFailure(nodes, () => use(nodes));
}

/** Runs `use` under load, which starts before and ends after it. */
async function withLoad(options: WorkloadOptions, use: (workload: Workload) => Promise<void>): Promise<void> {
  const workload = startWorkload(options);
  try {
    recordFault(options.recording, "load", "none");
    await until("there is load", () => successesAfter(options.recording, "load") >= 100);
    await use(workload);
  } finally {
    await workload.stop();
  }
}

/** The gRPC status and message of a failed call, or null if the call succeeds. */
async function failureOf(call: Promise<unknown>): Promise<{ code: number; message: string } | null> {
  try {
    await call;
    return null;
  } catch (error) {
    return { code: codeOf(error), message: (error as Error).message };
  }
}

/** The log lines of a node with the level fatal. */
const fatalLines = (node: NodeProcess): string[] =>
  node
    .stdout()
    .split("\n")
    .filter((line) => line.startsWith("{") && (JSON.parse(line) as { level: number }).level === 60);

/** Adds about 32 kB to the log. Without a quorum the request gets no response, or is refused. */
async function writeLargeEntry({ http }: Site): Promise<void> {
  const demands = Array.from({ length: 64 }, () => ({ lock: randomUUID().padEnd(500, "x") }));
  const body = JSON.stringify({ owner: "filler", ttl_ms: 1_000, demands });
  const request = { method: "POST", body, signal: AbortSignal.timeout(2_000) };
  const response = await fetch(`${http}/v1/locks:acquire`, request).catch(() => null);
  assert.is.not(response?.status, 400, "the request is valid");
}

/**
 * Waits until a node with a full disk has stopped, and checks its exit code and log. It first uses the log files that it
 * has created in advance, and the load alone would need thousands of requests for these.
 */
async function assertStoppedOnFullDisk(node: NodeProcess, leader: Site): Promise<void> {
  await until(`${node.site.nodeId} ends`, async () => {
    await writeLargeEntry(leader);
    return !node.isRunning();
  });
  assert.equal(await node.ended, { code: diskFailed, signal: null });
  const lines = fatalLines(node);
  assert.is(lines.length, 1, `one fatal line, not ${JSON.stringify(lines)}`);
  assert.match(lines[0] ?? "", /commit|ENOSPC|space/i);
}

/** Whether the last log line about disk space says that the disk is nearly full. */
const isDiskSpaceLow = (node: NodeProcess): boolean => {
  const output = node.stdout();
  return output.lastIndexOf("disk space is low") > output.lastIndexOf("disk space is sufficient again");
};

withMounts("a nearly full disk rejects new locks and leases, but not renewals, checks and releases", () =>
  onSmallDisks(async (cluster) => {
    const leader = await leaderOf(cluster);
    for (const node of [leader, at(others(cluster, leader), 0)]) {
      const { grpc, http } = at(cluster.sites, node);
      const leases = leaseClient(grpc);
      const stateless = statelessClient(grpc);
      const owner = `client-of-${node}`;
      const under = `under-lease-${node}`;
      const held = `held-${node}`;
      const { lease } = await leases.createLease({ owner, ttlSeconds: 300 });
      await leases.acquire({ lock: under, owner, lease });
      const { token } = await stateless.acquire({ lock: held, client: owner, timeoutMs: 300_000 });

      await until("a new lease is refused because the leader's disk is nearly full", async () => {
        at(disks, await leaderOf(cluster)).fill(0.15);
        const failure = await failureOf(leases.createLease({ owner, ttlSeconds: 1 }));
        return failure?.code === status.RESOURCE_EXHAUSTED;
      });
      // From here on the result does not depend on which node leads.
      for (const { fill } of disks) fill(0.15);
      await until("all nodes have noticed it", () => cluster.nodes.every(isDiskSpaceLow));
      const calls = [
        leases.createLease({ owner, ttlSeconds: 1 }),
        leases.acquire({ lock: "new", owner, lease }),
        stateless.acquire({ lock: "new", client: owner, timeoutMs: 1_000 }),
      ];
      for (const failure of await Promise.all(calls.map(failureOf))) {
        assert.is(failure?.code, status.RESOURCE_EXHAUSTED);
        assert.match(failure?.message ?? "", /the disk is nearly full/);
      }
      const body = JSON.stringify({ owner_id: owner, ttl_seconds: 1 });
      const response = await fetch(`${http}/v1/lease`, { method: "POST", body });
      assert.is(response.status, 429);
      assert.is((await leases.renew(lease)).ttlSeconds, 300);
      assert.is((await stateless.check(held)).token, token);
      assert.is((await stateless.release({ lock: held, client: owner, token })).status, "OK");
      assert.ok((await leases.release({ lock: under, lease })).released);

      for (const { empty } of disks) empty();
      await until("all nodes have noticed the free space", () => !cluster.nodes.some(isDiskSpaceLow));
      await until("a new lock is granted", async () => {
        const failure = await failureOf(leases.acquire({ lock: `${under}-again`, owner, lease }));
        return failure === null;
      });
      leases.close();
      stateless.close();
    }
  }),
);

withMounts("a follower with a full disk stops with exit code 74, and starts again when there is space", () =>
  onSmallDisks(async (cluster) => {
    const locks = locksOf("one-full");
    const recording = startRecording({ locks: locks.length, nodes: 3, ttlMs: 300_000 });
    const leader = await leaderOf(cluster);
    const full = at(others(cluster, leader), 0);
    const site = at(cluster.sites, full);
    const sites = others(cluster, full).map((node) => at(cluster.sites, node));
    recordPhase(recording, "faults");
    await withLoad({ recording, locks, sites, clients: 6, withinMs: patienceMs, attemptsMax: 1 }, async (patient) => {
      recordFault(recording, "full", site.nodeId);
      at(disks, full).fill(0);
      await assertStoppedOnFullDisk(at(cluster.nodes, full), at(cluster.sites, leader));
      recordFault(recording, "ended", site.nodeId);
      await until("the others are served", () => successesAfter(recording, "ended") >= 100);
      await assertNoStart(site);
      recordPhase(recording, "heal");
      at(disks, full).empty();
      await cluster.restart(full);
      await patient.stop();
      assert.equal(patient.failures, [], "no call to the other nodes fails");
    });
    await until("the follower has caught up", async () => {
      const counters = await Promise.all(cluster.sites.map(async (each) => (await statusOf(each))?.fencingCounter));
      return counters.every((counter) => counter !== undefined && counter === counters[0]);
    });
    recordPhase(recording, "final");
    await checkAll(recording, cluster.sites, locks);
    checkRecording(recording);
  }),
);

/** Checks that a node on a full disk exits with an error and adds nothing to its directory. */
async function assertNoStart(site: Site): Promise<void> {
  const before = readdirSync(site.dataDir).sort();
  const node = launch(site);
  assert.equal(await node.ended, { code: cannotWrite, signal: null }, "no start without free space");
  assert.match(node.stderr(), /^lockmgr: cannot write to DATA_DIR .*: .*ENOSPC.*\n$/, "one line contains the reason");
  assert.equal(readdirSync(site.dataDir).sort(), before, "nothing was added");
}

withMounts("full disks of a quorum stop the service, and lose nothing that was acknowledged", () =>
  onSmallDisks(async (cluster) => {
    const locks = locksOf("two-full");
    const recording = startRecording({ locks: locks.length, nodes: 3, ttlMs: 300_000 });
    const leader = await leaderOf(cluster);
    const full = others(cluster, leader);
    const { sites } = cluster;
    recordPhase(recording, "faults");
    await withLoad({ recording, locks, sites, clients: 6, withinMs: 1_500, attemptsMax: 400 }, async (workload) => {
      recordFault(recording, "full", "followers");
      for (const node of full) at(disks, node).fill(0);
      await Promise.all(full.map((node) => assertStoppedOnFullDisk(at(cluster.nodes, node), at(sites, leader))));
      await until("the last node steps down", async () => {
        const state = await statusOf(at(sites, leader));
        return state !== null && !state.isLeader && state.leaderAddress === "";
      });
      for (const node of full) at(disks, node).empty();
      await Promise.all(full.map((node) => cluster.restart(node)));
      recordPhase(recording, "heal");
      recordFault(recording, "room", "followers");
      await until("clients are served again", () => successesAfter(recording, "room") >= 100);
      await workload.stop();
      assert.equal(workload.failures, [], "every request succeeds after retries");
    });
    recordPhase(recording, "final");
    await checkAll(recording, sites, locks);
    checkRecording(recording);
  }),
);

test.run();
