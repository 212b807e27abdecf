// Simulates two gateways with a minimal log and lock table, in a random order of events. Messages are delayed, and
// between the gateways also lost, duplicated and reordered. Leaders change. Clients connect, retry requests and
// disconnect. Every response to a client is checked.

import * as assert from "uvu/assert";
import type { Effect, Inbox } from "../../../../src/actors/core/actor.ts";
import type { CallId, Command } from "../../../../src/actors/core/messages.ts";
import {
  fencingToken,
  leaseId,
  logIndex,
  millis,
  nodeId,
  type RequestId,
  regionId,
} from "../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../src/actors/formats/operations.ts";
import { gateway } from "../../../../src/actors/gateway/receive.ts";
import type { GatewayState, Pending } from "../../../../src/actors/gateway/state.ts";
import { createRandom, type Random } from "../../../model/sim/plans/random.ts";
import { acquireAll, at, cancelled, clusterStatus, config, link, queued, request, timeout } from "./builders.ts";

type Name = "a" | "b";
type Timer = "deadline" | "resend";
type Message = Inbox<"gateway">;
type Write = Extract<Command, { type: "write" }>;

interface Node {
  readonly name: Name;
  readonly state: GatewayState;
  readonly timers: Map<Timer, number>;
  /**
   * Results in transit, directly from the lock actor or through the lease actor. Each channel keeps its order, but
   * there is no order between the two.
   */
  readonly direct: Message[];
  readonly viaLease: Message[];
  /** From the other node. */
  readonly network: Message[];
}

interface Call {
  readonly node: Node;
  readonly id: RequestId;
  readonly arrivedAt: number;
  hasQueued: boolean;
}

export interface World {
  readonly random: Random;
  readonly nodes: Readonly<Record<Name, Node>>;
  readonly calls: Map<CallId, Call>;
  /** Commands that the leader has proposed and that are not applied yet. */
  readonly log: Write[];
  readonly table: Map<RequestId, "queued" | "granted" | "over">;
  /** When a result was created. */
  readonly createdAt: WeakMap<Result, number>;
  /** Whether leaders change. */
  readonly hasLeaderChanges: boolean;
  /** Whether the follower's own lock actor responds as well, as it does where there are several regions. */
  readonly hasRegions: boolean;
  leader: Name | null;
  term: number;
  step: number;
  now: number;
  lastCall: number;
}

const operation = acquireAll("x");
const other = { a: "b", b: "a" } as const;

export function createWorld(
  seed: number,
  { hasLeaderChanges, hasRegions }: Pick<World, "hasLeaderChanges" | "hasRegions">,
): World {
  const regions = (hasRegions ? ["r", "s"] : ["r"]).map(regionId);
  const create = (name: Name): Node => {
    const state = gateway.start({
      cluster: { ...config.cluster, regions },
      node: { ...config.node, nodeId: nodeId(name), incarnation: name, inflightMax: 1000, inflightBytesMax: 1e6 },
    });
    return { name, state, timers: new Map(), direct: [], viaLease: [], network: [] };
  };
  const world: World = {
    random: createRandom(seed, "two gateways"),
    nodes: { a: create("a"), b: create("b") },
    calls: new Map(),
    log: [],
    table: new Map(),
    createdAt: new WeakMap(),
    hasLeaderChanges,
    hasRegions,
    leader: null,
    term: 0,
    step: 0,
    now: 0,
    lastCall: 0,
  };
  connect(world);
  return world;
}

function connect(world: World): void {
  for (const name of ["a", "b"] as const) receive(world, world.nodes[name], link(other[name], "there:1"));
}

function receive(world: World, node: Node, message: Message): void {
  for (const effect of gateway.receive(node.state, message, at(world.now))) execute(world, node, effect);
  checkCounters(node.state);
}

