// Three regions of one node each, one of which is killed. `regions.long.test.ts` has the other faults.

import * as assert from "uvu/assert";
import { connect } from "../../src/client/index.ts";
import { patienceMs } from "../patience.ts";
import { suite } from "../suite.ts";
import { statelessClient } from "./clients.ts";
import { at, leaderOf, others, until, withCluster } from "./cluster.ts";

const test = suite("cluster/region-loss");

const patient = { ttlMs: 300_000, connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs };

test("the leader's region is killed: held locks stay held, the other regions grant locks, and the region catches up", () =>
  withCluster({ regions: 3, size: 1 }, async (cluster) => {
    const lost = await leaderOf(cluster);
    const survivors = others(cluster, lost).map((node) => at(cluster.sites, node).grpc);
    await using client = await connect(survivors, patient);
    const held = await client.acquire("held");
    await cluster.kill(lost);
    const next = await client.acquire("next");
    assert.ok(next.token > held.token);
    assert.is((await client.tryAcquire("held")).acquired, false);
    assert.is(await held.release(), "released");
    await cluster.restart(lost);
    const returned = statelessClient(at(cluster.sites, lost).grpc);
    await until("the region has caught up", async () => (await returned.check("next")).token === next.token);
    returned.close();
  }));

test.run();
