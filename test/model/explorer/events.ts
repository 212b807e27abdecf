// The events that may happen next in a state, within the bounds, and their descriptions.

import type { ActorName, RaftMessage } from "../../../src/actors/core/messages.ts";
import { type NodeId, requestId } from "../../../src/actors/core/scalars.ts";
import type { MemberChange } from "../../../src/actors/formats/operations.ts";
import { says } from "../sim/checkers/raft-rules.ts";
import { isPossible, nextStep } from "./clients.ts";
import { raftOf } from "./node.ts";
import { itemOf } from "./plain.ts";
import {
  historyOf,
  makeCall,
  nodeAt,
  type Packet,
  passTime,
  type Spent,
  type System,
  strike,
  type World,
} from "./world.ts";

export type Event =
  /** `again`: the packet is delivered, and will arrive a second time. */
  | { readonly type: "deliver"; readonly packet: number; readonly again: boolean }
  | { readonly type: "lose"; readonly packet: number }
  | { readonly type: "channel"; readonly at: number; readonly channel: string }
  | { readonly type: "flush"; readonly at: number }
  | { readonly type: "crash"; readonly at: number }
  | { readonly type: "timer"; readonly at: number; readonly timer: string; readonly costs: "timeouts" | "beats" }
  /** The region actor requests this when the leader should be in another region. */
  | { readonly type: "transfer"; readonly at: number; readonly to: NodeId }
  | { readonly type: "change"; readonly at: number; readonly change: MemberChange }
  | { readonly type: "call"; readonly client: number; readonly node: NodeId };

/**
 * The bound that each timer counts against. Timers that are not listed never expire: they would only reject slow
 * requests.
 */
const costs: Readonly<Record<string, "timeouts" | "beats">> = {
  "raft/election": "timeouts",
  "raft/transfer": "timeouts",
  "lease/tick": "timeouts",
  "raft/heartbeat": "beats",
  "raft/confirm": "beats",
  "gateway/resend": "beats",
};

/** All events that may happen next, always in the same order. */
export function eventsOf(system: System, world: World): Event[] {
  const { bounds } = system;
  const { spent } = world;
  const events: Event[] = [];
  const packets = inOrder(system, world.wire);
  for (const packet of packets) events.push({ type: "deliver", packet, again: false });
  for (const at of system.ids.keys()) events.push(...eventsAt(system, world, at));
  for (const [client, script] of system.scripts.entries()) {
    const state = historyOf(system, world).clients[client];
    const step = state === undefined ? null : nextStep(script, state);
    if (state === undefined || step === null || !isPossible(step, state)) continue;
    for (const node of script.at)
      if (listens(system, world, node, step.type)) events.push({ type: "call", client, node });
  }
  if (spent.repeats < bounds.repeats) {
    for (const packet of packets) events.push({ type: "deliver", packet, again: true });
  }
  if (spent.losses < bounds.losses) for (const packet of packets) events.push({ type: "lose", packet });
  return events;
}

/**
 * Sorted by content. The numbers depend on what was explored before, and a trace must be valid in every exploration.
 */
function inOrder({ packets: { texts } }: System, wire: readonly number[]): number[] {
  const packets = [...new Set(wire)];
  return packets.length < 2 ? packets : packets.sort((a, b) => ((texts[a] as string) < (texts[b] as string) ? -1 : 1));
}

/** Raft drops direct proposals and reads on a node that does not lead. */
function listens(system: System, world: World, node: NodeId, step: string): boolean {
  if (step !== "propose" && step !== "read") return true;
  return raftOf(nodeAt(system, world, system.ids.indexOf(node))).role.type === "leader";
}

