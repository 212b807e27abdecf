// Applies faults to nodes, disks and links. Each one ends by itself after a random time, unless `heal` has ended all of
// them. faults.ts decides when which fault occurs.

import type { ActorName } from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import { type Cluster, crash, diskOf, goOn, nodeOf, start, stop } from "../machines/cluster.ts";
import { block, partition, slowDown, unblock, unblockAll } from "../machines/network.ts";
import { post } from "../machines/node.ts";
import { scheduleIn } from "../machines/schedule.ts";
import type { Fault, TargetedFault } from "../plans/plan-shape.ts";
import type { Coverage } from "./coverage.ts";
import { createTrigger } from "./targeted-faults.ts";

export interface Nemesis {
  readonly cluster: Cluster;
  isOver: boolean;
  /** How often each fault has occurred. */
  readonly struck: Map<Fault | `${Fault} region`, number>;
  /** The same for each state of the cluster. */
  readonly coverage: Coverage;
}

/** Ends a fault after `span`, unless all faults have ended already. */
export function afterwards(nemesis: Nemesis, span: number, undo: () => void): void {
  scheduleIn(nemesis.cluster.timetable, span, () => {
    if (!nemesis.isOver) undo();
  });
}

/** How long a fault lasts. */
export const drawSpan = ({ cluster }: Nemesis): number => cluster.random.between(50, cluster.plan.faultMsMax);

export const threads: readonly (readonly ActorName[])[] = [
  ["clients", "gateway"],
  ["peers"],
  ["raft", "storage"],
  ["storage"],
  ["lock"],
  ["lease"],
];

/** kill -9, and a restart some time later; sometimes so soon that the other nodes do not notice. */
export function crashNodes(
  nemesis: Nemesis,
  victims: readonly NodeId[],
  isBrief = nemesis.cluster.random.chance(0.3),
): void {
  const { cluster } = nemesis;
  const { random } = cluster;
  const down = isBrief ? random.between(1, 50) : drawSpan(nemesis);
  for (const id of victims) {
    crash(cluster, id);
    afterwards(nemesis, down + random.between(0, victims.length > 1 ? 500 : 0), () => {
      if (!nodeOf(cluster, id).isRunning) start(cluster, id);
    });
  }
}

/** SIGSTOP and SIGCONT, of a node or of one of its threads. */
export function pauseNode(
  nemesis: Nemesis,
  victim: NodeId,
  { span, actors }: { span: number; actors?: readonly ActorName[] },
): void {
  const { cluster } = nemesis;
  const node = nodeOf(cluster, victim);
  if (!node.isRunning) return;
  const { epoch } = node;
  stop(cluster, victim, actors);
  afterwards(nemesis, span, () => {
    if (node.epoch === epoch) goOn(cluster, victim, actors);
  });
}

/**
 * Cuts off a node, alone or with others. A leader in a minority continues to write entries that are never committed.
 */
export function cutOff(nemesis: Nemesis, victim: NodeId): void {
  const { ids, random } = nemesis.cluster;
  const others = ids.filter((id) => id !== victim);
  separate(nemesis, [victim, ...random.shuffle(others).slice(0, random.below(ids.length - 1))]);
}

/** Cuts off these nodes together. */
export function separate(nemesis: Nemesis, cut: readonly NodeId[]): void {
  const { cluster } = nemesis;
  const { ids, network } = cluster;
  const rest = ids.filter((id) => !cut.includes(id));
  cluster.witness.befell?.(`${cut.join(" ")} cut off from ${rest.join(" ")}`);
  partition(network, cut, rest);
  afterwards(nemesis, drawSpan(nemesis), () => unblockAll(network));
}

/** The other nodes receive nothing from this one, but it receives their messages. */
function mute(nemesis: Nemesis, victim: NodeId): void {
  const { cluster } = nemesis;
  const others = cluster.ids.filter((id) => id !== victim);
  cluster.witness.befell?.(`messages from ${victim} are blocked`);
  for (const other of others) block(cluster.network, victim, other);
  afterwards(nemesis, drawSpan(nemesis), () => {
    for (const other of others) unblock(cluster.network, victim, other);
  });
}

export function slowLink(nemesis: Nemesis, victim: NodeId, others: readonly NodeId[]): void {
  const { network, random, witness } = nemesis.cluster;
  const extra = random.pick([20, 100, 250, 600]);
  witness.befell?.(`messages of ${victim} to ${others.join(" ")} take ${extra} ms longer`);
  for (const other of others) slowDown(network, victim, other, extra);
  afterwards(nemesis, drawSpan(nemesis), () => {
    for (const other of others) slowDown(network, victim, other, 0);
  });
}

