// A minimum hold on real nodes: it outlasts its client, the leader, and a restart of all nodes.

import * as assert from "uvu/assert";
import { connect } from "../../../src/client/index.ts";
import { at, type Cluster, leaderOf, others, withCluster } from "../../support/nodes/cluster.ts";
import { patienceMs } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("cluster/minimum hold");

const clientOf = ({ sites }: Cluster) =>
  connect(
    sites.map(({ grpc }) => grpc),
    { ttlMs: 300_000, connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs },
  );

test("a lock stays unavailable for its minimum hold whatever fails, unless it is force-released", () =>
  withCluster({ size: 3 }, async (cluster) => {
    const [shortMs, longMs] = [7_000, 3_600_000];
    await using first = await clientOf(cluster);
    const token = await first.withLock("long", { holdAtLeastMs: longMs }, (lock) => lock.token);
    const askedAt = performance.now();
    await first.acquire("short", { holdAtLeastMs: shortMs });
    await first.close();

    const leader = await leaderOf(cluster);
    await cluster.kill(leader);
    await using second = await clientOf(cluster);
    await second.acquire("short");
    assert.ok(performance.now() - askedAt >= shortMs);
    await second.close();

    await Promise.all(others(cluster, leader).map((node) => cluster.kill(node)));
    await Promise.all(others(cluster).map((node) => cluster.restart(node)));
    await using third = await clientOf(cluster);
    assert.is((await third.tryAcquire("long")).acquired, false);
    const remainingMs = at((await third.check("long")).delays, 0).remainingMs;
    assert.ok(remainingMs <= longMs && remainingMs >= longMs - (performance.now() - askedAt), `${remainingMs}`);
    assert.equal(await third.forceRelease("long", { reason: "run it again" }), [token]);
    assert.is((await third.tryAcquire("long")).acquired, true);
  }));

test.run();
