// Decides when which fault occurs. Each fault begins at a random moment and ends by itself after a random time; several
// may overlap. `heal` ends all of them.

import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import type { Membership } from "../../../../src/actors/formats/members.ts";
import { isQuorum, regionOf } from "../checkers/electorate.ts";
import { drawRate } from "../machines/clock.ts";
import {
  type Cluster,
  currentLeader,
  diskOf,
  goOn,
  moveLeadership,
  nodeOf,
  requestTransfer,
  startAll,
} from "../machines/cluster.ts";
import { block, checkLinks, unblock, unblockAll } from "../machines/network.ts";
import { setClock } from "../machines/node.ts";
import { schedule, scheduleIn } from "../machines/schedule.ts";
import type { Fault } from "../plans/plan-shape.ts";
import type { Random } from "../plans/random.ts";
import { cover, statesOf } from "./coverage.ts";
import {
  afterwards,
  crashNodes,
  cutOff,
  drawSpan,
  fillDisk,
  flap,
  freeDiskSpace,
  type Nemesis,
  pauseNode,
  separate,
  slowDisks,
  slowLink,
  threads,
  waitForTrigger,
} from "./fault-actions.ts";
import { rot } from "./operator.ts";

/** Lets the faults of the plan occur until `until`, and adds them to the given counts. */
export function unleash(
  cluster: Cluster,
  until: number,
  { struck, coverage }: Pick<Nemesis, "struck" | "coverage"> = { struck: new Map(), coverage: new Map() },
): Nemesis {
  const nemesis: Nemesis = { cluster, isOver: false, struck, coverage };
  const { random, plan, timetable, crowd, network, disks } = cluster;
  // Restores what the last `heal` has changed.
  Object.assign(crowd.manners, plan.manners);
  Object.assign(network.weather, plan.weather);
  for (const disk of disks.values()) Object.assign(disk.pace, plan.disk);
  const next = (): void => {
    if (plan.faults.length === 0 || timetable.now >= until || nemesis.isOver) return;
    const fault = random.pick(plan.faults);
    const region = regional.includes(fault) && cluster.electorate.size > 1 && random.chance(0.4);
    const name = region ? (`${fault} region` as const) : fault;
    nemesis.struck.set(name, (nemesis.struck.get(name) ?? 0) + 1);
    cover(nemesis.coverage, name, statesOf(cluster, cluster.observer));
    if (region) strikeRegion(nemesis, fault);
    else strike(nemesis, fault);
    scheduleIn(timetable, random.between(0, 2 * plan.faultEveryMs), next);
  };
  scheduleIn(timetable, random.between(0, plan.faultEveryMs), next);
  schedule(timetable, until, () => heal(nemesis));
  return nemesis;
}

/** Ends all faults: all nodes run and are connected, and disks and network have their normal speed. */
export function heal(nemesis: Nemesis): void {
  const { cluster } = nemesis;
  nemesis.isOver = true;
  cluster.witness.befell?.("all faults end");
  for (const [id, node] of cluster.nodes) {
    if (node.isRunning) goOn(cluster, id);
    setClock(node, { rate: 1 });
    node.lookout = null;
    Object.assign(diskOf(cluster, id).pace, cluster.plan.disk, { stallChance: 0 });
    freeDiskSpace(cluster, id);
  }
  cluster.crowd.unreachable.clear();
  Object.assign(cluster.crowd.manners, { lossChance: 0, echoChance: 0 });
  Object.assign(cluster.network.weather, cluster.plan.weather, { lossChance: 0, tailChance: 0 });
  unblockAll(cluster.network);
  startAll(cluster);
  checkLinks(cluster.network);
}

/** Prefers the leader, because faults have the strongest effect there. */
function pickVictim(cluster: Cluster): NodeId {
  const leader = currentLeader(cluster);
  return leader !== null && cluster.random.chance(0.5) ? leader : cluster.random.pick(cluster.ids);
}

/** Faults that can strike a whole region, or all of its nodes but one. */
const regional: readonly Fault[] = ["crash", "pause", "partition", "oneWay", "transferLeadership"];

function strikeRegion(nemesis: Nemesis, fault: Fault): void {
  const { cluster } = nemesis;
  const { random, electorate } = cluster;
  const victim = pickVictim(cluster);
  const region = electorate.get(regionOf(electorate, victim)) ?? [];
  // A leader whose region has lost its majority must step down, although it runs and there is a quorum.
  const victims = region.length > 2 && random.chance(0.5) ? region.filter((id) => id !== victim) : region;
  const others = random.pick([...electorate.values()].filter((nodes) => nodes !== region));
  switch (fault) {
    case "crash":
      return crashNodes(nemesis, victims);
    case "pause": {
      const span = drawSpan(nemesis);
      for (const id of victims) pauseNode(nemesis, id, { span });
      return;
    }
    case "partition":
      return separate(nemesis, victims);
    case "transferLeadership":
      return moveLeadership(cluster, victim, others);
    default:
      return blockOneWay(nemesis, ...random.pick([[region, others] as const, [others, region] as const]));
  }
}

