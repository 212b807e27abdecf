// Disks that forget. Any minority of the nodes starts again with an empty disk, an old copy, or a log without its end,
// at any moment. Some founders start late, so that a disk may be lost before the others have met it. No operator helps,
// except that a node which has stopped twice because of damage gets an empty disk, as its message says.

import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import type { Membership } from "../../../../src/actors/formats/members.ts";
import { isQuorum, votersOf } from "../checkers/electorate.ts";
import { check } from "../checkers/observer.ts";
import { type Cluster, crash, currentLeader, diskOf, nodeOf, start } from "../machines/cluster.ts";
import { replaceDisk } from "../machines/disk.ts";
import { type DiskContents, lastDurable } from "../machines/disk-contents.ts";
import { runUntil, schedule, scheduleIn } from "../machines/schedule.ts";
import type { LossWork } from "../plans/plan-shape.ts";
import { createRandom, type Random } from "../plans/random.ts";
import { acquire, client, request } from "../script.ts";

/** The longest time from the end of all faults until every node votes again. */
const healingMs = 120_000;

export const copyOf = ({ directory, hardState, entries, base, snapshot }: DiskContents): DiskContents => ({
  directory,
  hardState,
  entries: [...entries],
  base,
  snapshot,
  incoming: null,
  taking: null,
});

/** Stops a node, and gives it an empty disk. */
export function wipe(cluster: Cluster, id: NodeId): void {
  const { timetable, ledger } = cluster;
  const disk = diskOf(cluster, id);
  lose(cluster, id, "gets an empty disk");
  ledger.lostDisks.push({ node: id, contents: copyOf(disk) });
  replaceDisk(disk, `disk of ${id} since ${timetable.now}`);
  for (const key of ledger.votes.keys()) if (key.startsWith(`${id}/`)) ledger.votes.delete(key);
}

/** Stops a node, and puts a copy on its disk. */
export function rollBack(cluster: Cluster, id: NodeId, copy: DiskContents): void {
  lose(cluster, id, `is rolled back to entry ${lastDurable(copy).index}`);
  Object.assign(diskOf(cluster, id), copyOf(copy));
}

function lose(cluster: Cluster, id: NodeId, what: string): void {
  const { witness, losses } = cluster;
  witness.befell?.(`${id} ${what}`);
  crash(cluster, id);
  losses.damaged.set(id, Math.max(losses.damaged.get(id) ?? 0, lastDurable(diskOf(cluster, id)).index));
}

// What the disks show.

const membersOn = ({ entries, snapshot }: DiskContents): Membership | undefined =>
  entries.findLast(({ index, membership }) => membership !== undefined && index > (snapshot?.position.index ?? 0))
    ?.membership ?? snapshot?.position.membership;

const votesIn = (membership: Membership | undefined, id: NodeId, { directory }: DiskContents): boolean =>
  membership?.members.some((one) => one.node === id && one.isVoter && one.directory === directory) ?? false;

/** Whether the disk proves that a cluster exists: a leader appends a second entry only when its first is committed. */
const provesCluster = ({ entries, snapshot }: DiskContents): boolean =>
  snapshot !== null || entries.some(({ term }, at) => term === entries[at - 1]?.term);

/** Whether a node votes with its disk, by its own log and by all lists that may be in force. */
function votes(cluster: Cluster, id: NodeId): boolean {
  const { members, committed } = cluster.ledger;
  const disk = diskOf(cluster, id);
  const lists = [membersOn(disk), ...members.inForce(committed).map(({ membership }) => membership)];
  return lists.every((membership) => votesIn(membership, id, disk));
}

/** Whether a node has lost data, and has not been repaired since. */
function isDamaged(cluster: Cluster, id: NodeId): boolean {
  const { damaged } = cluster.losses;
  const former = damaged.get(id);
  if (former !== undefined && lastDurable(diskOf(cluster, id)).index > former && votes(cluster, id)) damaged.delete(id);
  return damaged.has(id);
}

const isPristine = ({ disks, losses }: Cluster): boolean =>
  [...disks.values()].every(({ hardState }) => hardState.term === 0) &&
  ![...losses.foundings.values()].includes("never");

