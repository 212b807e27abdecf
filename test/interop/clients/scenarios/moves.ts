// When a client moves its session to the leader, and when it stays. The proxies show where it is connected.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { at, leaderOf, until } from "../../../support/nodes/cluster.ts";
import type { TcpProxy } from "../../../support/nodes/tcp-proxy.ts";
import type { ConnectFields } from "../driver.ts";
import { type Context, expect, type Scenario, Stall } from "../scenario.ts";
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

async function connectToFollower({ connect }: Context, roles: Roles, fields?: Partial<ConnectFields>): Promise<void> {
  const others = [roles.leader, roles.third];
  for (const proxy of others) proxy.cut(true);
  await expect(connect(fields));
  for (const proxy of others) proxy.cut(false);
}

/** Waits until the client has only a connection through `proxy`, and has reported no disconnection. */
async function untilOnlyAt(proxy: TcpProxy, { proxies, cluster, send }: Context, leader: number): Promise<void> {
  await until("the client has one connection", async () => {
    const { open, total } = proxy.connections();
    if (open === 0 && total > 0) throw new Stall("the client has left the node at which it should be");
    if ((await leaderOf(cluster)) !== leader) throw new Stall("another node leads");
    return proxies.every((each) => each.connections().open > 0 === (each === proxy));
  });
  const { disconnections } = await send({ op: "disconnections" });
  if (disconnections !== 0) throw new Stall(`the client has reported ${disconnections} disconnections`);
}

export const moveScenarios: readonly Scenario[] = [
  {
    rule: "a busy client moves from a follower to the leader with its lock and its wait",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const { name, hold, enqueue, other } = context;
      const roles = await rolesIn(context);
      await connectToFollower(context, roles);
      const first = await hold();
      const second = await enqueue();
      const queue = async () => (await other.waiters(name)).map(({ request }) => request);
      const before = await queue();
      await becomeBusy(context);
      await untilOnlyAt(roles.leader, context, roles.node);
      assert.deepEqual(await queue(), before);
      await expect(first.unlock());
      assert.ok((await second.token()) > (await first.token()));
      await other.forceRelease(name, { reason: "test" });
      await expect(second.lost(), { reason: "forced" });
    },
  },
  {
    rule: "a client moves to the next leader after a transfer",
    isBrief: true,
    nodes: 3,
    connect: null,
    run: async (context) => {
      const { cluster, proxies, connect, hold } = context;
      // Only a renewal names the next leader.
      await connectToLeader({ ...context, connect: () => connect({ ttlMs: 9_000 }) });
      for (const proxy of proxies) proxy.cut(false);
      const lock = await hold();
      await becomeBusy(context);
      const next = ((await leaderOf(cluster)) + 1) % 3;
      await until("another node leads", () =>
        post(context, "/v1/leader:transfer", { node_id: at(cluster.sites, next).nodeId }).then(
          () => true,
          () => false,
        ),
      );
      await untilOnlyAt(at(proxies, next), context, next);
      await expect(lock.unlock());
    },
  },
  {
    rule: "a client stays at a follower after the leader has dropped the session that it had moved there",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const roles = await rolesIn(context);
      const { leader, node } = roles;
      await connectToFollower(context, roles);
      await becomeBusy(context);
      await untilOnlyAt(leader, context, node);
      leader.cut(true);
      const lock = await context.hold();
      const disconnections = async () => (await context.send({ op: "disconnections" })).disconnections;
      const before = await disconnections();
      leader.cut(false);
      await becomeBusy(context);
      await sleep(1_200);
      await expect(lock.unlock());
      if ((await leaderOf(context.cluster)) !== node) throw new Stall("another node leads");
      const { open } = leader.connections();
      // After a late renewal, a client tries every node (C4).
      if (open > 0 && (await disconnections()) !== before) throw new Stall("the client has given up the follower");
      assert.equal(open, 0);
    },
  },
  {
    rule: "a busy client stays at a follower until its watch has ended",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const roles = await rolesIn(context);
      await connectToFollower(context, roles);
      await context.hold();
      const events = context.watch({ name: context.name });
      await events.event();
      await becomeBusy(context);
      await sleep(1_200);
      await untilOnlyAt(roles.follower, context, roles.node);
      await events.stop();
      await untilOnlyAt(roles.leader, context, roles.node);
    },
  },
  {
    rule: "a client stays at a follower if it is told to",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const roles = await rolesIn(context);
      await connectToFollower(context, roles, { followLeader: false });
      await becomeBusy(context);
      // A client that follows the leader begins within a second.
      await sleep(1_200);
      await untilOnlyAt(roles.follower, context, roles.node);
    },
  },
  {
    rule: "a client stays at a follower if the leader is not among its endpoints",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const roles = await rolesIn(context);
      const { follower, third } = roles;
      await connectToFollower(context, roles, { endpoints: `127.0.0.1:${follower.port},127.0.0.1:${third.port}` });
      const lock = await context.hold();
      await becomeBusy(context);
      await until("the client asks the other follower", () => third.connections().total > 0);
      await untilOnlyAt(follower, context, roles.node);
      await expect(lock.unlock());
    },
  },
  {
    rule: "a client stays at a follower, and keeps working, if the endpoint of the leader is silent",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const roles = await rolesIn(context);
      await connectToFollower(context, roles);
      roles.leader.treat("back", { type: "hold" });
      await becomeBusy(context);
      await until("the client dials the leader", () => roles.leader.connections().total > 0);
      const lock = await context.hold();
      await untilOnlyAt(roles.follower, context, roles.node);
      await expect(lock.unlock());
    },
  },
];