/** Links that go down and up many times a second. */
export function flap(nemesis: Nemesis, victim: NodeId, others: readonly NodeId[]): void {
  const { cluster } = nemesis;
  const { network, random, timetable } = cluster;
  const until = timetable.now + drawSpan(nemesis);
  cluster.witness.befell?.(`the links of ${victim} to ${others.join(" ")} flap`);
  const swing = (isUp: boolean): void => {
    const isLast = timetable.now >= until;
    for (const other of others) {
      if (isUp || isLast) {
        unblock(network, victim, other);
        unblock(network, other, victim);
      } else partition(network, [victim], [other]);
    }
    if (!isLast) afterwards(nemesis, random.between(5, 200), () => swing(!isUp));
  };
  swing(false);
}

export function slowDisks(nemesis: Nemesis, victims: readonly NodeId[]): void {
  const { cluster } = nemesis;
  const { flushMin, flushMax } = cluster.plan.disk;
  const factor = cluster.random.pick([10, 100]);
  cluster.witness.befell?.(`the disks of ${victims.join(" ")} are ${factor} times as slow`);
  for (const id of victims) {
    const pace = { flushMin: flushMin * factor, flushMax: flushMax * factor };
    Object.assign(diskOf(cluster, id).pace, pace);
  }
  afterwards(nemesis, drawSpan(nemesis), () => {
    for (const id of victims) Object.assign(diskOf(cluster, id).pace, cluster.plan.disk);
  });
}

/** Disk space becomes low, and sometimes runs out. */
export function fillDisk(nemesis: Nemesis, victim: NodeId): void {
  const { cluster } = nemesis;
  const { random } = cluster;
  const { ailments } = diskOf(cluster, victim);
  ailments.spaceLow = true;
  reportDiskSpace(cluster, victim);
  const span = drawSpan(nemesis);
  if (random.chance(0.5)) {
    afterwards(nemesis, random.between(0, span), () => {
      ailments.full = ailments.spaceLow;
    });
  }
  afterwards(nemesis, span, () => freeDiskSpace(cluster, victim));
}

export function freeDiskSpace(cluster: Cluster, id: NodeId): void {
  const { ailments } = diskOf(cluster, id);
  ailments.full = false;
  ailments.failing = false;
  if (!ailments.spaceLow) return;
  ailments.spaceLow = false;
  reportDiskSpace(cluster, id);
}

function reportDiskSpace(cluster: Cluster, id: NodeId): void {
  const { spaceLow } = diskOf(cluster, id).ailments;
  cluster.witness.befell?.(`${id}: disk space is ${spaceLow ? "low" : "sufficient"}`);
  post(nodeOf(cluster, id), "storage", "gateway", { type: "limit", limit: "disk-full", isReached: spaceLow });
}

/** Waits for a chosen message at these nodes. The fault strikes the first one that sends it. */
export function waitForTrigger(nemesis: Nemesis, victims: readonly NodeId[]): void {
  const { cluster } = nemesis;
  const { random, plan, timetable } = cluster;
  const trigger = random.pick(plan.triggers);
  const fault = random.pick(plan.targetedFaults);
  const isTriggered = createTrigger(trigger, random.below);
  const wait = random.pick([0, 0, random.between(0, 2), random.between(0, 20)]);
  for (const id of victims) {
    const node = nodeOf(cluster, id);
    if (!node.isRunning) continue;
    const { epoch } = node;
    node.lookout = (from, to, message) => {
      if (!isTriggered(from, to, message)) return;
      for (const other of victims) nodeOf(cluster, other).lookout = null;
      scheduleIn(timetable, wait, () => {
        if (nemesis.isOver || node.epoch !== epoch) return;
        cluster.witness.befell?.(`targeted fault at ${trigger}: ${fault} of ${id}`);
        strikeNode(nemesis, fault, id);
      });
    };
  }
}

function strikeNode(nemesis: Nemesis, fault: TargetedFault, victim: NodeId): void {
  switch (fault) {
    case "crash":
      return crashNodes(nemesis, [victim], false);
    case "blink":
      return crashNodes(nemesis, [victim], true);
    case "pause":
      return pauseNode(nemesis, victim, { span: drawSpan(nemesis) });
    case "stall":
      return pauseNode(nemesis, victim, { span: drawSpan(nemesis) / 3, actors: nemesis.cluster.random.pick(threads) });
    case "stallGateway":
      return pauseNode(nemesis, victim, { span: drawSpan(nemesis), actors: ["clients", "gateway"] });
    case "cutOff":
      return cutOff(nemesis, victim);
    case "mute":
      return mute(nemesis, victim);
  }
}
