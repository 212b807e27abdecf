// Three regions of one node each, and the loss of one, of two, or of the links to one. Clients of a lost region move
// to another region and keep their locks. A minority grants nothing. A region that returns needs no manual steps. All
// tests share the nodes.

import { isDeepStrictEqual } from "node:util";
import * as assert from "uvu/assert";
import { type Client, connect } from "../../../src/client/index.ts";
import { at, leaderOf, others, untilStatusOf, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import { faults } from "../../support/nodes/faults.ts";
import { type Linked, startLinked } from "../../support/nodes/links.ts";
import { startProxy } from "../../support/nodes/tcp-proxy.ts";
import { patienceMs, until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { leaseClient, statelessClient } from "../clients/clients.ts";
import { collectEvents, waitFor } from "../clients/scenarios.ts";

const test = suite<Linked>("cluster/regions");
test.before(async (context) => {
  Object.assign(context, await startLinked({ regions: 3, size: 1 }));
});
test.after(({ cluster }) => cluster?.stop());

/** Longer than the slowest machine needs to renew a lease. */
const ttlMs = 60_000;
const patient = { ttlMs, renewMs: 200, connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs };

test("the status and the metrics of a node show the other regions, and which of them has the leader", async ({
  cluster,
}) => {
  for (const site of cluster.sites) {
    const elsewhere = cluster.sites.filter((other) => other !== site);
    await until("the status shows them", async () => {
      const leader = at(cluster.sites, await leaderOf(cluster));
      const expected = elsewhere.map((other) => ({
        name: other.env.REGION_ID,
        isReachable: true,
        leader: other === leader ? (other.env.NODE_ID ?? "") : "",
      }));
      return isDeepStrictEqual((await untilStatusOf(site)).regions, expected);
    });
    await until("the metrics show them", async () => {
      const metrics = await (await fetch(`${site.http}/metrics`)).text();
      return elsewhere.every(({ env }) => metrics.includes(`lockmgr_region_reachable{region="${env.REGION_ID}"} 1`));
    });
  }
});

test("the older interfaces work in every region, with the same locks", async ({ cluster }) => {
  const locks = cluster.sites.map(({ grpc }) => statelessClient(grpc));
  const leases = cluster.sites.map(({ grpc }) => leaseClient(grpc));
  const { lease } = await at(leases, 0).createLease({ owner: "owner", ttlSeconds: 300 });
  for (const here of [0, 1, 2]) {
    const [there, further] = [(here + 1) % 3, (here + 2) % 3];
    const wanted = { lock: `stateless-${here}`, client: `client-${here}`, timeoutMs: 300_000 };
    const grant = await at(locks, here).acquire(wanted, { requestId: `request-${here}` });
    assert.is((await at(locks, there).acquire(wanted, { requestId: `request-${here}` })).token, grant.token);
    for (const client of locks) {
      const checked = await client.check(wanted.lock);
      assert.equal([checked.isLocked, checked.holder, checked.token], [true, wanted.client, grant.token]);
      assert.is((await client.acquire(wanted)).status, "ALREADY_LOCKED");
    }
    assert.is((await at(locks, further).release({ ...wanted, token: grant.token })).status, "OK");
    assert.is((await at(locks, there).check(wanted.lock)).status, "NOT_FOUND");
    const leased = { lock: `leased-${here}`, owner: "owner", lease };
    const { token } = await at(leases, here).acquire(leased);
    assert.is((await at(leases, there).acquire(leased)).token, token);
    assert.equal(await at(leases, further).renew(lease), { ttlSeconds: 300 });
    assert.ok((await at(leases, further).release(leased)).released);
  }
  for (const client of [...locks, ...leases]) client.close();
});

/** Runs `use`, and then always repairs all faults and closes the clients. */
async function withClients(linked: Linked, clients: readonly Client[], use: () => Promise<void>): Promise<void> {
  const { cluster, network } = linked;
  try {
    await withLogsOnFailure(cluster, use);
  } finally {
    network.heal();
    for (const [node, process] of cluster.nodes.entries()) {
      if (process.isRunning()) process.signal("SIGCONT");
      else await cluster.restart(node);
    }
    await Promise.all(clients.map((client) => client.close()));
  }
}

/** A client that starts at one node and can continue at another, but not start there. */
async function clientAt({ cluster }: Linked, node: number, next: number): Promise<Client> {
  const proxy = await startProxy(at(cluster.sites, next).grpcPort);
  proxy.cut(true);
  const endpoints = [at(cluster.sites, node).grpc, `127.0.0.1:${proxy.port}`];
  const client = await connect(endpoints, { ...patient, owner: "inside", followLeader: false });
  proxy.cut(false);
  client.closed.addEventListener("abort", () => void proxy.close());
  return client;
}

for (const [kind, what] of [
  ["kill", "killed"],
  ["pause", "paused"],
  ["cut", "cut off"],
  ["mute", "cut off in one direction"],
  ["deafen", "cut off in the other direction"],
] as const) {
  test(`clients of the leader's region, which is ${what}, move and keep their locks, waits and watches`, async (linked) => {
    const { cluster } = linked;
    const lost = await leaderOf(cluster);
    const [near = -1, far = -1] = others(cluster, lost);
    const inside = await clientAt(linked, lost, near);
    const outside = await connect(at(cluster.sites, far).grpc, { ...patient, owner: "outside" });
    await withClients(linked, [inside, outside], async () => {
      const held = await inside.acquire(`${kind}/held`);
      const wanted = await outside.acquire(`${kind}/wanted`);
      const events = await collectEvents(inside, { lock: wanted.name });
      const waiting = await waitFor(inside, wanted.name);
      const struckAt = performance.now();
      const undo = faults[kind](linked, [lost], Math.random);
      await until(
        "the lease is renewed through another region",
        () => performance.now() + held.remainingMs > struckAt + ttlMs,
      );
      assert.is((await outside.tryAcquire(held.name)).acquired, false);
      await wanted.release();
      const next = await waiting.granted;
      await until("the watch shows the grant", () => events.at(-1)?.token === next.token);
      // The first event is `present`.
      const kinds = events.slice(1).map((event) => event.kind);
      assert.equal(kinds, ["queued", "released", "granted"]);
      assert.is(await held.release(), "released");
      await undo();
      const back = statelessClient(at(cluster.sites, lost).grpc);
      await until("the region serves again", async () => (await back.check(next.name)).token === next.token);
      back.close();
    });
  });
}

test("a client that can only reach an isolated region loses its lock before another client gets it", async (linked) => {
  const { cluster, network } = linked;
  const inside = await connect(at(cluster.sites, 0).grpc, { ...patient, ttlMs: 3_000 });
  const outside = await connect(at(cluster.sites, 1).grpc, patient);
  await withClients(linked, [inside, outside], async () => {
    const held = await inside.acquire("taken over");
    const waiting = await waitFor(outside, "taken over");
    network.cut(0, [1, 2]);
    const next = await waiting.granted;
    assert.ok(held.remainingMs <= 0);
    assert.ok(next.token > held.token);
    network.heal();
    await next.release();
    await inside.withLock("taken over", ({ token }) => assert.ok(token > next.token));
  });
});

test("with two regions lost the third responds QUORUM_FAILED and grants nothing, and recovers without help", async (linked) => {
  const { cluster } = linked;
  const [alone, killed, paused] = [0, 1, 2];
  // The lease must outlive the start of two nodes on the slowest machine.
  const client = await connect(at(cluster.sites, alone).grpc, { ...patient, ttlMs: 300_000 });
  const stateless = statelessClient(at(cluster.sites, alone).grpc);
  await withClients(linked, [client], async () => {
    const held = await client.acquire("held");
    await cluster.kill(alone);
    await cluster.restart(alone, { QUORUM_TIMEOUT_MS: "2000" });
    await leaderOf(cluster);
    await cluster.kill(killed);
    at(cluster.nodes, paused).signal("SIGSTOP");
    // A leader that has not noticed the loss yet may append a request, which is granted later.
    await until("it knows no leader", async () => {
      const { leaderAddress, isLeader } = await untilStatusOf(at(cluster.sites, alone));
      return leaderAddress === "" && !isLeader;
    });
    const wanted = { lock: "wanted", client: "client", timeoutMs: 300_000 };
    await until("an acquire fails", async () => (await stateless.acquire(wanted)).status === "QUORUM_FAILED");
    await until("a check fails", async () => (await stateless.check("held")).status === "QUORUM_FAILED");
    await cluster.restart(killed);
    at(cluster.nodes, paused).signal("SIGCONT");
    await until("it responds again", async () => (await stateless.check("held")).token === held.token);
    assert.is((await stateless.check("wanted")).status, "NOT_FOUND");
    assert.equal([held.state, await held.release()], ["held", "released"]);
  });
  stateless.close();
});

test.run();