/** Whether the other voters that have their data are a quorum, which the replacement of `victim` needs. */
function canReplace(cluster: Cluster, victim: NodeId): boolean {
  const { electorate, ledger, ids } = cluster;
  if (isPristine(cluster)) return true;
  const intact = ids.filter((id) => id !== victim && !isDamaged(cluster, id) && votes(cluster, id));
  const inForce = ledger.members.inForce(ledger.committed).map(({ voters }) => voters);
  const stored = intact.map((id) => votersOf(membersOn(diskOf(cluster, id)) as Membership));
  return [electorate, ...inForce, ...stored].every((voters) => isQuorum(voters, (id) => intact.includes(id)));
}

/** Whether the empty `victim` and other nodes could take their state for a first start. */
const looksLikeFirstStart = (cluster: Cluster, victim: NodeId): boolean =>
  !isPristine(cluster) &&
  isQuorum(cluster.electorate, (id) => id === victim || isDamaged(cluster, id) || !provesCluster(diskOf(cluster, id)));

// The faults.

/** Lets a minority of the founders start later than the others. */
export function delayFounders(cluster: Cluster): void {
  const { plan, timetable, electorate, missing, ids } = cluster;
  const random = createRandom(plan.seed, "late founders");
  for (const id of random.shuffle(ids)) {
    if (!random.chance(0.3) || !isQuorum(electorate, (other) => other !== id && !missing.has(other))) continue;
    missing.add(id);
    schedule(timetable, random.between(0, random.pick([2000, plan.faultyMs])), () => {
      missing.delete(id);
      startIfDown(cluster, id);
    });
  }
}

function startIfDown(cluster: Cluster, id: NodeId): void {
  if (!nodeOf(cluster, id).isRunning) start(cluster, id);
}

interface Work {
  readonly until: number;
  /** The number of losses of each kind. */
  readonly results: Map<string, number>;
}

/** Loses disks until `until`. */
export function loseDisks(cluster: Cluster, work: LossWork, { until, results }: Work): void {
  const { plan, timetable, ids } = cluster;
  const random = createRandom(plan.seed, "lost disks");
  const copies = new Map(ids.map((id): [NodeId, DiskContents[]] => [id, []]));
  const strikeAt = (victim: NodeId): void => {
    const loss = strike(cluster, victim, { random, copies: copies.get(victim) ?? [] });
    results.set(`disk: ${loss}`, (results.get(`disk: ${loss}`) ?? 0) + 1);
    scheduleIn(timetable, random.between(1, random.pick([50, 2000])), () => startIfDown(cluster, victim));
  };
  const next = (): void => {
    if (timetable.now >= until) return;
    const leader = currentLeader(cluster);
    const victim = leader !== null && random.chance(0.3) ? leader : random.pick(ids);
    const away = random.chance(0.3) ? stopMinority(cluster, victim, random) : [];
    if (work.kind === "rollbacks") for (const id of ids) copies.get(id)?.push(copyOf(diskOf(cluster, id)));
    scheduleIn(timetable, random.between(0, away.length > 0 ? 3000 : 2 * work.everyMs), () => {
      if (timetable.now >= until) return;
      if (mayLose(cluster, work, victim)) strikeAt(victim);
      if (away.length > 0) changeSides(cluster, [victim, ...away], random);
      scheduleIn(timetable, away.length > 0 ? 3000 : 0, next);
    });
  };
  scheduleIn(timetable, random.between(0, plan.node.electionMsMax), next);
}

// The worst moment for a loss: only the victim connects the quorum before it with the quorum after it.

/** Stops as many other nodes as possible while the rest is a quorum, first those that have never started. */
function stopMinority(cluster: Cluster, victim: NodeId, random: Random): NodeId[] {
  const away = new Set<NodeId>();
  for (const id of [...cluster.missing, ...random.shuffle(cluster.ids)]) {
    if (id !== victim && isQuorum(cluster.electorate, (other) => other !== id && !away.has(other))) away.add(id);
  }
  for (const id of away) crash(cluster, id);
  return [...away];
}

/** Only these nodes run for some seconds. */
function changeSides(cluster: Cluster, running: readonly NodeId[], random: Random): void {
  for (const id of cluster.ids) {
    cluster.missing.delete(id);
    if (!running.includes(id)) crash(cluster, id);
    const wait = running.includes(id) ? random.between(1, 100) : random.between(1500, 4000);
    scheduleIn(cluster.timetable, wait, () => startIfDown(cluster, id));
  }
}

function mayLose(cluster: Cluster, { isReckless }: LossWork, victim: NodeId): boolean {
  const isMinority = isQuorum(cluster.electorate, (id) => id !== victim && !isDamaged(cluster, id));
  return isMinority && (isReckless || canReplace(cluster, victim));
}

