// The network between nodes: the `peers` actors, and what can happen to a message. It may be late, lost, repeated or
// reordered, and a direction between two nodes may be blocked. Nodes learn with a delay that a link went up or down, as
// they would from keepalives.

import type {
  ActorName,
  AttemptResult,
  Channels,
  ForwardedRequest,
  RaftMessage,
  RegionMessage,
} from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import { type Electorate, regionOf } from "../checkers/electorate.ts";
import type { Witness } from "../checkers/observer.ts";
import type { Random } from "../plans/random.ts";
import { copyPlain } from "./copy.ts";
import { introductionOf } from "./disk-contents.ts";
import { throughCodec } from "./encoded-messages.ts";
import type { Handshakes } from "./handshakes.ts";
import { bring, isPaused, post, type SimNode } from "./node.ts";
import type { IoActor } from "./node-shape.ts";
import { type Schedule, schedule, scheduleIn } from "./schedule.ts";

export type Cargo =
  | { readonly type: "raft"; readonly message: RaftMessage }
  | { readonly type: "forward"; readonly requests: readonly ForwardedRequest[] }
  | { readonly type: "reply"; readonly results: readonly AttemptResult[] }
  | { readonly type: "region"; readonly message: RegionMessage };

/** How the network behaves; may be changed at any time. Times in milliseconds. */
export interface Weather {
  delayMin: number;
  delayMax: number;
  /** How often a message takes up to `tailMax` instead. */
  tailChance: number;
  tailMax: number;
  lossChance: number;
  repeatChance: number;
  /** How often a message may overtake those that were sent before it. */
  overtakeChance: number;
  /** The delay until a gateway learns that a link has changed. */
  detectMin: number;
  detectMax: number;
}

export interface Network {
  readonly timetable: Schedule;
  readonly random: Random;
  readonly witness: Witness;
  readonly weather: Weather;
  readonly nodes: Map<NodeId, SimNode>;
  readonly electorate: Electorate;
  /** The additional time of a message between regions, in milliseconds. */
  readonly distanceOf: (from: NodeId, to: NodeId) => number;
  /** Null if all nodes accept each other. */
  readonly handshakes: Handshakes | null;
  /** Messages are encoded and decoded on their way, by the real codec. */
  readonly coded?: boolean;
  /** Changes when the nodes start as a new cluster. They reject connections from the old one. */
  cluster: number;
  /** Nodes with a new address, at which the nodes that were running before do not call them. */
  readonly moved: Set<NodeId>;
  /** The nodes that have reported a node of another cluster. */
  readonly alerted: Set<NodeId>;
  /** Blocked directions, as `from>to`. */
  readonly blocked: Set<string>;
  /** The additional time of messages in a direction, in milliseconds. */
  readonly slow: Map<string, number>;
  /** When the last message that keeps its order arrives, by direction. */
  readonly lastArrival: Map<string, number>;
  /**
   * What each node was notified of: the links that are up, as `at>other`, the processes of other nodes, as
   * `at>other.epoch`, and the members of other regions, as `at>region name`.
   */
  readonly notified: Set<string>;
}

export const createNetwork = (
  parts: Pick<
    Network,
    "timetable" | "random" | "witness" | "weather" | "nodes" | "electorate" | "distanceOf" | "handshakes" | "coded"
  >,
): Network => ({
  ...parts,
  cluster: 1,
  moved: new Set(),
  alerted: new Set(),
  blocked: new Set(),
  slow: new Map(),
  lastArrival: new Map(),
  notified: new Set(),
});

const direction = (from: NodeId, to: NodeId | ""): string => `${from}>${to}`;

/** The `peers` actor of a node. */
export function peersOf(network: Network, self: NodeId): IoActor {
  const receive = (message: Channels["raft" | "gateway" | "region" | "founding"]["peers"], _from: ActorName): void => {
    switch (message.type) {
      case "send":
        return transmit(network, self, message.to, { type: "raft", message: message.message });
      case "forward":
        return transmit(network, self, message.to, { type: "forward", requests: message.requests });
      case "reply":
        return transmit(network, self, message.to, { type: "reply", results: message.results });
      case "sendRegionMessage":
        return transmit(network, self, message.to, { type: "region", message: message.message });
      case "members":
        network.handshakes?.learn(self, message);
        if (network.handshakes !== null) checkLinks(network);
        return;
      case "led":
        return network.handshakes?.setLed(self, message.hasLeader);
      case "answer":
        return network.handshakes?.onAnswer(message);
      case "giveWay":
        return network.handshakes?.stop(self);
      case "stranger":
        for (const [id, node] of network.nodes) {
          if (id !== self && !isUp(network, self, id)) continue;
          network.alerted.add(id);
          post(node, "peers", "raft", { type: "strangerMet" });
        }
    }
  };
  return { receive };
}

function transmit(network: Network, from: NodeId, to: NodeId, cargo: Cargo): void {
  const { random, weather, witness } = network;
  witness.transmitted?.(from, to, cargo);
  if (random.chance(weather.lossChance)) return;
  carry(network, from, to, network.coded === true ? throughCodec(cargo) : cargo);
  if (random.chance(weather.repeatChance)) carry(network, from, to, copyPlain(cargo));
}