function execute(world: World, node: Node, effect: Effect<"gateway">): void {
  if (effect.type === "setTimer") node.timers.set(effect.timer, world.now + effect.min);
  if (effect.type !== "send") return;
  if (effect.to === "clients") onClientMessage(world, effect.message);
  if (effect.to === "raft" && effect.message.type === "propose" && world.leader === node.name) {
    for (const command of effect.message.commands) if (command.type === "write") world.log.push(command);
  }
  if (effect.to === "peers") {
    const from = nodeId(node.name);
    const message: Message =
      effect.message.type === "forward"
        ? { type: "forwarded", from, requests: effect.message.requests }
        : { type: "replied", from, results: effect.message.results };
    world.nodes[other[node.name]].network.push(message);
  }
}

function onClientMessage(world: World, message: Extract<Effect<"gateway">, { to: "clients" }>["message"]): void {
  if (message.type !== "waiting" && message.type !== "responded") return;
  const call = world.calls.get(message.call);
  assert.ok(call !== undefined, "a call gets no response after its final one");
  if (message.type === "waiting") {
    assert.not(call.hasQueued, "a call gets `queued` only once");
    call.hasQueued = true;
    return;
  }
  // A new leader restarts every span. So a result that the previous leader has just created is as good as one of the
  // new leader.
  const createdAt = world.hasLeaderChanges ? world.step : (world.createdAt.get(message.result) ?? -1);
  assert.ok(
    createdAt > call.arrivedAt,
    `call ${message.call} arrived at ${call.arrivedAt}, but its response was created at ${createdAt}`,
  );
  world.calls.delete(message.call);
}

/** Checks that requests in progress and waiting requests are counted exactly. */
function checkCounters({ pending, inflight, inflightBytes, waiting, waitingBytes }: GatewayState): void {
  const sum = (count: (each: Pending) => number): number =>
    [...pending.values()].reduce((all, each) => all + count(each), 0);
  assert.equal(
    [inflight, inflightBytes, waiting, waitingBytes],
    [
      sum((each) => each.counted.inflight),
      sum((each) => each.counted.inflight * each.bytes),
      sum((each) => each.counted.waiting),
      sum((each) => each.counted.waiting * each.bytes),
    ],
  );
  for (const { counted, callers } of pending.values()) {
    assert.is(counted.waiting, callers.filter(({ isWaiting }) => isWaiting).length);
  }
}

// Events.

/** Responds to a write, or ends a wait if there is none. Either node may be first. */
function result(world: World, requestId: RequestId, created: Result, write: Write | null): void {
  if (world.leader === null) return;
  world.createdAt.set(created, world.step);
  for (const node of Object.values(world.nodes)) {
    const attempt = write === null ? null : attemptOf(world, node, write);
    if (attempt === undefined || (node.name !== world.leader && !world.hasRegions)) continue;
    const results = [{ requestId, result: created, attempt }];
    if (created.type === "granted" && attempt === null) node.direct.push({ type: "handedOver", results });
    if (created.type === "queued" || attempt === null) node.viaLease.push({ type: "results", results });
    else node.direct.push({ type: "results", applied: logIndex(7), results });
  }
}

function attemptOf(world: World, { name }: Node, { requestId: id, attempt, forwarded }: Write): number | undefined {
  if (name === world.leader) return attempt;
  // If the response names a holder, only the leader can give it.
  const isLeaders = world.table.get(id) === "queued" && world.random.chance(0.5);
  return forwarded?.gateway === name && !isLeaders ? forwarded.attempt : undefined;
}

function resultOf(world: World, id: RequestId): Result {
  const token = fencingToken(1);
  switch (world.table.get(id)) {
    case "granted":
      return { type: "granted", lease: leaseId(7), token, ttl: millis(1000) };
    case "over":
      return { type: "grantEnded", token, how: "released" };
    default:
      return { ...queued() };
  }
}

function applyNext(world: World): void {
  const next = world.log.shift();
  if (next === undefined) return;
  const { requestId: id } = next;
  if (!world.table.has(id)) world.table.set(id, world.random.chance(0.3) ? "granted" : "queued");
  result(world, id, resultOf(world, id), next);
}

/** Moves a request in this state to the next one. The end of a wait causes a response, the end of a grant does not. */
function advance(world: World, from: "queued" | "granted", to: "granted" | "over"): void {
  const ids = [...world.table].flatMap(([id, state]) => (state === from ? [id] : []));
  if (ids.length === 0) return;
  const id = world.random.pick(ids);
  world.table.set(id, to);
  if (from === "queued") result(world, id, resultOf(world, id), null);
}

