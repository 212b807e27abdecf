// A node is killed and starts again. Acknowledged operations are on disk, so every lock is still held and tokens
// continue to increase.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { wallTime } from "../../../src/actors/core/scalars.ts";
import { counterAt } from "../../../src/actors/rules/counters.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { leaseClient, statelessClient } from "../clients/clients.ts";

const test = suite("cluster/restart");

test("after kill -9 of the node every held lock is still held, and tokens go on rising", () =>
  withCluster({ size: 1 }, async (cluster) => {
    const address = at(cluster.sites, 0).grpc;
    let stateless = statelessClient(address);
    let leases = leaseClient(address);
    const held = new Map<string, number>();
    for (let n = 0; n < 20; n += 1) {
      const lock = `held-${n}`;
      held.set(lock, (await stateless.acquire({ lock, client: "one", timeoutMs: 300_000 })).token);
    }
    const { lease } = await leases.createLease({ owner: "two", ttlSeconds: 300 });
    for (let n = 0; n < 5; n += 1) {
      const lock = `under-lease-${n}`;
      held.set(lock, (await leases.acquire({ lock, owner: "two", lease })).token);
    }
    const before = Math.max(...held.values());
    assert.is(before, 25);
    const restartedAt = wallTime(Date.now());
    stateless.close();
    leases.close();

    await cluster.kill(0);
    await cluster.restart(0);

    stateless = statelessClient(address);
    leases = leaseClient(address);
    for (const [lock, token] of held) {
      const found = await stateless.check(lock);
      assert.equal([lock, found.isLocked, found.token], [lock, true, token]);
    }
    assert.is((await stateless.acquire({ lock: "held-0", client: "three", timeoutMs: 0 })).status, "ALREADY_LOCKED");
    const { token: next } = await stateless.acquire({ lock: "new", client: "three", timeoutMs: 0 });
    assert.ok(next > counterAt(restartedAt), "the second leader continues from the time of its election");
    assert.is((await leases.renew(lease)).ttlSeconds, 300);
    assert.ok((await leases.release({ lock: "under-lease-0", lease })).released);
    const again = await leases.acquire({ lock: "under-lease-0", owner: "two", lease });
    assert.is(again.token, next + 1);
    assert.is((await leases.createLease({ owner: "two", ttlSeconds: 60 })).lease, next);
    const released = await stateless.release({ lock: "held-1", client: "one", token: held.get("held-1") ?? 0 });
    assert.is(released.status, "OK");
    stateless.close();
    leases.close();
  }));

test.run();