function eventsAt(system: System, world: World, at: number): Event[] {
  const { bounds } = system;
  const { spent } = world;
  const node = nodeAt(system, world, at);
  const events: Event[] = [];
  if (node.disk.queued.length > 0) events.push({ type: "flush", at });
  for (const channel of [...node.channels.keys()].sort()) events.push({ type: "channel", at, channel });
  for (const timer of [...node.timers.keys()].sort()) {
    const kind = costs[timer];
    if (kind === undefined || spent[kind] >= bounds[kind]) continue;
    if (timer === "raft/election" && (raftOf(node).term >= bounds.terms || isMirrored(system, world, at))) continue;
    events.push({ type: "timer", at, timer, costs: kind });
  }
  if (spent.crashes < bounds.crashes) events.push({ type: "crash", at });
  const { role, peers, membership } = raftOf(node);
  if (spent.transfers < bounds.transfers && role.type === "leader" && role.transfer === null) {
    for (const to of peers) events.push({ type: "transfer", at, to });
  }
  if (spent.changes < bounds.changes && role.type === "leader") {
    const members = (membership?.members ?? []).map(({ node: member }) => member);
    for (const change of system.changes) {
      const isKnown = role.memberRequests.some((request) => request.requestId === nameOf(change));
      if (!isKnown && members.includes(change.node) === (change.type === "removeMember"))
        events.push({ type: "change", at, change });
    }
  }
  return events;
}

/**
 * For nodes that are identical at the beginning, it is enough if they campaign for the first time in the order of their
 * names.
 */
function isMirrored(system: System, world: World, at: number): boolean {
  const { nodes, term } = system.alike;
  const place = nodes.indexOf(system.ids[at] as NodeId);
  return nodes.slice(0, Math.max(place, 0)).some((id) => {
    const node = nodeAt(system, world, system.ids.indexOf(id));
    const raft = raftOf(node);
    return node.starts === 1 && raft.term === term && raft.role.type === "follower";
  });
}

/** Every leader gets the same request, as from a gateway that repeats it. */
const nameOf = ({ type, node }: MemberChange) => requestId(`${type} ${node}`);

const spending = (world: World, what: keyof Spent): World => ({
  ...world,
  spent: { ...world.spent, [what]: world.spent[what] + 1 },
});

function without(wire: readonly number[], packet: number): number[] {
  const at = wire.indexOf(packet);
  return [...wire.slice(0, at), ...wire.slice(at + 1)];
}

/** The state after an event. Throws a `Violation` if a rule is broken. */
export function follow(system: System, world: World, event: Event): World {
  switch (event.type) {
    case "deliver": {
      const packet = itemOf(system.packets, event.packet);
      const left = event.again ? spending(world, "repeats") : { ...world, wire: without(world.wire, event.packet) };
      return arrive(system, left, packet, String(event.packet));
    }
    case "lose":
      return { ...spending(world, "losses"), wire: without(world.wire, event.packet) };
    case "channel":
      return strike(system, world, event.at, {
        name: event.channel,
        event: { type: "channel", channel: event.channel },
      });
    case "flush":
      return strike(system, world, event.at, { name: "flush", event: { type: "flush" } });
    case "crash":
      return crash(system, spending(world, "crashes"), event.at);
    case "timer": {
      const due = nodeAt(system, world, event.at).timers.get(event.timer) ?? world.now;
      const later = passTime(system, spending(world, event.costs), due);
      return strike(system, later, event.at, { name: event.timer, event: { type: "timer", timer: event.timer } });
    }
    case "transfer": {
      const message = { type: "transfer", to: [event.to] };
      const handed = { type: "message", from: "region", to: "raft", message } as const;
      return strike(system, spending(world, "transfers"), event.at, { name: `transfer ${event.to}`, event: handed });
    }
    case "change": {
      const { at, change } = event;
      const message = { type: "memberRequest", requestId: nameOf(change), change };
      const handed = { type: "message", from: "gateway", to: "raft", message } as const;
      return strike(system, spending(world, "changes"), at, { name: nameOf(change), event: handed });
    }
    case "call":
      return makeCall(system, world, event);
  }
}

function arrive(system: System, world: World, { from, to, cargo }: Packet, name: string): World {
  const event = { type: "message", from: "peers", ...unpack(from, cargo) } as const;
  return strike(system, world, system.ids.indexOf(to), { name, event });
}

