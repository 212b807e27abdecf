// `lockmgr health --strict` with real clusters that were restored from one backup.

import { deepEqual, equal } from "node:assert/strict";
import { join } from "node:path";
import { at, type Cluster, leaderOf, others, startSites, withCluster } from "../support/nodes/cluster.ts";
import { planSites, temporaryDirectory } from "../support/nodes/node-process.ts";
import { suite } from "../support/suite.ts";
import { command } from "./commands.ts";
import { strictHealth } from "./health.ts";

const test = suite("cli/health-restores");

const env = { THREADS: "shared" };
const backup = join(temporaryDirectory(), "backup");
const clusters: Cluster[] = [];

async function succeed(...args: string[]): Promise<void> {
  const { code, stderr } = await command(args);
  equal(code, 0, stderr);
}

/** All clusters have the same node ids. */
async function restored(size: number): Promise<Cluster> {
  const sites = await planSites(size, temporaryDirectory());
  await Promise.all(sites.map(({ dataDir }) => succeed("snapshot", "restore", backup, "--data-dir", dataDir)));
  const cluster = await startSites(sites, { env });
  clusters.push(cluster);
  return cluster;
}

const endpointsOf = ({ sites }: Cluster, nodes = [...sites.keys()]): string[] =>
  nodes.map((node) => at(sites, node).grpc);

/** Asserts that `health` finds exactly these groups of endpoints. */
async function assertClusters(...groups: string[][]): Promise<void> {
  const { warnings } = await strictHealth(groups.flat());
  const reported = warnings.flatMap(({ kind, message }) =>
    kind === "several-clusters" ? message.match(/\[.*?\]/g) : [],
  );
  deepEqual(reported, groups.length === 1 ? [] : groups.map((group) => `[${group.toSorted().join(", ")}]`).sort());
}

test.before(() =>
  withCluster({ size: 1, env }, ({ sites }) => succeed("snapshot", "save", backup, "--endpoints", at(sites, 0).grpc)),
);
test.after.each(async () => void (await Promise.all(clusters.splice(0).map((cluster) => cluster.stop()))));

test("two single nodes are two clusters, and one node at two endpoints is not", async () => {
  const [one, other] = [await restored(1), await restored(1)];
  await assertClusters(endpointsOf(one), endpointsOf(other));
  await assertClusters([...endpointsOf(one), `http://${at(one.sites, 0).grpc}`]);
});

test("two complete restores are two clusters, also through one follower of each", async () => {
  const [one, other] = [await restored(3), await restored(3)];
  await assertClusters(endpointsOf(one), endpointsOf(other));
  for (const each of [one, other]) await succeed("leader", "transfer", "node-1", `--endpoints=${endpointsOf(each)}`);
  await assertClusters(endpointsOf(one, [1]), endpointsOf(other, [2]));
  await assertClusters(endpointsOf(one));
});

test("a restored cluster is one cluster while a replaced leader wakes up", async () => {
  const cluster = await restored(3);
  const stale = await leaderOf(cluster);
  at(cluster.nodes, stale).signal("SIGSTOP");
  await leaderOf(cluster, [stale]);
  await assertClusters(endpointsOf(cluster, others(cluster, stale)));
  at(cluster.nodes, stale).signal("SIGCONT");
  await assertClusters(endpointsOf(cluster));
});

test.run();
