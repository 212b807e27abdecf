// A leader with one hung thread steps down. Nodes that are alone, paused or all blocked keep their roles.

import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { connect } from "../../../src/client/index.ts";
import { at, leaderOf, withCluster } from "../../support/nodes/cluster.ts";
import { metricOf } from "../../support/nodes/metrics.ts";
import { type NodeProcess, untilReady } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { despiteStalls } from "../../support/stalls.ts";
import { suite } from "../../support/suite.ts";

const test = suite("cluster/hung-thread");
const nodeArgs = ["--import", new URL("../../support/nodes/hung-thread.js", import.meta.url).href];
const options = { size: 3, nodeArgs, env: { THREADS: "separate", RAFT_ELECTION_TIMEOUT_MS: "2000" } };
const fileOf = ({ site }: NodeProcess, thread: string) => `${site.dataDir}.hang-${thread}`;

async function hang(node: NodeProcess, thread: string) {
  writeFileSync(fileOf(node, thread), "");
  await until("the hang is logged", () =>
    node.stdout().includes(`"thread":"${thread}","msg":"thread does not respond"`),
  );
}

async function resume(node: NodeProcess, thread: string) {
  rmSync(fileOf(node, thread));
  await until("the thread responds", () =>
    node.stdout().includes(`"thread":"${thread}","msg":"thread responds again"`),
  );
  await untilReady(node);
}

test("holders with the default TTL keep their locks, whichever thread of the leader hangs", () =>
  despiteStalls("hung threads", () =>
    withCluster(options, async (cluster) => {
      const clients = await Promise.all([1, 2, 3, 4, 5, 6].map(() => connect(cluster.sites.map(({ grpc }) => grpc))));
      try {
        const locks = await Promise.all(clients.map((client, number) => client.acquire(`job/${number}`)));
        for (const thread of ["lock", "lease", "clients"]) {
          const node = at(cluster.nodes, await leaderOf(cluster));
          await Promise.all([hang(node, thread), pause(11_000)]);
          assert.ok(
            locks.every(({ signal }) => !signal.aborted),
            thread,
          );
          if (thread !== "clients") assert.equal(await metricOf(node.site, "raft_is_leader"), 0);
          await resume(node, thread);
          assert.equal(await metricOf(node.site, `thread_hangs_total{thread="${thread}"}`), 1);
        }
      } finally {
        await Promise.all(clients.map((client) => client.close()));
      }
    }),
  ));

test("a single node reports a hung thread and keeps leading, but reports no pause of the whole process", () =>
  withCluster({ ...options, size: 1 }, async ({ nodes }) => {
    const node = at(nodes, 0);
    const term = await metricOf(node.site, "raft_term");
    node.signal("SIGSTOP");
    await pause(5_000);
    node.signal("SIGCONT");
    await pause(2_000);
    assert.doesNotMatch(node.stdout(), /thread does not respond/);
    // This scrape begins before the hang is known.
    const isHung = () => metricOf(node.site, 'thread_hung{thread="lock"}');
    await Promise.all([hang(node, "lock"), until("the metric is set", async () => (await isHung()) === 1)]);
    const response = await fetch(`${node.site.http}/readyz`);
    assert.match(`${response.status} ${await response.text()}`, /^503 .*the thread lock does not respond/);
    await resume(node, "lock");
    assert.deepEqual([await isHung(), await metricOf(node.site, "raft_term")], [0, term]);
  }));

test("the leader stays if all three nodes are blocked alike", () =>
  despiteStalls("equal nodes", () =>
    withCluster(options, async ({ nodes, sites }) => {
      const term = await metricOf(at(sites, 0), "raft_term");
      await Promise.all([...nodes.map((node) => hang(node, "lock")), pause(7_000)]);
      await Promise.all(nodes.map((node) => resume(node, "lock")));
      assert.equal(await metricOf(at(sites, 0), "raft_term"), term);
    }),
  ));

test.run();
