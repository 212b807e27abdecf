// The state of a small cluster as one value: its nodes, the messages between them, its clients, the history that the
// rules need, and how much of the bounds is used. Equal parts are stored once and identified by a number. The effect of
// an event on a node is computed once, however many states of the cluster contain it.

import type { RaftMessage, RaftToLock, RequestResult } from "../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../src/actors/core/scalars.ts";
import type { MemberChange, Result } from "../../../src/actors/formats/operations.ts";
import type { Cargo } from "../sim/machines/network.ts";
import { answered, type Script, type Spans, startCall } from "./clients.ts";
import { emptyHistory, forgetBeliefs, type History, withClient } from "./history.ts";
import { ageNode, blankNode, type Fact, type Host, type NodeEvent, type NodeState, raftOf, stepNode } from "./node.ts";
import { createPool, itemOf, numberOf, type Pool, toText } from "./plain.ts";
import {
  checkCommitted,
  checkDurable,
  checkEnded,
  checkLeader,
  checkLogs,
  checkMemberships,
  checkPromise,
  checkQueues,
  checkRead,
  checkRenewals,
} from "./rules.ts";

/** How often each fault or timer may occur. */
export interface Bounds {
  readonly crashes: number;
  readonly losses: number;
  readonly repeats: number;
  /** Timers that take time: elections, ticks of leases. */
  readonly timeouts: number;
  /** Timers that take almost no time: heartbeats, rounds, retries. */
  readonly beats: number;
  /** No node campaigns beyond this term. */
  readonly terms: number;
  /** How often a leader may be asked to transfer its leadership. */
  readonly transfers: number;
  /** How often a leader may be asked to add or remove a member. */
  readonly changes: number;
}

export type Spent = Omit<Bounds, "terms">;

export interface Packet {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly cargo: Cargo;
}

/** Nodes, packets and history are represented by their numbers. */
export interface World {
  readonly nodes: readonly number[];
  /** Sorted, because there is no order between nodes. */
  readonly wire: readonly number[];
  readonly history: number;
  readonly now: number;
  readonly spent: Spent;
}

export interface System {
  readonly ids: readonly NodeId[];
  readonly host: Host;
  readonly scripts: readonly Script[];
  readonly spans: Spans;
  /** The changes of the members that a leader may be asked for. */
  readonly changes: readonly MemberChange[];
  readonly bounds: Bounds;
  /** When no crashes are left, a flush is only another delay and happens at once. */
  readonly flushesWhenSafe: boolean;
  /** Nodes that are identical when the exploration begins, and their term at that time. */
  readonly alike: { readonly nodes: readonly NodeId[]; readonly term: number };
  readonly nodes: Pool<NodeState>;
  readonly packets: Pool<Packet>;
  readonly histories: Pool<History>;
  /** The effect of each event on each node. */
  readonly steps: Map<string, Step>;
  /** The history after each step, by step and previous history. */
  readonly checkedSteps: Map<string, number>;
  /** Whether a packet no longer has an effect on a node. */
  readonly inert: Map<string, boolean>;
  readonly aged: Map<string, number>;
  /** Pairs of nodes whose logs have been compared. */
  readonly compared: Set<string>;
}

interface Step {
  readonly number: number;
  readonly node: number;
  readonly facts: readonly Fact[];
  readonly sent: readonly number[];
  readonly stores: boolean;
}

interface Strike {
  readonly name: string;
  readonly event: NodeEvent;
}

export const createSystem = (
  parts: Pick<System, "ids" | "host" | "scripts" | "spans" | "changes" | "bounds" | "flushesWhenSafe" | "alike">,
): System => ({
  ...parts,
  nodes: createPool(),
  packets: createPool(),
  histories: createPool(),
  steps: new Map(),
  checkedSteps: new Map(),
  inert: new Map(),
  aged: new Map(),
  compared: new Set(),
});

export const keyOf = ({ nodes, wire, history, now, spent }: World): string =>
  `${nodes.join(",")}|${wire.join(",")}|${history}|${now}|${spent.crashes},${spent.losses},${spent.repeats},${spent.timeouts},${spent.beats},${spent.transfers},${spent.changes}`;

