// Scripted stories about clusters that have grown with JOIN, and whose founders then lose their disks. They pass on the
// service as it ships.

import { type NodeId, votersMax, wallTime } from "../../../../src/actors/core/scalars.ts";
import { check } from "../checkers/observer.ts";
import { awaitHealing, awaitOneCluster, awaitReports, wipe } from "../faults/lost-disks.ts";
import { type Cluster, crash, createCluster, diskOf, nodeOf, start, startAll } from "../machines/cluster.ts";
import { partition, unblockAll } from "../machines/network.ts";
import { calmPlan } from "../plans/plan.ts";
import { acquire, awaitThat, begin, client, pass, request, take } from "../script.ts";

const [alice, bob] = [client("alice"), client("bob")];

interface Grown {
  readonly cluster: Cluster;
  readonly founders: NodeId[];
  readonly joined: NodeId[];
}

/** More nodes join than have founded the cluster, as far as a region has room. Alice holds a lock. */
function grow(seed: number, size: number): Grown {
  const cluster = createCluster({
    ...calmPlan(seed),
    regions: [size],
    members: { joining: [Math.min(size + 1, votersMax - size)], everyMs: 0 },
    losses: { kind: "foundings", everyMs: 0, isReckless: true },
  });
  const [founders, joined] = [cluster.ids.slice(0, size), cluster.ids.slice(size)];
  for (const id of joined) cluster.losses.foundings.set(id, "join");
  startAll(cluster);
  awaitThat(cluster, "all nodes join", 30_000, () => cluster.ids.every((id) => phaseOf(cluster, id) === "member"));
  for (const id of joined) cluster.crowd.nodes.set(id, nodeOf(cluster, id));
  awaitHealing(cluster);
  take(cluster, alice, acquire("job", "alice", 300_000));
  return { cluster, founders, joined };
}

const phaseOf = (cluster: Cluster, id: NodeId) => nodeOf(cluster, id).actors.get("founding")?.inspect?.().phase;

/** These nodes start with empty disks while they are cut off from all others, and create a cluster. */
function createAgain(cluster: Cluster, strays: readonly NodeId[], isWrittenTo = cluster.random.chance(0.7)): void {
  for (const id of strays) wipe(cluster, id);
  partition(cluster.network, strays, othersThan(cluster, strays));
  startAll(cluster);
  awaitThat(cluster, "a second cluster", 10_000, () => strays.every((id) => phaseOf(cluster, id) === "member"));
  if (isWrittenTo) take(cluster, bob, acquire("job", "bob", 300_000), strays[0]);
  pass(cluster, cluster.random.between(200, 2000));
}

const othersThan = ({ ids }: Cluster, some: readonly NodeId[]): NodeId[] => ids.filter((id) => !some.includes(id));

/** The network heals. A rejected node calls again after five seconds. */
function meet(cluster: Cluster, survivors: readonly NodeId[]): void {
  const disks = () => survivors.map((id) => diskOf(cluster, id).directory).join();
  const before = disks();
  unblockAll(cluster.network);
  awaitOneCluster(cluster, 6000);
  pass(cluster, 3000);
  const serves = (id: NodeId): boolean => phaseOf(cluster, id) === "member";
  check(survivors.every(serves) && disks() === before, "the first cluster serves", () => `${survivors.filter(serves)}`);
  const answer = request(cluster, bob, acquire("job", "carol", 1000), survivors[0]);
  check(answer?.type === "held", "the first cluster keeps its locks", () => JSON.stringify(answer));
}

/** The same for strays that may keep running, because the first cluster has no leader or does not count on them. */
function outlast(cluster: Cluster, strays: readonly NodeId[]): void {
  unblockAll(cluster.network);
  pass(cluster, 6000);
  const stopped = othersThan(cluster, strays).filter((id) => phaseOf(cluster, id) !== "member");
  check(stopped.length === 0, "the first cluster serves", () => `not ${stopped}`);
  awaitReports(cluster);
}

/** One, two or three founders. Those that have written get an empty disk, as their message says, and all heal. */
export function foundersLoseDisks(seed: number): void {
  const { cluster, founders, joined } = grow(seed, 1 + (seed % 3));
  createAgain(cluster, founders);
  meet(cluster, joined);
  for (const id of founders.filter((founder) => !nodeOf(cluster, founder).isRunning)) {
    wipe(cluster, id);
    cluster.losses.foundings.set(id, "never");
    start(cluster, id);
  }
  awaitHealing(cluster);
}

/** The founders start while the members can call them. */
export function foundersCalledInTime(seed: number): void {
  const { cluster, founders } = grow(seed, 2);
  for (const id of founders) wipe(cluster, id);
  pass(cluster, cluster.random.between(0, 2000));
  startAll(cluster);
  awaitHealing(cluster);
  const { clusters } = cluster.losses;
  check(clusters.size === 1, "founders that are called create no cluster", () => [...clusters].join(" and "));
}

function setClocksBack(cluster: Cluster, ids: readonly NodeId[]): void {
  for (const id of ids) Object.assign(diskOf(cluster, id), { wallClock: () => wallTime(1_000_000) });
}

/** The second cluster seems to be the older one. */
export function foundersWithEarlyClocks(seed: number): void {
  const { cluster, founders, joined } = grow(seed, 1 + (seed % 3));
  setClocksBack(cluster, founders);
  createAgain(cluster, founders, false);
  meet(cluster, joined);
}

