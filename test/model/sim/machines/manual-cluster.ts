// A cluster in which the test decides when a disk flushes and when a message arrives. It uses the nodes and connections
// of the simulator, without randomness and without delays.

import type { Behaviour, Effect } from "../../../../src/actors/core/actor.ts";
import type { Config } from "../../../../src/actors/core/config.ts";
import type { ActorName, LockToStorage, RaftToStorage } from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import type { Electorate } from "../checkers/electorate.ts";
import type { Witness } from "../checkers/observer.ts";
import { createRandom, type Random } from "../plans/random.ts";
import { type Clock, createClock } from "./clock.ts";
import { send } from "./disk.ts";
import { type DiskContents, emptyContents, load, readChunk, type Write, writeAll } from "./disk-contents.ts";
import { checkLinks, createNetwork, forgetLinks, type Network, peersOf } from "./network.ts";
import {
  type Acting,
  crashNode,
  createNode,
  type Hosting,
  hosting,
  type IoActor,
  type SimNode,
  startNode,
} from "./node.ts";
import { createSchedule, runUntil, type Schedule, schedule } from "./schedule.ts";

interface ManualDisk extends DiskContents {
  /** Lost in a crash. */
  unflushed: Write[];
}

export interface ManualCluster {
  readonly timetable: Schedule;
  /** All nodes have the same clock. */
  readonly clock: Clock;
  readonly nodes: ReadonlyMap<NodeId, SimNode>;
  readonly disks: ReadonlyMap<NodeId, ManualDisk>;
  /** Loses every message. The witness of the test sees each one and the test can deliver it. */
  readonly network: Network;
  /** Whether disks flush only when the test calls `flush`. Otherwise every write is flushed at once. */
  flushesOnDemand: boolean;
}

export function createManualCluster(
  electorate: Electorate,
  options: { witness: Witness; randomOf: (id: NodeId) => Random; flushesOnDemand: boolean },
): ManualCluster {
  const { witness, randomOf, flushesOnDemand } = options;
  const timetable = createSchedule();
  const clock = createClock({ rate: 1, reading: 0 });
  const pace = { delayMin: 0, delayMax: 0, stallChance: 0, stallMax: 0, latenessMax: 0, hopChance: 0 };
  const ids = [...electorate.values()].flat();
  const nodes = new Map(
    ids.map((id) => {
      const random = randomOf(id);
      return [id, createNode({ id, clock, timetable, random, pace, copying: "plain", witness })];
    }),
  );
  const calm = { delayMin: 1, delayMax: 1, tailChance: 0, tailMax: 0, repeatChance: 0, overtakeChance: 0 };
  const network = createNetwork({
    timetable,
    random: createRandom(0, "network"),
    witness,
    weather: { ...calm, lossChance: 1, detectMin: 0, detectMax: 0 },
    nodes,
    electorate,
    distanceOf: () => 0,
    handshakes: null,
  });
  const disks = new Map(ids.map((id) => [id, { ...emptyContents(), unflushed: [] }]));
  return { timetable, clock, nodes, disks, network, flushesOnDemand };
}

/** An actor whose state the test can access. `onEffects` gets its effects before they are executed. */
export const watched = <Self extends ActorName, State>(
  behaviour: Behaviour<Self, State>,
  state: State,
  onEffects: (effects: readonly Effect<Self>[]) => void,
): Hosting =>
  hosting<Self, State>({
    ...behaviour,
    start: () => state,
    receive: (_, message, now) => {
      const effects = behaviour.receive(state, message, now);
      onEffects(effects);
      return effects;
    },
  });

/** Processes all messages between the actors of each node. No time passes. */
export const run = ({ timetable }: ManualCluster): void => void runUntil(timetable, timetable.now);

/** Starts a node's process from its disk, without connections. */
export function start(
  cluster: ManualCluster,
  id: NodeId,
  parts: { config: Config; behaviours: Partial<Record<Acting, Hosting>>; ioActors: readonly [ActorName, IoActor][] },
): void {
  const { timetable, network } = cluster;
  const [node, disk] = [cluster.nodes.get(id) as SimNode, cluster.disks.get(id) as ManualDisk];
  const receive = (message: RaftToStorage | LockToStorage): void => {
    if (message.type === "readChunk") return send(node, readChunk(disk, message));
    disk.unflushed.push(message);
    if (!cluster.flushesOnDemand) schedule(timetable, timetable.now, () => flush(cluster, id));
  };
  const ioActors = new Map<ActorName, IoActor>([
    ["peers", peersOf(network, id)],
    ["storage", { receive }],
    ...parts.ioActors,
  ]);
  startNode(node, parts.config, { behaviours: parts.behaviours, ioActors });
  for (const loaded of load(disk)) send(node, loaded);
  run(cluster);
}

/** Connects a node to all running nodes. Nodes of different regions learn the members of each other's region. */
export function connect(cluster: ManualCluster, id: NodeId): void {
  forgetLinks(cluster.network, id);
  run(cluster);
}

/** Kills a node's process. Unflushed writes are lost. */
export function crash(cluster: ManualCluster, id: NodeId): void {
  crashNode(cluster.nodes.get(id) as SimNode);
  Object.assign(cluster.disks.get(id) as ManualDisk, { unflushed: [], taking: null });
  checkLinks(cluster.network);
  run(cluster);
}

/** Makes all writes of a node durable in one flush. */
export function flush({ nodes, disks }: ManualCluster, id: NodeId): void {
  const disk = disks.get(id) as ManualDisk;
  for (const response of writeAll(disk, disk.unflushed.splice(0))) send(nodes.get(id) as SimNode, response);
}