export const nodeAt = (system: System, world: World, at: number): NodeState =>
  itemOf(system.nodes, world.nodes[at] as number);

export const historyOf = (system: System, world: World): History => itemOf(system.histories, world.history);

/** The initial state: all nodes are started, and there are no messages between them yet. */
export function firstWorld(system: System): World {
  const { host, ids, nodes, histories, scripts } = system;
  const started = (id: NodeId): NodeState =>
    stepNode(host, blankNode(id), { type: "crash" }, { now: 0, flushes: false }).node;
  return {
    nodes: ids.map((id) => numberOf(nodes, started(id))),
    wire: [],
    history: numberOf(histories, emptyHistory(scripts.length)),
    now: 0,
    spent: nothingSpent,
  };
}

export const nothingSpent: Spent = {
  crashes: 0,
  losses: 0,
  repeats: 0,
  timeouts: 0,
  beats: 0,
  transfers: 0,
  changes: 0,
};

/** Applies an event to a node, and checks the result. `name` identifies the event. Throws a `Violation`. */
export function strike(system: System, world: World, at: number, { name, event }: Strike): World {
  const { steps, checkedSteps } = system;
  const flushes = system.flushesWhenSafe && world.spent.crashes >= system.bounds.crashes;
  const key = `${world.nodes[at]}|${world.now}|${flushes ? 1 : 0}|${name}`;
  let step = steps.get(key);
  if (step === undefined) {
    step = takeStep(system, nodeAt(system, world, at), event, { now: world.now, flushes });
    steps.set(key, step);
  }
  const { node, sent, stores } = step;
  const nodes = world.nodes.slice();
  nodes[at] = node;
  const checkKey = `${world.history}|${step.number}|${world.now}`;
  let history = checkedSteps.get(checkKey);
  if (history === undefined) {
    history = checkStep(system, world, step);
    checkedSteps.set(checkKey, history);
  }
  if (stores || history !== world.history) {
    checkDurable(
      itemOf(system.histories, history),
      nodes.map((number) => itemOf(system.nodes, number)),
    );
  }
  if (node !== world.nodes[at]) compareLogs(system, nodes, at);
  const wire = sent.length === 0 ? world.wire.slice() : [...world.wire, ...sent];
  return withoutInert(system, { ...world, nodes, wire, history });
}

function takeStep(system: System, before: NodeState, event: NodeEvent, at: { now: number; flushes: boolean }): Step {
  const { node, facts } = stepNode(system.host, before, event, at);
  const sent = facts.flatMap((fact) =>
    fact.type === "sent" ? [numberOf(system.packets, { from: node.id, to: fact.to, cargo: fact.cargo })] : [],
  );
  const stores = facts.some(({ type }) => type === "flushed");
  return { number: system.steps.size, node: numberOf(system.nodes, node), facts, sent, stores };
}

function checkStep(system: System, world: World, { node: number, facts }: Step): number {
  const node = itemOf(system.nodes, number);
  const former = historyOf(system, world);
  checkQueues(node);
  checkMemberships(node);
  let history = checkLeader(former, node);
  for (const fact of facts) {
    if (fact.type === "sent") history = checkPromise(history, node.id, fact);
    else if (fact.type === "said") history = checkMessage(system, history, { node, fact, now: world.now });
  }
  history = forgetBeliefs(nameRequests(history, node), world.now);
  return history === former ? world.history : numberOf(system.histories, history);
}

function checkMessage(
  { scripts, spans }: System,
  history: History,
  { node, fact, now }: { node: NodeState; fact: Extract<Fact, { type: "said" }>; now: number },
): History {
  const { message, term, applied } = fact;
  switch (`${fact.from}>${fact.to}`) {
    case "raft>lock":
      checkRead(history, node, { message: message as RaftToLock, term, applied });
      return endReads(checkCommitted(history, node, message as RaftToLock), node, message as RaftToLock);
    case "lock>lease":
      return checkEnded(history, message as Parameters<typeof checkEnded>[1], now);
    case "lease>gateway":
      checkRenewals(history, node, (message as { results: readonly RequestResult[] }).results);
      return history;
    case "gateway>clients": {
      const said = message as { type: string; call: number; result: Result };
      return said.type === "responded" ? answered(history, scripts, { ...said, spans, now }) : history;
    }
    default:
      return history;
  }
}

