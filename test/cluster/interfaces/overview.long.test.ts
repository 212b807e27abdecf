// What an operator sees of three real nodes over HTTP, while there is a leader and when there is none.

import * as assert from "uvu/assert";
import { command } from "../../cli/commands.ts";
import { at, type Cluster, leaderOf, others, startCluster } from "../../support/nodes/cluster.ts";
import type { Site } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

interface Context {
  cluster: Cluster;
  /** The numbers of the nodes that are killed, and the follower that remains. */
  killed: readonly number[];
  site: Site;
}

const test = suite<Context>("cluster/overview");
test.before(async (context) => {
  const cluster = await startCluster({ size: 3 });
  context.cluster = cluster;
  const follower = at(others(cluster, await leaderOf(cluster)), 0);
  context.site = at(cluster.sites, follower);
  context.killed = others(cluster, follower);
});
test.after(({ cluster }) => cluster?.stop());

type Json = Readonly<Record<string, unknown>>;

interface ClusterState {
  readonly node: Json;
  readonly leader: string;
  readonly members: readonly Json[];
  readonly links: readonly Json[];
}

const get = async <Body = Json>({ http }: Site, path: string) => (await (await fetch(`${http}${path}`)).json()) as Body;

async function post({ http }: Site, path: string, body: object): Promise<Json> {
  const response = await fetch(`${http}${path}`, {
    method: "POST",
    headers: { prefer: "wait=0" },
    body: JSON.stringify(body),
  });
  return (await response.json()) as Json;
}

test("a follower shows all members, its disk, and the round trips to the others", async ({ site, cluster }) => {
  let state = await get<ClusterState>(site, "/v1/cluster");
  await until("the leader has responded, and the round trips are known", async () => {
    state = await get<ClusterState>(site, "/v1/cluster");
    const hasLeader = state.members.some(({ node_id, role }) => node_id === state.leader && role === "leader");
    return hasLeader && state.links.every(({ connected, round_trip_ms }) => connected && Number(round_trip_ms) > 0);
  });
  const { node, members, links } = state;
  const ids = cluster.sites.map(({ nodeId }) => nodeId).sort();
  assert.equal(members.map(({ node_id }) => node_id).sort(), ids);
  assert.equal([node.node_id, ...links.map(({ node_id }) => node_id)].sort(), ids);
  assert.is(node.node_id, site.nodeId);
  for (const { node_id: id, http_url: url } of links) {
    assert.is(url, cluster.sites.find(({ nodeId }) => nodeId === id)?.http);
  }
  for (const field of ["uptime_ms", "term", "data_bytes"]) assert.ok(Number(node[field]) > 0, field);
  assert.ok(Number.isInteger(node.disk_used_percent) && Number(node.disk_used_percent) <= 100);
});

test("invalid fields are named", async ({ site }) => {
  const messages = {
    "/v1/queues?order=name": 'order must be one of "length", "waiting_time", "stalled", "no_progress", "grant_age"',
    "/v1/queues?limit=1001": "invalid limit: 1001 (maximum 1000)",
    "/v1/events?recent=10001": "invalid recent: 10001 (maximum 10000)",
    "/v1/events?deadlocks=1": "deadlocks must be true or false",
  };
  for (const [path, message] of Object.entries(messages)) assert.is((await get(site, path)).message, message);
});

test("the list has the addresses of the founders, which are only in the settings", async ({ site, cluster }) => {
  const { stdout } = await command(["member", "list"], { LOCKMGR_ENDPOINTS: site.grpc });
  const rows = stdout.trim().split("\n").slice(1);
  assert.equal(
    rows.map((row) => row.replace(/ +\S+ +\S+ +(\S+).*/, " $1")).sort(),
    cluster.sites.map(({ nodeId, regionPort }) => `${nodeId} 127.0.0.1:${regionPort}`).sort(),
  );
});

test("the list, the metrics and the log show the risks of members while they last", async ({ site, cluster }) => {
  const own = cluster.sites.indexOf(site);
  const leader = await leaderOf(cluster);
  const lost = at(
    others(cluster, own).filter((node) => node !== leader),
    0,
  );
  const idsOf = (nodes: readonly number[]) => nodes.map((node) => at(cluster.sites, node).nodeId).sort();
  const remaining = idsOf([own, leader]);
  const having = async (field: string, path = "/v1/members") =>
    (await get<ClusterState>(site, path)).members.flatMap((member) => (member[field] ? member.node_id : [])).sort();
  assert.equal([await having("critical"), await having("may_create_cluster")], [[], idsOf([own, leader, lost])]);

  await cluster.kill(lost);
  await until("the other two are critical", async () => (await having("critical")).length === 2);
  assert.equal(await having("critical", "/v1/cluster"), remaining);
  const { stdout, stderr } = await command(["member", "list"], { LOCKMGR_ENDPOINTS: site.grpc });
  assert.equal(stdout.match(/^\S+(?= .* critical, may create a cluster$)/gm)?.sort(), remaining);
  assert.match(stderr, /would stop the cluster.*\n.*set CREATE_CLUSTER=false/);
  const metrics = await (await fetch(`${site.http}/metrics`)).text();
  assert.equal(metrics.match(/(?<=^lockmgr_member_critical\{member=").*(?="\} 1$)/gm)?.sort(), remaining);
  await until("the log says so", async () => at(cluster.nodes, own).stdout().includes("would stop the cluster"));

  await cluster.restart(lost, { CREATE_CLUSTER: "false" });
  await until("no member is critical", async () => (await having("critical")).length === 0);
  await until("the setting is known", async () => (await having("may_create_cluster")).length === 2);
  assert.equal(await having("may_create_cluster"), remaining);
});

test("the last node still shows queues, deadlocks and its lost connections", async ({ site, cluster, killed }) => {
  for (const [owner, lock] of Object.entries({ anna: "x", bert: "y" })) {
    const { lease_id } = await post(site, "/v1/leases", { owner, ttl_ms: 300_000 });
    await post(site, `/v1/locks/${lock}:acquire`, { lease_id });
  }
  assert.ok((await post(site, "/v1/locks/y:acquire", { lease_id: 1, wait_ms: 600_000 })).queued);
  assert.is((await post(site, "/v1/locks/x:acquire", { lease_id: 2, wait_ms: 600_000 })).reason, "deadlock");
  const deadlocks = async () => (await get<{ events: Json[] }>(site, "/v1/deadlocks")).events;
  await until("the follower has the deadlock", async () => (await deadlocks()).length > 0);

  await Promise.all(killed.map(cluster.kill));
  await until("the node has lost the others", async () => {
    const { leader, members, links } = await get<ClusterState>(site, "/v1/cluster");
    return leader === "" && members.length === 0 && links.filter(({ connected }) => !connected).length === 2;
  });
  const { queues } = await get<{ queues: Json[] }>(site, "/v1/queues?order=waiting_time");
  const { waiters } = await get<{ waiters: Json[] }>(site, "/v1/waiters?lease_id=1");
  assert.equal(
    [
      queues.map(({ lock, length, owner, asked_at_ms }) => [lock, length, owner, asked_at_ms]),
      (await deadlocks()).map(({ kind, lock, owner }) => [kind, lock, owner]),
    ],
    [[["y", 1, "bert", at(waiters, 0).asked_at_ms]], [["deadlock", "x", "bert"]]],
  );
  assert.ok(Number(at(queues, 0).waited_ms) > 0);
});

test.run();