function strike(
  cluster: Cluster,
  victim: NodeId,
  { random, copies }: { readonly random: Random; readonly copies: readonly DiskContents[] },
): string {
  const cut = copyOf(diskOf(cluster, victim));
  cut.entries = cut.entries.slice(0, random.below(cut.entries.length + 1));
  const isWhole = lastDurable(cut).index >= (cut.snapshot?.position.index ?? 0);
  // A copy from before the cluster existed is like an empty disk that may found a cluster.
  const usable = (copies.length > 0 && isWhole ? [cut, ...copies] : copies).filter(provesCluster).slice(-4);
  if (usable.length === 0 || random.chance(0.2)) {
    empty(cluster, victim);
    return "wiped";
  }
  const copy = usable.includes(cut) && random.chance(0.5) ? cut : random.pick(usable);
  cluster.losses.canHeal &&= canReplace(cluster, victim);
  rollBack(cluster, victim, copy);
  return copy === cut ? "cut short" : "rolled back";
}

/** A node has CREATE_CLUSTER=false only where the guarantee of one cluster needs it. */
function empty(cluster: Cluster, id: NodeId): void {
  const { losses, plan } = cluster;
  const needsNever = plan.losses?.kind !== "foundings" && looksLikeFirstStart(cluster, id);
  losses.canHeal &&= canReplace(cluster, id);
  losses.foundings.set(id, needsNever ? "never" : "afterAsking");
  wipe(cluster, id);
}

/** A node has found that its log contradicts that of another. */
export function stopOnDamage(cluster: Cluster, id: NodeId, why: string): void {
  const { timetable, losses, random, witness } = cluster;
  const { epoch } = nodeOf(cluster, id);
  witness.befell?.(`${id} stops: ${why}`);
  scheduleIn(timetable, 0, () => {
    if (nodeOf(cluster, id).epoch !== epoch) return;
    const disk = `${id} with ${diskOf(cluster, id).directory}`;
    if (losses.stopped.has(disk)) empty(cluster, id);
    else crash(cluster, id);
    losses.stopped.add(disk);
    scheduleIn(timetable, random.between(50, 1000), () => startIfDown(cluster, id));
  });
}

/** The clusters of the running nodes that know of a committed entry. */
function runningClusters(cluster: Cluster, ids = cluster.ids): (string | undefined)[] {
  const isMember = (id: NodeId): boolean => nodeOf(cluster, id).actors.get("founding")?.inspect?.().phase === "member";
  return [...new Set(ids.filter(isMember).map((id) => membersOn(diskOf(cluster, id))?.uid))];
}

export function awaitOneCluster(cluster: Cluster, withinMs = 10_000): void {
  const isOne = (): boolean => runningClusters(cluster).length <= 1;
  runUntil(cluster.timetable, cluster.timetable.now + withinMs, isOne);
  check(isOne(), "a second cluster gives way", () => runningClusters(cluster).join(" and "));
}

/** If several clusters keep running, each of them must say so. */
export function awaitReports(cluster: Cluster): void {
  const { timetable, network } = cluster;
  network.alerted.clear();
  runUntil(timetable, timetable.now + 10_000);
  const [all, alerted] = [runningClusters(cluster), runningClusters(cluster, [...network.alerted])];
  check(all.length <= 1 || alerted.length === all.length, "a split brain is reported", () => `${alerted} of ${all}`);
}

/** Waits until every node votes with the disk that it has now, and serves clients. */
export function awaitHealing(cluster: Cluster): void {
  const { timetable, ids } = cluster;
  const until = timetable.now + healingMs;
  const isKnownVoter = (id: NodeId): boolean =>
    ids.every((at) => votesIn(membersOn(diskOf(cluster, at)), id, diskOf(cluster, id)));
  const serves = (id: NodeId): boolean => {
    const lock = `healing at ${timetable.now}`;
    return request(cluster, client("inspector"), acquire(lock, "inspector", 1000), id)?.type === "granted";
  };
  while (!(ids.every(isKnownVoter) && ids.every(serves))) {
    check(timetable.now < until, "the cluster heals by itself", () =>
      JSON.stringify(ids.map((id) => [id, diskOf(cluster, id).directory, membersOn(diskOf(cluster, id))?.members])),
    );
    runUntil(timetable, timetable.now + 500);
  }
}