/** The message that the peers actor creates from that of another node. */
function unpack(from: NodeId, cargo: Packet["cargo"]): { to: ActorName; message: unknown } {
  switch (cargo.type) {
    case "raft":
    case "region":
      return { to: cargo.type, message: { type: "received", from, message: cargo.message } };
    case "forward":
      return { to: "gateway", message: { type: "forwarded", from, requests: cargo.requests } };
    case "reply":
      return { to: "gateway", message: { type: "replied", from, results: cargo.results } };
  }
}

/** The other nodes see the connection break and return, and learn which version the node has now. */
function crash(system: System, world: World, broken: number): World {
  let next = strike(system, world, broken, { name: "crash", event: { type: "crash" } });
  for (const at of system.ids.keys()) {
    if (at !== broken) next = introduce(system, introduce(system, next, broken, at), at, broken);
  }
  if (system.host.actors.gateway === undefined) return next;
  const node = system.ids[broken] as NodeId;
  for (const at of system.ids.keys()) {
    if (at === broken) continue;
    for (const clientAddress of [null, `${node}:9090`]) {
      const message = { type: "link", node, clientAddress };
      const event = { type: "message", from: "peers", to: "gateway", message } as const;
      next = strike(system, next, at, { name: `link ${node} ${clientAddress}`, event });
    }
  }
  return next;
}

/** A node learns the version of another one, if it has changed. */
function introduce(system: System, world: World, at: number, to: number): World {
  const { self, config } = raftOf(nodeAt(system, world, at));
  const known = raftOf(nodeAt(system, world, to)).introductions.get(self);
  const { level } = config.node;
  if (known === undefined || known.level === level) return world;
  const message = { type: "introduced", introduction: { ...known, level } };
  const event = { type: "message", from: "peers", to: "raft", message } as const;
  return strike(system, world, to, { name: `${self} has level ${level}`, event });
}

// Descriptions.

export function describe(system: System, world: World, event: Event): string {
  switch (event.type) {
    case "deliver":
      return `${event.again ? "deliver and repeat" : "deliver"} ${packetText(itemOf(system.packets, event.packet))}`;
    case "lose":
      return `lose ${packetText(itemOf(system.packets, event.packet))}`;
    case "channel":
      return `deliver ${event.channel.replace(">", "→")} of ${system.ids[event.at]}`;
    case "flush":
      return `flush ${system.ids[event.at]}: ${writeText(system, world, event.at)}`;
    case "crash":
      return `crash ${system.ids[event.at]}`;
    case "timer":
      return `expire ${event.timer} of ${system.ids[event.at]}`;
    case "transfer":
      return `ask ${system.ids[event.at]} to transfer its leadership to ${event.to}`;
    case "change":
      return `ask ${system.ids[event.at]}: ${nameOf(event.change)}`;
    case "call": {
      const script = system.scripts[event.client];
      const next = historyOf(system, world).clients[event.client]?.next ?? 0;
      return `ask ${event.node}, ${script?.name}: ${JSON.stringify(script?.steps[next])}`;
    }
  }
}

function writeText(system: System, world: World, at: number): string {
  const write = nodeAt(system, world, at).disk.queued[0];
  const kept = write?.hardState == null ? [] : [`term ${write.hardState.term}, vote ${write.hardState.votedFor}`];
  const entries = (write?.entries ?? []).map((entry) => `${entry.index}/${entry.term} ${says(entry)}`);
  return [...kept, ...entries].join("; ") || "nothing new";
}

function packetText({ from, to, cargo }: Packet): string {
  if (cargo.type !== "raft") return `${from}→${to} ${cargo.type} ${JSON.stringify(cargo)}`;
  return `${from}→${to} ${messageText(cargo.message)}`;
}

function messageText(message: RaftMessage): string {
  if (message.type !== "appendRequest") {
    const { type, ...fields } = message;
    return `${type} ${JSON.stringify(fields)}`;
  }
  const entries = message.entries.map((entry) => `${entry.index}/${entry.term} ${says(entry)}`);
  const { term, previousIndex, previousTerm, commitIndex, round } = message;
  return `appendRequest of term ${term} after ${previousIndex}/${previousTerm}: [${entries.join(", ")}], commit ${commitIndex}, round ${round}`;
}