/** A read that was sent to raft directly ends when raft releases it. It gets no response. */
function endReads(history: History, node: NodeState, message: RaftToLock): History {
  if (message.type !== "read" || node.actors.has("lock")) return history;
  let result = history;
  for (const query of message.queries) {
    if (!("requestId" in query)) continue;
    const at = result.clients.findIndex(({ waiting }) => waiting?.requestId === query.requestId);
    const client = result.clients[at];
    if (client !== undefined) result = withClient(result, at, { next: client.next + 1, waiting: null });
  }
  return result;
}

/** The gateway chooses the ids of reads and renewals. */
function nameRequests(history: History, node: NodeState): History {
  const gateway = node.actors.get("gateway") as { calls: ReadonlyMap<number, string> } | undefined;
  let result = history;
  for (const [call, requestId] of gateway?.calls ?? []) {
    const at = result.clients.findIndex(({ waiting }) => waiting?.call === call && waiting.requestId !== requestId);
    const waiting = result.clients[at]?.waiting;
    if (waiting?.node === node.id) result = withClient(result, at, { waiting: { ...waiting, requestId } });
  }
  return result;
}

function compareLogs(system: System, nodes: readonly number[], at: number): void {
  const own = nodes[at] as number;
  for (const other of nodes) {
    const pair = `${own},${other}`;
    if (other === own || system.compared.has(pair)) continue;
    checkLogs(itemOf(system.nodes, own), itemOf(system.nodes, other));
    system.compared.add(pair);
  }
}

/** Advances the time to the deadline of a timer. */
export function passTime(system: System, world: World, until: number): World {
  if (until <= world.now) return world;
  const nodes = world.nodes.map((number) => {
    const key = `${number}|${until}`;
    let aged = system.aged.get(key);
    if (aged === undefined) {
      aged = numberOf(system.nodes, ageNode(itemOf(system.nodes, number), until));
      system.aged.set(key, aged);
    }
    return aged;
  });
  const history = forgetBeliefs(historyOf(system, world), until);
  return { ...world, nodes, now: until, history: numberOf(system.histories, history) };
}

/** A client makes its next call. */
export function makeCall(system: System, world: World, { client, node }: { client: number; node: NodeId }): World {
  const { scripts, spans, histories } = system;
  const caller = { script: scripts[client] as Script, at: client, node, spans, now: world.now };
  const { history, event } = startCall(historyOf(system, world), caller);
  const asked = { ...world, history: numberOf(histories, history) };
  return strike(system, asked, system.ids.indexOf(node), { name: `ask ${toText(event)}`, event });
}

/** Drops messages that can no longer affect their receiver: responses for a term or a role that is over. */
function withoutInert(system: System, world: World): World {
  const wire = world.wire.filter((packet) => {
    const { to, cargo } = itemOf(system.packets, packet);
    if (cargo.type !== "raft") return true;
    const node = world.nodes[system.ids.indexOf(to)] as number;
    const pair = `${packet},${node}`;
    let inert = system.inert.get(pair);
    if (inert === undefined) {
      inert = isInert(itemOf(system.nodes, node), cargo.message);
      system.inert.set(pair, inert);
    }
    return !inert;
  });
  return { ...world, wire: wire.sort((a, b) => a - b) };
}

function isInert(node: NodeState, message: RaftMessage): boolean {
  const { term, role } = raftOf(node);
  // After a crash, only the term on disk is certain.
  const reached = Math.min(term, node.disk.hardState.term);
  if (message.term > reached) return false;
  switch (message.type) {
    case "preVoteResponse":
      return message.granted || message.term < reached;
    case "voteResponse":
      return message.term < term || role.type !== "candidate" || role.pre;
    case "appendResponse":
      return message.term < term || role.type !== "leader";
    case "timeoutNow":
    case "flushed":
      return message.term < term;
    default:
      return false;
  }
}
