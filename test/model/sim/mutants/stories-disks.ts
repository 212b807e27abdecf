// Scripted stories about disks that forget. They pass on the service as it ships.

import type { Channels } from "../../../../src/actors/core/messages.ts";
import { type NodeId, nodeId, regionId } from "../../../../src/actors/core/scalars.ts";
import type { Operation } from "../../../../src/actors/formats/operations.ts";
import { check, type Witness } from "../checkers/observer.ts";
import { awaitHealing, copyOf, rollBack, wipe } from "../faults/lost-disks.ts";
import {
  type Cluster,
  crash,
  createCluster,
  diskOf,
  goOn,
  nodeOf,
  start,
  startAll,
  stop,
} from "../machines/cluster.ts";
import { partition, unblockAll } from "../machines/network.ts";
import { setClock } from "../machines/node.ts";
import { calmPlan, type Plan } from "../plans/plan.ts";
import type { LossWork } from "../plans/plan-shape.ts";
import { acquire, awaitLeader, begin, client, leaderOf, othersThan, pass, send, take } from "../script.ts";

const [alice, bob] = [client("alice"), client("bob")];

const losing = (kind: LossWork["kind"]): Partial<Plan> => ({ losses: { kind, everyMs: 0, isReckless: true } });

/** A cluster in which alice holds a lock. Its leader keeps its data, and the two other nodes lose theirs. */
function twoEmptyNodes(seed: number, kind: LossWork["kind"]): { cluster: Cluster; keeper: NodeId; emptied: NodeId[] } {
  const cluster = begin(seed, losing(kind));
  take(cluster, alice, acquire("job", "alice", 60_000));
  const keeper = leaderOf(cluster);
  const emptied = othersThan(cluster, keeper);
  for (const id of emptied) wipe(cluster, id);
  return { cluster, keeper, emptied };
}

/** The node with the data does not call the empty ones, which have new addresses, and is slow to reject them. */
export function rejectedByCluster(seed: number): void {
  const { cluster, keeper, emptied } = twoEmptyNodes(seed, "wipes");
  for (const id of emptied) cluster.network.moved.add(id);
  stop(cluster, keeper);
  startAll(cluster);
  pass(cluster, 1500);
  goOn(cluster, keeper);
  pass(cluster, 10_000);
}

/** The node with the data is down, and the empty ones have CREATE_CLUSTER=false. */
export function neverFounding(seed: number): void {
  const { cluster, keeper, emptied } = twoEmptyNodes(seed, "wipes");
  crash(cluster, keeper);
  for (const id of emptied) cluster.losses.foundings.set(id, "never");
  for (const id of emptied) start(cluster, id);
  pass(cluster, 10_000);
}

/** The same without that setting, but with FIRST_TOKEN=clock. The second cluster issues other tokens. */
export function secondCluster(seed: number): void {
  const { cluster, keeper, emptied } = twoEmptyNodes(seed, "foundings");
  crash(cluster, keeper);
  for (const id of emptied) start(cluster, id);
  take(cluster, bob, acquire("job", "bob", 60_000), emptied[0]);
}

/**
 * The first leader is frozen before it has met the third founder. The others grant a lock. Then the second node stops,
 * and the third loses its disk. It has a version that votes without data. The first leader continues, and later
 * campaigns, but the empty node gives it no quorum.
 */
function lateFounderWiped(seed: number, lastRequest: Operation | null): void {
  const cluster = createCluster({ ...calmPlan(seed), ...losing("wipes") });
  const late = cluster.ids[2] as NodeId;
  cluster.missing.add(late);
  startAll(cluster);
  const first = awaitLeader(cluster);
  pass(cluster, 200);
  const [second] = othersThan(cluster, first) as [NodeId];
  partition(cluster.network, [first], [second, late]);
  if (lastRequest !== null) send(cluster, bob, { operation: lastRequest, at: first, isNamed: false });
  pass(cluster, 20);
  stop(cluster, first);
  setClock(nodeOf(cluster, first), { rate: 0 });
  crash(cluster, second);
  cluster.missing.clear();
  startAll(cluster);
  awaitLeader(cluster);
  take(cluster, alice, acquire("job", "alice", 60_000), second);
  crash(cluster, second);
  wipe(cluster, late);
  cluster.losses.foundings.set(late, "atOnce");
  start(cluster, late);
  unblockAll(cluster.network);
  pass(cluster, 100);
  setClock(nodeOf(cluster, first), { rate: 1 });
  goOn(cluster, first);
  send(cluster, bob, { operation: acquire("job", "bob", 60_000), at: first });
  pass(cluster, 10_000);
  startAll(cluster);
  awaitHealing(cluster);
}

/** The deposed leader tries to replace the empty node. */
export const deposedLeaderReplaces = (seed: number): void => lateFounderWiped(seed, null);

/** The deposed leader still counts the third founder as a voter, because another change of the members is open. */
export const deposedLeaderCounts = (seed: number): void =>
  lateFounderWiped(seed, {
    type: "addMember",
    node: nodeId("n4"),
    region: regionId("n"),
    address: "n4:1",
    directory: null,
  });

/** One node misses a grant. Then the leader stops, and the other node returns from a copy without the grant. */
export function grantForgotten(seed: number): void {
  const cluster = begin(seed, { ...losing("rollbacks"), node: { ...calmPlan(seed).node, snapshotEntries: 8 } });
  const leader = leaderOf(cluster);
  const [copied, away] = othersThan(cluster, leader) as [NodeId, NodeId];
  const copy = copyOf(diskOf(cluster, copied));
  crash(cluster, away);
  for (let at = 0; at < 40; at += 1) take(cluster, alice, acquire(`job ${at}`, "alice", 60_000), leader);
  crash(cluster, leader);
  rollBack(cluster, copied, copy);
  for (const id of [copied, away]) start(cluster, id);
  take(cluster, bob, acquire("job 0", "bob", 60_000), away);
  // Its snapshot contains the lost grants. It stops, and gets an empty disk.
  start(cluster, leader);
  pass(cluster, 10_000);
  awaitHealing(cluster);
}

/** A follower returns from a copy while its leader stays. */
export function rollbackNoticed(seed: number): void {
  const reports: string[] = [];
  const witness: Witness = {
    said: (_node, from, to, message) => {
      const said = message as Channels["raft"]["peers"];
      if (from === "raft" && to === "peers" && said.type === "dataLost") reports.push(`${said.node} ${said.problem}`);
    },
  };
  const cluster = begin(seed, losing("rollbacks"), { witnesses: [witness] });
  const [copied] = othersThan(cluster, leaderOf(cluster)) as [NodeId];
  const copy = copyOf(diskOf(cluster, copied));
  take(cluster, alice, acquire("job", "alice", 60_000));
  pass(cluster, 200);
  rollBack(cluster, copied, copy);
  start(cluster, copied);
  pass(cluster, 3000);
  check(reports.join() === `${copied} forgotEntries`, "a voter that has forgotten entries is reported", () =>
    JSON.stringify(reports),
  );
  awaitHealing(cluster);
}
