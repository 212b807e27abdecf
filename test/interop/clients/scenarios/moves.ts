// Clients move to the leader of a real cluster. The proxies show where they are connected. The scripts M1 to M4 of the
// protocol test when they stay. A client with a waiting call also leaves a silent node as quietly as in a move (C4).

import assert from "node:assert/strict";
import { at, leaderOf } from "../../../support/nodes/cluster.ts";
import type { TcpProxy } from "../../../support/nodes/tcp-proxy.ts";
import { until } from "../../../support/patience.ts";
import { assertNewer, type Context, expect, type Scenario } from "../scenario.ts";
import { connectToLeader, post } from "./disturbances.ts";

async function rolesIn({ cluster, proxies }: Context) {
  const node = await leaderOf(cluster);
  const after = (places: number): TcpProxy => at(proxies, (node + places) % 3);
  return { node, leader: after(0), follower: after(1), third: after(2) };
}

type Roles = Awaited<ReturnType<typeof rolesIn>>;

/** Only a client that has sent 32 requests for locks on its session moves. */
async function becomeBusy({ name, hold }: Context): Promise<void> {
  for (let count = 0; count < 32; count++) await expect((await hold({ names: [`${name}/busy`] })).unlock());
}

async function connectToFollower({ connect }: Context, roles: Roles): Promise<void> {
  const others = [roles.leader, roles.third];
  for (const proxy of others) proxy.cut(true);
  await expect(connect());
  for (const proxy of others) proxy.cut(false);
}

const disconnectionsOf = async ({ send }: Context) => (await send({ op: "disconnections" })).disconnections;

/** Waits until the client has only a connection to the leader. It must not report more disconnections than `before`. */
async function untilOnlyAt(leader: number, context: Context, before: unknown): Promise<void> {
  const { proxies, cluster } = context;
  const proxy = at(proxies, leader);
  await until("the client has one connection", async () => {
    // A search (C4) or a move (M1) may dial any route and leave it again, so only the last state counts.
    assert.equal(await leaderOf(cluster), leader, "another node leads");
    return proxies.every((each) => each.connections().open > 0 === (each === proxy));
  });
  assert.equal(await disconnectionsOf(context), before, JSON.stringify(context.driver.stderr().slice(-600)));
}

const dialsOf = ({ proxies }: Context): number => proxies.reduce((sum, proxy) => sum + proxy.connections().total, 0);

export const moveScenarios: readonly Scenario[] = [
  {
    rule: "a call at a paused leader continues at another node before a renewal is overdue",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const stopLeader = await connectToLeader(context);
      await becomeBusy(context);
      const lock = await context.hold();
      const disconnections = await disconnectionsOf(context);
      await stopLeader("SIGSTOP");
      await expect(lock.unlock());
      assert.equal(await disconnectionsOf(context), disconnections);
    },
  },
  {
    rule: "a call at a follower outlasts the election after a killed leader, without a disconnection",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const { cluster, hold } = context;
      const roles = await rolesIn(context);
      await connectToFollower(context, roles);
      for (let count = 0; count < 10; count++) await expect((await hold()).unlock());
      const lock = await hold();
      const disconnections = await disconnectionsOf(context);
      await cluster.kill(roles.node);
      await expect(lock.unlock());
      const dials = dialsOf(context);
      for (let count = 0; count < 10; count++) await expect((await hold()).unlock());
      assert.deepEqual([await disconnectionsOf(context), dialsOf(context)], [disconnections, dials]);
    },
  },
  {
    rule: "a round trip that rises to 400 ms causes no search and no disconnection",
    run: async (context) => {
      const { hold, proxy } = context;
      await becomeBusy(context);
      const before = [await disconnectionsOf(context), dialsOf(context)];
      for (const way of ["there", "back"] as const) proxy.treat(way, { type: "pass", delayMs: 200 });
      for (let count = 0; count < 5; count++) await expect((await hold()).unlock());
      assert.deepEqual([await disconnectionsOf(context), dialsOf(context)], before);
    },
  },
  {
    rule: "a busy client moves from a follower to the leader with its lock and its wait",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const { name, hold, enqueue, other } = context;
      const roles = await rolesIn(context);
      await connectToFollower(context, roles);
      const disconnections = await disconnectionsOf(context);
      const first = await hold();
      const second = await enqueue();
      const queue = async () => (await other.waiters(name)).map(({ request }) => request);
      const before = await queue();
      await becomeBusy(context);
      await untilOnlyAt(roles.node, context, disconnections);
      assert.deepEqual(await queue(), before);
      await expect(first.unlock());
      assertNewer(await second.token(), await first.token());
      await other.forceRelease(name, { reason: "test" });
      await expect(second.lost(), { reason: "forced" });
    },
  },
  {
    rule: "a client moves to the next leader after a transfer",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const { cluster, proxies, connect, hold } = context;
      // Only a renewal names the next leader.
      await connectToLeader({ ...context, connect: () => connect({ ttlMs: 9_000 }) });
      for (const proxy of proxies) proxy.cut(false);
      const disconnections = await disconnectionsOf(context);
      const lock = await hold();
      await becomeBusy(context);
      const next = ((await leaderOf(cluster)) + 1) % 3;
      await until("another node leads", () =>
        post(context, "/v1/leader:transfer", { node_id: at(cluster.sites, next).nodeId }).then(
          () => true,
          () => false,
        ),
      );
      await untilOnlyAt(next, context, disconnections);
      await expect(lock.unlock());
    },
  },
];
