// The largest pieces of work that a lock table has do not count as a hung thread.

import assert from "node:assert/strict";
import { at, leaderOf, untilStatusOf, withCluster } from "../../support/nodes/cluster.ts";
import { metricOf } from "../../support/nodes/metrics.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("cluster/mass-expiry");
const [locks, perRequest, tasks] = [200_000, 50, 32];
const env = { THREADS: "separate", RAFT_ELECTION_TIMEOUT_MS: "3000", SNAPSHOT_ENTRIES: "4000" };

test("a snapshot and the expiry of 200,000 locks move no leadership", () =>
  withCluster({ size: 3, env }, async (cluster) => {
    const site = at(cluster.sites, await leaderOf(cluster));
    const term = await metricOf(site, "raft_term");
    const post = async (path: string, body: object) => {
      const response = await fetch(`${site.http}/v1/${path}`, { method: "POST", body: JSON.stringify(body) });
      const text = await response.text();
      assert.ok(response.ok, text);
      return JSON.parse(text);
    };
    let acquired = 0;
    const fill = async () => {
      const { lease_id } = await post("leases", { owner: "many", ttl_ms: 3_600_000 });
      while (acquired < locks) {
        const demands = Array.from({ length: perRequest }, () => ({ lock: `lock/${acquired++}` }));
        await post("locks:acquire", { lease_id, demands });
      }
      return lease_id;
    };
    const leases = await Promise.all(Array.from({ length: tasks }, fill));
    await until("the snapshot is saved", async () => (await metricOf(site, "storage_snapshot_index")) >= 4_000);
    assert.equal((await untilStatusOf(site)).locks, locks);
    await Promise.all(leases.map((lease) => post(`leases/${lease}:setTtl`, { ttl_ms: 2_000 })));
    await until("all locks have expired", async () => (await untilStatusOf(site)).locks === 0);
    assert.equal(await metricOf(site, "raft_term"), term);
    for (const node of cluster.nodes) assert.doesNotMatch(node.stdout(), /thread does not respond/);
  }));

test.run();
