// Tickets on real nodes: they outlast the leader and a restart of all nodes, and work once.

import * as assert from "uvu/assert";
import { at, leaderOf, others, withCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { ticketCalls } from "../clients/tickets.ts";

const test = suite("cluster/hand-over");

test("a ticket works once and a detached lock lasts its time, through any node and after failures", () =>
  withCluster({ size: 3, env: { THREADS: "shared" } }, async (cluster) => {
    const via = (node: number) => ticketCalls(at(cluster.sites, node));
    const leader = await leaderOf(cluster);
    const [one = 0, other = 0] = others(cluster, leader);
    const held = await via(one).acquire("job");
    const ticket = await via(one).detach("job", held);
    const [shortMs, askedAt] = [5_000, performance.now()];
    const short = await via(one).detach("short", await via(one).acquire("short"), shortMs);
    const later = await via(one).detach("later", await via(one).acquire("later"));

    await cluster.kill(leader);
    await leaderOf(cluster);
    assert.equal(await via(other).detach("job", held), ticket);
    const deliver = (...nodes: number[]) =>
      Promise.all(nodes.map((node, n) => via(node).takeOver("job", ticket, `worker-${n}`)));
    const taken = await deliver(one, other);
    assert.equal(taken.map(({ reason = "granted" }) => reason).sort(), ["granted", "ticket-spent"]);
    await until("the unused ticket expires", async () => {
      const response = await fetch(`${at(cluster.sites, one).http}/v1/locks/short`);
      return (await response.text()).includes('"holders":[]');
    });
    assert.ok(performance.now() - askedAt >= shortMs);

    await Promise.all([one, other].map((node) => cluster.kill(node)));
    await Promise.all([leader, one].map((node) => cluster.restart(node)));
    assert.equal(await deliver(leader, one), taken);
    assert.is((await via(leader).takeOver("short", short)).reason, "ticket-spent");
    for (const node of [leader, one]) assert.is((await via(node).release(later)).status, 200);
  }));

test.run();
