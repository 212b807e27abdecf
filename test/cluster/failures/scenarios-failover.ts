// Scenarios of failovers: the leader is killed during waits, cancellations, releases and elections. The order of the
// queues is kept, nothing is lost or executed twice, and no request stays in a queue for ever.

import * as assert from "uvu/assert";
import type { Client } from "../../../src/client/index.ts";
import { at, type Cluster, type ClusterOptions, leaderOf, others } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { acquire, acquireRequest, granted, openLease, under } from "../clients/native-calls.ts";
import {
  acquireWithoutRenewal,
  collectEvents,
  criticalSection,
  enqueue,
  failure,
  ownersOf,
  scenarioSuite,
  untilIdle,
  untilQueued,
  type Waiting,
  waitFor,
} from "../clients/scenarios.ts";

/** Kills the leader, and restarts it when another node leads. */
async function restartLeader(cluster: Cluster): Promise<void> {
  const leader = await leaderOf(cluster);
  await cluster.kill(leader);
  await leaderOf(cluster, [leader]);
  await cluster.restart(leader);
}

/** Tokens are not consecutive, because every new leader raises them to the time of its election. */
const assertRising = (...tokens: number[]): void =>
  assert.equal(
    tokens,
    [...new Set(tokens)].sort((one, other) => one - other),
  );

/**
 * Releases each lock as soon as it is granted. `served` contains the indexes of the requests in the order of their
 * grants.
 */
function releaseOnGrant(waits: readonly Waiting[]) {
  const served: number[] = [];
  const tokens: number[] = [];
  const done = waits.map(async ({ granted }, index) => {
    const lock = await granted;
    served.push(index);
    tokens.push(lock.token);
    return lock.release();
  });
  // If the scenario fails before it awaits these promises, only that failure is reported.
  for (const each of done) each.catch(() => undefined);
  return { served, tokens, done };
}

