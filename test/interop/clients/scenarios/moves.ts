// When a client moves its session to the leader, and when it stays. The proxies show where it is connected.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { at, leaderOf, until } from "../../../cluster/nodes/cluster.ts";
import { passes, type TcpProxy } from "../../../cluster/nodes/tcp-proxy.ts";
import type { ConnectFields } from "../driver.ts";
import { type Context, expect, type Scenario, Stall } from "../scenario.ts";
import { connectToLeader, post } from "./disturbances.ts";

async function rolesIn({ cluster, proxies }: Context) {
  const node = await leaderOf(cluster);
  const after = (places: number): TcpProxy => at(proxies, (node + places) % 3);
  return { node, leader: after(0), follower: after(1), third: after(2) };
}

type Roles = Awaited<ReturnType<typeof rolesIn>>;

/** Connects the client to the follower. Afterwards, the proxy of the leader accepts connections, but is silent. */
async function connectToFollower({ connect }: Context, roles: Roles, fields?: Partial<ConnectFields>): Promise<void> {
  const { leader, follower, third } = roles;
  for (const proxy of [leader, follower, third]) proxy.treat("back", { type: "hold" });
  for (const proxy of [leader, third]) proxy.cut(true);
  const connected = connect(fields);
  await until("the client dials the follower", () => follower.connections().open > 0);
  for (const proxy of [leader, third]) proxy.cut(false);
  follower.treat("back", passes);
  await expect(connected);
  third.treat("back", passes);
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
    rule: "a client moves from a follower to the leader with its lock, its wait and its watch",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const { name, hold, enqueue, watch, other } = context;
      const roles = await rolesIn(context);
      await connectToFollower(context, roles);
      const first = await hold();
      const events = watch({ name });
      assert.equal((await events.event()).token, await first.token());
      const second = await enqueue();
      const queue = async () => (await other.waiters(name)).map(({ request }) => request);
      const before = await queue();
      roles.leader.treat("back", passes);
      await untilOnlyAt(roles.leader, context, roles.node);
      assert.deepEqual(await queue(), before);
      await expect(first.unlock());
      const expected = [`released ${await first.token()}`, `granted ${await second.token()}`];
      const seen: string[] = [];
      while (seen.length < expected.length) {
        const { kind, token } = await events.event();
        if (token > 0) seen.push(`${kind} ${token}`);
      }
      assert.deepEqual(seen, expected);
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
      leader.treat("back", passes);
      await untilOnlyAt(leader, context, node);
      leader.cut(true);
      const lock = await context.hold();
      leader.cut(false);
      await sleep(1_200);
      await expect(lock.unlock());
      if ((await leaderOf(context.cluster)) !== node) throw new Stall("another node leads");
      assert.equal(leader.connections().open, 0);
    },
  },
  {
    rule: "a client stays at a follower if it is told to",
    nodes: 3,
    connect: null,
    run: async (context) => {
      const roles = await rolesIn(context);
      await connectToFollower(context, roles, { followLeader: false });
      roles.leader.treat("back", passes);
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
      await until("the client dials the leader", () => roles.leader.connections().total > 0);
      const lock = await context.hold();
      await untilOnlyAt(roles.follower, context, roles.node);
      await expect(lock.unlock());
    },
  },
];