/** The other two nodes cannot reach each other, so the first cluster has no leader. */
export function loneFounderWithEarlyClock(seed: number): void {
  const { cluster, founders, joined } = grow(seed, 1);
  setClocksBack(cluster, founders);
  createAgain(cluster, founders, false);
  const [one, other] = joined as [NodeId, NodeId];
  partition(cluster.network, [one], [other]);
  pass(cluster, 3000);
  unblockAll(cluster.network);
  partition(cluster.network, [one], [other]);
  awaitOneCluster(cluster, 6000);
  meet(cluster, joined);
}

/**
 * Three founders create a second cluster. One of them gets an empty disk and is healed in the first, which removes the
 * other two. They still have a leader, and call it.
 */
export function healedFounderIsCalled(seed: number): void {
  const { cluster, founders, joined } = grow(seed, 3);
  const [healed, ...strays] = founders as [NodeId, ...NodeId[]];
  createAgain(cluster, founders);
  wipe(cluster, healed);
  unblockAll(cluster.network);
  partition(cluster.network, strays, othersThan(cluster, strays));
  for (const node of strays) request(cluster, alice, { type: "removeMember", node }, joined[0]);
  start(cluster, healed);
  awaitThat(cluster, "it is healed", 30_000, () => phaseOf(cluster, healed) === "member");
  pass(cluster, 5000);
  outlast(cluster, strays);
}

/** Two of three founders return at new addresses. They can call the third, but no member can call them. */
export function foundersMove(seed: number): void {
  const { cluster, founders, joined } = grow(seed, 3);
  const strays = founders.slice(0, 2);
  for (const id of strays) cluster.network.moved.add(id);
  createAgain(cluster, strays);
  meet(cluster, [...founders.slice(2), ...joined]);
}

/** Five founders create a second cluster, four of them after their removal. The first cluster names only the fifth. */
export function removedFoundersReturn(seed: number): void {
  const { cluster, founders, joined } = grow(seed, 5);
  for (const node of founders.slice(0, 4)) request(cluster, alice, { type: "removeMember", node }, joined[0]);
  createAgain(cluster, founders, true);
  unblockAll(cluster.network);
  pass(cluster, 10_000);
  const silent = founders.filter((id) => !cluster.network.alerted.has(id));
  check(silent.length === 0, "a split brain is reported", () => `not by ${silent}`);
  const stopped = cluster.ids.filter((id) => !nodeOf(cluster, id).isRunning);
  check(stopped.join() === founders[4], "only the node that is counted on gives way", () => `${stopped}`);
}

/** Two of three founders create a second cluster after their removal. They call the third. */
export function onlyRemovedFoundersReturn(seed: number): void {
  const { cluster, founders, joined } = grow(seed, 3);
  const strays = founders.slice(0, 2);
  for (const node of strays) request(cluster, alice, { type: "removeMember", node }, joined[0]);
  createAgain(cluster, strays);
  outlast(cluster, strays);
}

/** A founder that has never started creates a second cluster with one that has lost its disk. Each names the other. */
export function lateFounderStrays(seed: number): void {
  const cluster = createCluster({ ...calmPlan(seed), losses: { kind: "foundings", everyMs: 0, isReckless: true } });
  const [kept, wiped, late] = cluster.ids as [NodeId, NodeId, NodeId];
  cluster.missing.add(late);
  startAll(cluster);
  awaitThat(cluster, "a cluster", 10_000, () => phaseOf(cluster, kept) === "member");
  take(cluster, alice, acquire("job", "alice", 300_000), kept);
  pass(cluster, 200);
  const { directory } = diskOf(cluster, kept);
  cluster.missing.clear();
  createAgain(cluster, [wiped, late]);
  unblockAll(cluster.network);
  awaitReports(cluster);
  const serves = phaseOf(cluster, kept) === "member" && diskOf(cluster, kept).directory === directory;
  check(serves, "the first cluster stays", () => `${phaseOf(cluster, kept)}`);
}

function restore(cluster: Cluster, id: NodeId): void {
  wipe(cluster, id);
  cluster.losses.restoreIds.set(diskOf(cluster, id).directory, "backup");
}

/** The founder alone is restored from a backup. It starts only when its former cluster has lost the quorum. */
export function restoreBesideFormerCluster(seed: number): void {
  const { cluster, founders, joined } = grow(seed, 1);
  const [id] = founders as [NodeId];
  restore(cluster, id);
  pass(cluster, 3000);
  start(cluster, id);
  outlast(cluster, founders);
  const { clusters } = cluster.losses;
  const isRefused = !nodeOf(cluster, id).isRunning && clusters.size === 1;
  check(isRefused, "a restored member of a serving cluster does not start", () => [...clusters].join(" and "));
  crash(cluster, joined[0] as NodeId);
  pass(cluster, 3000);
  start(cluster, id);
  pass(cluster, 5000);
  // The former cluster gets a leader again.
  start(cluster, joined[0] as NodeId);
  awaitReports(cluster);
  check(phaseOf(cluster, id) === "member", "a restored node serves", () => `${phaseOf(cluster, id)}`);
  take(cluster, bob, acquire("other", "bob", 1000), id);
}

/** All nodes are restored, one after the other. A supervisor starts those again that have ended. */
export function restoreInTurn(seed: number): void {
  const cluster = begin(seed, { losses: { kind: "foundings", everyMs: 0, isReckless: true } });
  take(cluster, alice, acquire("job", "alice", 300_000));
  for (const id of cluster.random.shuffle(cluster.ids)) {
    restore(cluster, id);
    startAll(cluster);
    pass(cluster, cluster.random.between(100, 6000));
  }
  startAll(cluster);
  awaitHealing(cluster);
  take(cluster, bob, acquire("job", "bob", 1000));
}