/** All scenarios, on one cluster of three nodes. */
export function failoverSuite(title: string, options: ClusterOptions): { run: () => void } {
  const test = scenarioSuite(title, options);

  test("a queue is served in order, and events are reported once, after a failover", async ({ cluster, join }) => {
    const clients = [await join("one"), await join("two"), await join("three")];
    const held = await at(clients, 0).acquire("line");
    const events = await collectEvents(at(clients, 1), { lock: "line" });
    const waits: Waiting[] = [];
    for (let index = 0; index < 9; index += 1) waits.push(await waitFor(at(clients, index % 3), "line"));
    const { served, tokens, done } = releaseOnGrant(waits);
    await restartLeader(cluster);
    assert.equal(
      (await at(clients, 2).waiters("line")).map(({ owner }) => owner),
      Array.from({ length: 9 }, (_, index) => at(clients, index % 3).owner),
    );
    assert.is(await held.release(), "released");
    assert.equal(new Set(await Promise.all(done)), new Set(["released"]));
    const places = Array.from({ length: 9 }, (_, index) => index);
    assert.equal(served, places);
    assertRising(held.token, ...tokens);
    await until(
      "the last release is reported",
      () => events.at(-1)?.kind === "released" && events.at(-1)?.token === tokens.at(-1),
    );
    const grants = events.filter(({ kind }) => kind === "granted");
    assert.equal(
      grants.map(({ token }) => token),
      tokens,
    );
    assert.is(events.filter(({ kind }) => kind === "queued").length, 9);
  });

  test("waits that are cancelled while the leader dies leave the queue, and the others keep their order", async ({
    cluster,
    join,
  }) => {
    const clients = [await join("one"), await join("two"), await join("three")];
    const held = await at(clients, 0).acquire("cancelled");
    const controller = new AbortController();
    const staying: Waiting[] = [];
    const leaving: Waiting[] = [];
    for (let index = 0; index < 12; index += 1) {
      const client = at(clients, index % 3);
      if (index % 2 === 0) staying.push(await waitFor(client, "cancelled"));
      else leaving.push(await waitFor(client, "cancelled", { signal: controller.signal }));
    }
    const { served, done } = releaseOnGrant(staying);
    const leader = await leaderOf(cluster);
    await cluster.kill(leader);
    controller.abort();
    const refusals = await Promise.all(leaving.map(({ granted }) => failure(granted)));
    assert.equal(new Set(refusals.map(({ code }) => code)), new Set(["ABORTED"]));
    await cluster.restart(leader);
    assert.is(await held.release(), "released");
    await Promise.all(done);
    assert.equal(served, [0, 1, 2, 3, 4, 5]);
    await untilIdle(at(clients, 0), "cancelled");
  });

  test("requests for several locks or permits keep their order after a failover", async ({ cluster, join }) => {
    const clients = [await join("one"), await join("two"), await join("three")];
    const held = await at(clients, 0).acquireMany(["m/1", "m/2", "m/3"]);
    const lockNames = [["m/1", "m/2"], ["m/2", "m/3"], ["m/3", "m/1"], ["m/1"]];
    const waits: Waiting[] = [];
    for (const [index, names] of lockNames.entries()) {
      const client = at(clients, index % 3);
      waits.push(await enqueue((onQueued) => client.acquireMany(names, { onQueued })));
    }
    const [one, two] = [at(clients, 0), at(clients, 1)];
    const permits = [await one.acquire("p", { limit: 3, permits: 2 }), await two.acquire("p", { limit: 3 })];
    const more = [await waitFor(one, "p", { limit: 3, permits: 2 }), await waitFor(two, "p", { limit: 3 })];
    await restartLeader(cluster);
    await at(permits, 1).release();
    assert.equal(await ownersOf(two, "p"), ["one"], "the first request is not overtaken by a smaller one");
    await at(permits, 0).release();
    await Promise.all(more.map(({ granted: grant }) => grant));
    assert.equal(
      (await one.check("p")).holders.map((holder) => holder.permits),
      [2, 1],
    );
    const { enter } = criticalSection(
      (inside) => new Set(inside.join().split(",")).size === inside.join().split(",").length,
    );
    const served: number[] = [];
    const done = waits.map(async ({ granted: grant }, index) => {
      const lock = await grant;
      served.push(index);
      await enter(at(lockNames, index).join(), () => one.check("m/1"));
      await lock.release();
      return lock.token;
    });
    await held.release();
    const tokens = await Promise.all(done);
    assert.equal(served, [0, 1, 2, 3]);
    assertRising(held.token, ...tokens);
    for (const name of ["m/1", "m/2", "m/3"]) await untilIdle(at(clients, 0), name);
  });

  test("a new leader serves the queue in order while the old one is paused", async ({ cluster, join }) => {
    const clients = [await join("one"), await join("two"), await join("three")];
    const kept = await Promise.all(clients.map((client) => client.acquire(`kept by ${client.owner}`)));
    const held = await at(clients, 0).acquire("hangs");
    const waits: Waiting[] = [];
    for (let index = 0; index < 6; index += 1) waits.push(await waitFor(at(clients, index % 3), "hangs"));
    const { served, tokens, done } = releaseOnGrant(waits);
    const leader = await leaderOf(cluster);
    at(cluster.nodes, leader).signal("SIGSTOP");
    assert.is(await held.release(), "released");
    await Promise.all(done);
    at(cluster.nodes, leader).signal("SIGCONT");
    assert.equal(served, [0, 1, 2, 3, 4, 5]);
    assertRising(held.token, ...tokens);
    assert.ok(kept.every(({ state }) => state === "held"));
    assert.equal(new Set(await Promise.all(kept.map((lock) => lock.release()))), new Set(["released"]));
    await untilIdle(at(clients, 1), "hangs");
  });

  test("no call fails, and mutual exclusion holds, during repeated failovers", async ({ cluster, join }) => {
    const clients = [await join("one"), await join("two"), await join("three")];
    const names = ["st/1", "st/2", "st/3"];
    const rooms = names.map(() => criticalSection((inside) => inside.length === 1));
    let isStopped = false;
    let rounds = 0;
    const task = async (client: Client, first: number) => {
      for (let turn = first; !isStopped; turn += 1) {
        const index = turn % 3;
        const { enter } = at(rooms, index);
        await client.withLock(at(names, index), ({ token }) =>
          enter(`${client.owner} ${token}`, async () => {
            rounds += 1;
            await client.verify(at(names, index), token).then(({ current }) => assert.ok(current));
          }),
        );
      }
    };
    const tasks = Promise.all(clients.flatMap((client, first) => [task(client, first), task(client, first + 1)]));
    await restartLeader(cluster);
    await restartLeader(cluster);
    const before = rounds;
    await until("the tasks continue", () => rounds > before + 10);
    isStopped = true;
    await tasks;
    for (const name of names) await untilIdle(at(clients, 0), name);
  });

  test("an election keeps its leader and its candidates when a node dies, and observers see no change", async ({
    cluster,
    join,
  }) => {
    const [one, two, three] = [await join("one"), await join("two"), await join("three")];
    const first = await one.elect("e", { value: "first" });
    const values: (string | null)[] = [];
    const observing = (async () => {
      for await (const leader of three.observe("e")) {
        values.push(leader?.value ?? null);
        if (leader?.value === "third") return;
      }
    })();
    await until("the leader is observed", () => values.length === 1);
    const second = two.elect("e", { value: "second" });
    await untilQueued(one, "e", 1);
    const third = three.elect("e", { value: "third" });
    await untilQueued(one, "e", 2);
    await restartLeader(cluster);
    assert.equal([first.state, values], ["held", ["first"]]);
    await first.proclaim("moved");
    assert.is(await first.resign(), "released");
    await (await second).resign();
    assert.ok((await third).token > (await second).token);
    await observing;
    assert.equal(values, ["first", "moved", "second", "third"]);
    await (await third).resign();
  });

  test("when all nodes are killed at once, grants and queues are kept", async ({ cluster, join }) => {
    const [one, two] = [await join("one"), await join("two")];
    const held = await one.acquireMany(["all/1", "all/2"]);
    const clients = [two, one, two];
    const waits: Waiting[] = [];
    for (const client of clients) {
      waits.push(await enqueue((onQueued) => client.acquireMany(["all/1", "all/2"], { onQueued })));
    }
    const { served, tokens, done } = releaseOnGrant(waits);
    await Promise.all(cluster.sites.map((_, node) => cluster.kill(node)));
    await Promise.all(cluster.sites.map((_, node) => cluster.restart(node)));
    assert.equal(
      (await two.waiters("all/1")).map(({ owner }) => owner),
      clients.map(({ owner }) => owner),
    );
    assert.equal([held.state, (await two.verify("all/2", held.token)).current], ["held", true]);
    assert.is(await held.release(), "released");
    await Promise.all(done);
    assert.equal(served, [0, 1, 2]);
    assertRising(held.token, ...tokens);
  });

  test("if a holder dies together with the leader, its lock goes to the next request after the lock-delay", async ({
    cluster,
    join,
    stubs,
  }) => {
    const [one, two] = [await join("one"), await join("two")];
    const leader = await leaderOf(cluster);
    const survivor = at(others(cluster, leader), 0);
    const before = await one.acquire("dd");
    const events = await collectEvents(one, { lock: "dd" });
    await before.release();
    const dead = await acquireWithoutRenewal(at(stubs, leader), "dead", ["dd"], { lockDelayMs: 300, ttlMs: 2_000 });
    const next = two.acquire("dd");
    await cluster.kill(leader);
    const lock = await next;
    assertRising(dead.token, lock.token);
    await until("the grant is reported", () => events.at(-1)?.token === lock.token);
    assert.equal(
      events.filter(({ token }) => token === dead.token).map(({ kind }) => kind),
      ["granted", "expired", "delayed", "available"],
    );
    await cluster.restart(leader);
    assert.equal(await one.releaseGrant(dead), "expired");
    assert.is(
      (await acquire(at(stubs, survivor), acquireRequest(["dd"], { under: { $case: "ttlMs", value: 5_000n } }))).result
        ?.$case,
      "held",
    );
  });

  test("a request that is retried at another node keeps its queue position, and is granted once", async ({
    cluster,
    join,
    stubs,
  }) => {
    const client = await join("one");
    const leader = await leaderOf(cluster);
    const [other = 0] = others(cluster, leader);
    const lease = await openLease(at(stubs, leader), "moving");
    const held = await client.acquire("retried");
    const request = acquireRequest(["retried"], {
      owner: "moving",
      under: under(lease),
      requestId: "r",
      waitMs: 600_000n,
    });
    const lost = acquire(at(stubs, leader), request).catch(() => "lost");
    await untilQueued(client, "retried", 1);
    const behind = await waitFor(client, "retried");
    await cluster.kill(leader);
    assert.is(await lost, "lost");
    const again = acquire(at(stubs, other), request);
    await leaderOf(cluster, [leader]);
    assert.equal(
      (await client.waiters("retried")).map(({ owner }) => owner),
      ["moving", "one"],
    );
    await held.release();
    const token = Number(granted(await again).token);
    await cluster.restart(leader);
    assert.is(Number(granted(await acquire(at(stubs, leader), request)).token), token);
    await client.revokeLease(Number(lease));
    assertRising(held.token, token, (await behind.granted).token);
  });

  return test;
}