function strike(nemesis: Nemesis, fault: Fault): void {
  const { cluster } = nemesis;
  const { random, network, ids } = cluster;
  const victim = pickVictim(cluster);
  const others = ids.filter((id) => id !== victim);
  const someOthers = (): readonly NodeId[] => (random.chance(0.5) ? others : others.slice(0, 1));
  switch (fault) {
    case "crash":
      return crashNodes(nemesis, [victim]);
    case "crashAll":
      return crashNodes(nemesis, ids);
    case "pause":
      return pauseNode(nemesis, victim, { span: drawSpan(nemesis) });
    case "stall":
      return pauseNode(nemesis, victim, { span: drawSpan(nemesis) / 3, actors: random.pick(threads) });
    case "partition":
      return cutOff(nemesis, victim);
    case "oneWay":
      if (others.length === 0) return;
      return blockOneWay(nemesis, ...drawDirection(random, victim, random.pick(others)));
    case "flap":
      return flap(nemesis, victim, someOthers());
    case "slowLink":
      return slowLink(nemesis, victim, someOthers());
    case "slowDisk":
      return slowDisks(nemesis, [victim]);
    case "slowDisks":
      return slowDisks(nemesis, random.shuffle(ids).slice(0, Math.floor(ids.length / 2) + 1));
    case "failedFlush":
      diskOf(cluster, victim).ailments.failing = true;
      return;
    case "fullDisk":
      return fillDisk(nemesis, victim);
    case "bitRot":
      // One at a time, and only if the other nodes are a quorum and none is missing: the operator needs their data to
      // replace the disk.
      if (!isQuorum(cluster.electorate, (id) => id !== victim) || cluster.missing.size > 0) return;
      if (ids.some((id) => diskOf(cluster, id).ailments.rotten !== null) || isAwaiting(cluster)) return;
      return rot(cluster, victim, drawSpan(nemesis));
    case "badWeather":
      cluster.witness.befell?.("the network is unreliable");
      Object.assign(network.weather, { lossChance: 0.3, repeatChance: 0.3, overtakeChance: 0.5, tailChance: 0.2 });
      return afterwards(nemesis, drawSpan(nemesis), () => void Object.assign(network.weather, cluster.plan.weather));
    case "clockRate":
      return changeClock(nemesis, victim);
    case "transferLeadership":
      return requestTransfer(cluster, victim);
    case "unreachable":
      cluster.witness.befell?.(`no client reaches ${victim}`);
      cluster.crowd.unreachable.add(victim);
      return afterwards(nemesis, drawSpan(nemesis), () => void cluster.crowd.unreachable.delete(victim));
    case "targeted":
      return waitForTrigger(nemesis, random.chance(0.5) ? [victim] : ids);
  }
}

/** Whether some founders do not count for a quorum yet. */
function isAwaiting({ ledger: { members, committed } }: Cluster): boolean {
  const isComplete = ({ awaited, members: all }: Membership): boolean =>
    awaited.length === 0 && all.every(({ isVoter, directory }) => isVoter && directory !== null);
  return committed.length === 0 || !members.inForce(committed).every(({ membership }) => isComplete(membership));
}

type Direction = readonly [from: readonly NodeId[], to: readonly NodeId[]];

const drawDirection = (random: Random, one: NodeId, other: NodeId): Direction =>
  random.chance(0.5) ? [[one], [other]] : [[other], [one]];

function blockOneWay(nemesis: Nemesis, ...[from, to]: Direction): void {
  const { network, witness } = nemesis.cluster;
  witness.befell?.(`messages from ${from.join(" ")} to ${to.join(" ")} are blocked`);
  const pairs = from.flatMap((one) => to.map((other) => [one, other] as const));
  for (const [one, other] of pairs) block(network, one, other);
  afterwards(nemesis, drawSpan(nemesis), () => {
    for (const [one, other] of pairs) unblock(network, one, other);
  });
}

function changeClock({ cluster }: Nemesis, victim: NodeId): void {
  const { random, plan } = cluster;
  // A virtual machine is migrated: its clock stops.
  const standsStill = plan.tokensOnly && random.chance(0.2);
  const rate = standsStill ? 0 : drawRate(random, plan.clockError);
  cluster.witness.befell?.(`the clock of ${victim} now runs at ${rate}`);
  setClock(nodeOf(cluster, victim), { rate });
}
