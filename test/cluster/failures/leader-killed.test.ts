// The shortest failover of real nodes. `failover.medium.test.ts` has one under load.

import * as assert from "uvu/assert";
import { connect } from "../../../src/client/index.ts";
import { leaderOf, withCluster } from "../../support/nodes/cluster.ts";
import { patienceMs } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("cluster/leader-killed");

test("a lock outlasts kill -9 of the leader, and its next holder gets a higher token", () =>
  withCluster({ size: 3 }, async (cluster) => {
    const endpoints = cluster.sites.map(({ grpc }) => grpc);
    const options = { ttlMs: 300_000, connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs };
    const client = await connect(endpoints, options);
    try {
      const first = await client.acquire("job");
      await cluster.kill(await leaderOf(cluster));
      assert.is((await client.tryAcquire("job")).acquired, false);
      assert.is(await first.release(), "released");
      assert.ok((await client.acquire("job")).token > first.token);
    } finally {
      await client.close();
    }
  }));

test.run();
