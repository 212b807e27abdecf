// Large programs keep working: no call fails, every waiter keeps its position, and nothing stays after the clients have
// closed. Times are not checked. ROWS=TEXT runs the rows whose name contains the text, and NODES=RELEASE runs them
// against the nodes of a release.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { buildRelease, type Release, releases, root } from "../../../tools/releases.ts";
import { needing } from "../../support/needs.ts";
import { at, type Cluster, leaderOf, startCluster, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import { fillWithHosts } from "../../support/nodes/filling.ts";
import { startLinked } from "../../support/nodes/links.ts";
import { inContainerOf } from "../../support/nodes/memory-limit.ts";
import { metricOf } from "../../support/nodes/metrics.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { Run, workloads } from "./workloads.ts";

const test = suite("released/large");

type Disturbance =
  | "no disturbance"
  | "a restart"
  | "SIGTERM to the leader"
  | "an uneven disk"
  | "a round trip of 150 ms"
  | "a well-filled node"
  | "closing midway";

const rows: readonly (readonly [keyof typeof workloads, ...Disturbance[]])[] = [
  ["20,000 waiters", "a restart"],
  ["20,000 waiters", "SIGTERM to the leader"],
  ["20,000 waiters", "an uneven disk", "closing midway"],
  ["30,000 pairs", "no disturbance"],
  ["30,000 pairs", "SIGTERM to the leader"],
  ["30,000 pairs", "a round trip of 150 ms"],
  ["30,000 pairs", "closing midway"],
  ["8,000 try-locks", "an uneven disk"],
  ["1,000 clients", "SIGTERM to the leader"],
  ["1,000 clients", "an uneven disk", "closing midway"],
  ["300 unary tasks", "SIGTERM to the leader"],
  ["300 unary tasks", "a round trip of 150 ms"],
  ["3,000 pairs and 1,000 unary releases", "a well-filled node"],
  ["2,000 unary calls through Envoy", "a well-filled node"],
];

const { ROWS = "", NODES = "" } = process.env;
assert.ok(
  NODES === "" || NODES in releases,
  `invalid NODES: "${NODES}" (expected ${Object.keys(releases).join(", ")})`,
);
const nodeOptions = {
  program: join(NODES === "" ? root : await buildRelease(NODES as Release), "dist/src/main.js"),
  nodeArgs: inContainerOf(512),
  // The default, which the nodes of tests raise.
  env: { LISTEN_HOST: "127.0.0.1", QUORUM_TIMEOUT_MS: "5000" },
};

/** A single node, unless the disturbance needs three: all calls then meet one node's limits, and one disk. */
async function start(disturbances: readonly Disturbance[]): Promise<Cluster> {
  if (disturbances.includes("a round trip of 150 ms")) {
    return (await startLinked({ ...nodeOptions, regions: 3, size: 1, latencyMs: 150 })).cluster;
  }
  if (disturbances.includes("an uneven disk")) {
    const slowDisk = new URL("../../support/nodes/slow-disk.js", import.meta.url).href;
    const nodeArgs = [...nodeOptions.nodeArgs, "--import", slowDisk];
    const cluster = await startCluster({ ...nodeOptions, size: 1, nodeArgs });
    writeFileSync(`${at(cluster.sites, 0).dataDir}.uneven`, "");
    return cluster;
  }
  return startCluster({ ...nodeOptions, size: disturbances.includes("SIGTERM to the leader") ? 3 : 1 });
}

async function restartLeader(cluster: Cluster): Promise<void> {
  const leader = await leaderOf(cluster);
  const node = at(cluster.nodes, leader);
  node.signal("SIGTERM");
  assert.deepEqual(await node.ended, { code: 0, signal: null });
  await cluster.restart(leader);
  if (cluster.nodes.length > 1) return;
  // Clients retry at random times, at most 2 s apart. After this pause, they all repeat their requests together.
  at(cluster.nodes, leader).signal("SIGSTOP");
  await pause(2_500);
  at(cluster.nodes, leader).signal("SIGCONT");
}

/** Hosts that follow an election take 79 % of the node's memory. */
async function fill(run: Run): Promise<void> {
  const { refusal, leave } = await fillWithHosts(at(run.cluster.nodes, 0), 0.79 * 512);
  run.onClose(leave);
  assert.equal(refusal, null);
}

async function untilEmpty(cluster: Cluster): Promise<void> {
  for (const site of cluster.sites) {
    const counts = { locks: 0, waiters: 0, leases: 0 };
    await until(`the lock table of ${site.nodeId} is empty`, async () => {
      for (const name of ["locks", "waiters", "leases"] as const) counts[name] = await metricOf(site, `lock_${name}`);
      return Object.values(counts).every((count) => count === 0);
    }).catch((error: Error) => assert.fail(`${error.message}; it has ${JSON.stringify(counts)}`));
  }
}

for (const [workload, ...disturbances] of rows) {
  const name = `${workload} with ${disturbances.join(" and ")}`;
  if (!name.includes(ROWS)) continue;
  const restarts = disturbances.includes("a restart") || disturbances.includes("SIGTERM to the leader");
  (workload === "1,000 clients" ? needing("Go", test) : test)(name, async () => {
    const cluster = await start(disturbances);
    const disturb = async () => (restarts ? restartLeader(cluster) : undefined);
    const run = new Run(cluster, disturb, disturbances.includes("closing midway"));
    try {
      await withLogsOnFailure(cluster, async () => {
        if (disturbances.includes("a well-filled node")) await fill(run);
        await workloads[workload](run);
        await run.close();
        await run.untilCallsEnd();
        await untilEmpty(cluster);
      });
    } finally {
      await run.close();
      await cluster.stop();
    }
  });
}

test.run();