function carry(network: Network, from: NodeId, to: NodeId, cargo: Cargo): void {
  const { random, weather, timetable, lastArrival, distanceOf, cluster } = network;
  const way = direction(from, to);
  const delay = random.chance(weather.tailChance)
    ? random.between(weather.delayMax, weather.tailMax)
    : random.between(weather.delayMin, weather.delayMax);
  let arrival = timetable.now + distanceOf(from, to) + delay + (network.slow.get(way) ?? 0);
  if (!random.chance(weather.overtakeChance)) {
    arrival = Math.max(arrival, lastArrival.get(way) ?? 0);
    lastArrival.set(way, arrival);
  }
  const isReplaced = network.handshakes?.watch(from, to);
  schedule(timetable, arrival, () => {
    if (network.cluster === cluster && isReplaced?.() !== true) arrive(network, from, to, cargo);
  });
}

/** Hands what has arrived to the actor that it is for. */
export function arrive(network: Network, from: NodeId, to: NodeId, cargo: Cargo): void {
  const node = network.nodes.get(to);
  if (node === undefined || !node.isRunning || network.blocked.has(direction(from, to))) return;
  if (network.handshakes?.agree(from, to) === false) return;
  introduce(network, node, from);
  switch (cargo.type) {
    case "raft":
      return bring(node, "peers", "raft", { type: "received", from, message: cargo.message });
    case "forward":
      return bring(node, "peers", "gateway", { type: "forwarded", from, requests: cargo.requests });
    case "reply":
      return bring(node, "peers", "gateway", { type: "replied", from, results: cargo.results });
    case "region":
      return bring(node, "peers", "region", { type: "received", from, message: cargo.message });
  }
}

/** The greeting of another node arrives before all its messages. One from another region contains the members there. */
function introduce({ electorate, nodes, notified, handshakes }: Network, node: SimNode, other: NodeId): void {
  if (handshakes !== null) return;
  const process = `${node.id}>${other}.${nodes.get(other)?.epoch}`;
  if (notified.has(process)) return;
  notified.add(process);
  const region = regionOf(electorate, other);
  const known = `${node.id}>region ${region}`;
  if (!notified.has(known) && region !== regionOf(electorate, node.id)) {
    notified.add(known);
    post(node, "peers", "raft", { type: "founders", region, members: electorate.get(region) ?? [] });
  }
  post(node, "peers", "raft", { type: "introduced", introduction: introductionOf(other, region) });
}

/** Blocks messages from `from` to `to`. */
export function block(network: Network, from: NodeId, to: NodeId): void {
  network.blocked.add(direction(from, to));
  checkLinks(network);
}

export function unblock(network: Network, from: NodeId, to: NodeId): void {
  network.blocked.delete(direction(from, to));
  checkLinks(network);
}

export function unblockAll(network: Network): void {
  network.blocked.clear();
  network.slow.clear();
  checkLinks(network);
}

/** Messages from `from` to `to` take `extra` milliseconds longer. */
export const slowDown = (network: Network, from: NodeId, to: NodeId, extra: number): void =>
  void network.slow.set(direction(from, to), extra);

/** Blocks all messages between two groups. */
export function partition(network: Network, one: readonly NodeId[], other: readonly NodeId[]): void {
  for (const a of one) {
    for (const b of other) {
      network.blocked.add(direction(a, b));
      network.blocked.add(direction(b, a));
    }
  }
  checkLinks(network);
}

/** A process that has just started knows no links. */
export function forgetLinks(network: Network, of: NodeId): void {
  for (const link of network.notified) if (link.startsWith(direction(of, ""))) network.notified.delete(link);
  // It does not receive the pending notifications of the former process.
  checkLinks(network);
}

/** Notifies each gateway, after a delay, of the links that have changed since the last notification. */
export function checkLinks(network: Network): void {
  const { nodes, random, timetable, weather } = network;
  for (const at of nodes.keys()) {
    for (const other of nodes.keys()) {
      if (at === other || isUp(network, at, other) === network.notified.has(direction(at, other))) continue;
      scheduleIn(timetable, random.between(weather.detectMin, weather.detectMax), () => notify(network, at, other));
    }
  }
}

/** Whether two nodes can exchange messages. */
export function isUp(network: Network, at: NodeId, other: NodeId): boolean {
  const { nodes, handshakes } = network;
  const far = nodes.get(other);
  if (far === undefined || !far.isRunning || isPaused(far, "peers") || isCut(network, at, other)) return false;
  return handshakes?.agree(at, other) ?? true;
}

/** Whether a direction between two nodes is blocked. */
export const isCut = ({ blocked }: Network, one: NodeId, other: NodeId): boolean =>
  blocked.has(direction(one, other)) || blocked.has(direction(other, one));

function notify(network: Network, at: NodeId, other: NodeId): void {
  const { nodes, notified } = network;
  const node = nodes.get(at);
  if (node === undefined || !node.isRunning) return;
  const up = isUp(network, at, other);
  const link = direction(at, other);
  if (up === notified.has(link)) return;
  if (up) notified.add(link);
  else notified.delete(link);
  if (up) introduce(network, node, other);
  post(node, "peers", "gateway", { type: "link", node: other, clientAddress: up ? `${other}:9090` : null });
  post(node, "peers", "region", { type: "link", node: other, isUp: up });
}