function startCall(world: World): void {
  world.lastCall += 1;
  const call = world.lastCall;
  const id = `r${Math.floor(call / 12) + world.random.below(2)}` as RequestId;
  const node = world.nodes[world.random.pick(["a", "b"] as const)];
  world.calls.set(call, { node, id, arrivedAt: world.step, hasQueued: false });
  receive(world, node, request(call, operation, { id, budget: 1e9 }));
}

function cancelCall(world: World): void {
  if (world.calls.size === 0) return;
  const [number, call] = world.random.pick([...world.calls]);
  world.calls.delete(number);
  receive(world, call.node, cancelled(number));
}

/** Commands that the previous leader has not applied are lost, or applied without a response. */
function changeLeader(world: World, leader: Name | null): void {
  world.leader = null;
  if (world.random.chance(0.5)) while (world.log.length > 0) applyNext(world);
  world.log.length = 0;
  world.leader = leader;
  world.term += 1;
  for (const name of world.random.shuffle(["a", "b"] as const)) {
    receive(
      world,
      world.nodes[name],
      clusterStatus(leader, { term: world.term, role: leader === name ? "leader" : "follower" }),
    );
  }
}

function breakLink(world: World): void {
  for (const name of ["a", "b"] as const) {
    world.nodes[name].network.length = 0;
    receive(world, world.nodes[name], link(other[name], null));
  }
  connect(world);
}

function deliver(world: World, node: Node, isReliable: boolean): void {
  const { random } = world;
  const channel = random.pick([node.direct, node.viaLease, node.network]);
  if (channel.length === 0) return;
  const isNetwork = channel === node.network && !isReliable;
  if (isNetwork && random.chance(0.05)) {
    channel.shift();
    return;
  }
  const position = isNetwork && random.chance(0.2) ? random.below(channel.length) : 0;
  const [message] = isNetwork && random.chance(0.05) ? [channel[position]] : channel.splice(position, 1);
  if (message !== undefined) receive(world, node, message);
}

function expireTimers(world: World, node: Node): void {
  for (const [timer, due] of node.timers) {
    if (due > world.now) continue;
    node.timers.delete(timer);
    receive(world, node, timeout(timer));
  }
}

/** Runs one random event. */
export function runRandomEvent(world: World): void {
  const { random, nodes } = world;
  world.step += 1;
  world.now += random.below(40);
  const node = nodes[random.pick(["a", "b"] as const)];
  const drawn = random.below(1000);
  if (drawn < 120) startCall(world);
  else if (drawn < 160) cancelCall(world);
  else if (drawn < 165 && world.hasLeaderChanges) changeLeader(world, random.pick(["a", "b", null]));
  else if (drawn < 170 && world.leader === null) changeLeader(world, random.pick(["a", "b"]));
  else if (drawn < 175) breakLink(world);
  else if (drawn < 215) advance(world, "queued", "granted");
  else if (drawn < 235) advance(world, "granted", "over");
  else if (drawn < 400) applyNext(world);
  else if (drawn < 500) expireTimers(world, node);
  else deliver(world, node, false);
}

/** Delivers everything that is in transit, without new requests. */
export function settle(world: World, seconds: number): void {
  if (world.leader === null) changeLeader(world, "a");
  const end = world.now + seconds * 1000;
  while (world.now < end) {
    world.step += 1;
    world.now += 5;
    for (const node of Object.values(world.nodes)) {
      applyNext(world);
      for (let messages = 0; messages < 6; messages += 1) deliver(world, node, true);
      expireTimers(world, node);
    }
  }
}

/** Ends all waits. */
export function endWaits(world: World): void {
  while ([...world.table.values()].includes("queued")) {
    world.step += 1;
    advance(world, "queued", "granted");
  }
}

/** The calls whose request waits and that have not received `queued`. */
export const callsWithoutQueued = (world: World): number =>
  [...world.calls.values()].filter(({ hasQueued }) => !hasQueued).length;
