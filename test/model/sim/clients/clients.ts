// The clients of a simulated cluster, and the `clients` actor of each node. A request is tried at one node after
// another under the same request id until one responds, over connections that break. workload.ts decides what the
// clients do.

import type { ActorName, CallId, GatewayToClients, Watched } from "../../../../src/actors/core/messages.ts";
import {
  millis,
  type NodeId,
  type RequestId,
  requestId,
  type WallTime,
  wallTime,
} from "../../../../src/actors/core/scalars.ts";
import type { ClusterStatus, Operation, Result } from "../../../../src/actors/formats/operations.ts";
import { drawRate } from "../machines/clock.ts";
import { bring, post, type SimNode } from "../machines/node.ts";
import type { IoActor } from "../machines/node-shape.ts";
import { callOff, type Happening, type Moment, type Schedule, scheduleIn } from "../machines/schedule.ts";
import type { Plan } from "../plans/plan-shape.ts";
import type { Random } from "../plans/random.ts";
import { trespass, withPrincipal } from "./principals.ts";

/** How clients connect to nodes and how long they wait; may be changed at any time. Times in milliseconds. */
export interface Manners {
  delayMin: number;
  delayMax: number;
  /** How often a response is lost together with its connection. */
  lossChance: number;
  /** The timeout of one attempt. */
  budgetMin: number;
  budgetMax: number;
  /** How often a message of a client arrives a second time, up to `echoMax` later and at any node. */
  echoChance: number;
  echoMax: number;
  /** How often a request is retried at the same node. */
  stayChance: number;
  /** How long a request is retried before its client gives up without a result. */
  patience: number;
}

export interface Attempt {
  readonly call: CallId;
  readonly node: NodeId;
  readonly sentAt: Moment;
}

/** A request of a client, with all its attempts. */
export interface Request {
  /** The number of this request in the run. */
  readonly id: number;
  /** Null: the request is sent once, with an id that the gateway chooses. */
  readonly requestId: RequestId | null;
  /** The number of the request that this one repeats, with the same `requestId`. */
  readonly repeats: number | null;
  /** A client has one request at a time. */
  readonly client: Client;
  readonly operation: Operation;
  readonly createdAt: Moment;
  readonly attempts: Attempt[];
  /** Whether a node has refused it because it had too many requests. */
  metOverload: boolean;
  isOver: boolean;
}

export interface Client {
  readonly name: string;
  /** The rate of its clock. */
  readonly clockRate: number;
  /** How much its clock may lose in addition during a lease, in milliseconds. */
  readonly clockLag?: number;
}

/** A client with a clock error of at most what the plan allows. */
export const drawClient = (
  name: string,
  random: Random,
  { clocksAtBound, clockError, clockStepMs }: Pick<Plan, "clocksAtBound" | "clockError" | "clockStepMs">,
): Client =>
  clocksAtBound
    ? { name, clockRate: 1 - clockError, clockLag: clockStepMs }
    : { name, clockRate: drawRate(random, clockError), clockLag: random.pick([0, clockStepMs]) };

/** Receives the result of a request; null if the client has given up. */
export type Settled = (result: Result | null, attempt: Attempt | null) => void;

/** Observes everything that clients do. */
export interface ClientWitness {
  readonly asked: (request: Request) => void;
  readonly attempted: (request: Request, attempt: Attempt) => void;
  readonly settled: (request: Request, result: Result | null, attempt: Attempt | null) => void;
  /** A client was notified that its request waits in a queue. */
  readonly waiting?: (request: Request) => void;
}

export const allClients = (witnesses: readonly ClientWitness[]): ClientWitness => ({
  asked: (request) => {
    for (const { asked } of witnesses) asked(request);
  },
  attempted: (request, attempt) => {
    for (const { attempted } of witnesses) attempted(request, attempt);
  },
  settled: (request, result, attempt) => {
    for (const { settled } of witnesses) settled(request, result, attempt);
  },
  waiting: (request) => {
    for (const { waiting } of witnesses) waiting?.(request);
  },
});

export interface OpenCall {
  readonly request: Request;
  readonly attempt: Attempt;
  readonly settled: Settled;
  readonly deadline: Happening;
  /** The process that has received the request, if any; and whether its response was lost. */
  epoch: number | null;
  isLost: boolean;
}

export interface Crowd {
  readonly timetable: Schedule;
  readonly random: Random;
  readonly manners: Manners;
  readonly witness: ClientWitness;
  readonly nodes: Map<NodeId, SimNode>;
  /** Nodes that clients cannot reach. */
  readonly unreachable: Set<NodeId>;
  readonly standings: Map<NodeId, ClusterStatus>;
  readonly calls: Map<CallId, OpenCall>;
  /** The watches, by call. They receive null when their connection breaks. */
  readonly watches: Map<CallId, (message: Watched | null) => void>;
  requests: number;
  lastCall: CallId;
  /** The number of requests whose clients still wait. */
  open: number;
  readonly hasPrincipals: boolean;
  /** Late copies of requests no longer arrive. */
  isSilent: boolean;
}

export const createCrowd = (
  parts: Pick<Crowd, "timetable" | "random" | "manners" | "witness" | "nodes" | "hasPrincipals">,
): Crowd => ({
  ...parts,
  unreachable: new Set(),
  standings: new Map(),
  calls: new Map(),
  watches: new Map(),
  requests: 0,
  lastCall: 0,
  open: 0,
  isSilent: false,
});

/** The `clients` actor of a node. */
export function doorOf(crowd: Crowd, node: NodeId): IoActor {
  const { random, manners, timetable } = crowd;
  const receive = (message: GatewayToClients, from: ActorName): void => {
    // What the region actor reports is for people.
    if (from !== "gateway") return;
    switch (message.type) {
      case "clusterStatus":
        crowd.standings.set(node, message.clusterStatus);
        return;
      case "responded": {
        const { call, result } = message;
        if (crowd.watches.has(call)) return crowd.watches.get(call)?.(null);
        if (random.chance(manners.lossChance) || crowd.unreachable.has(node)) return lose(crowd, call);
        scheduleIn(timetable, travel(crowd), () => answered(crowd, call, result));
        return;
      }
      case "waiting": {
        const { call } = message;
        if (random.chance(manners.lossChance) || crowd.unreachable.has(node)) return;
        scheduleIn(timetable, travel(crowd), () => notifyWaiting(crowd, call));
        return;
      }
      case "watched":
      case "watchTooOld":
        // A stream that loses a message is broken.
        if (random.chance(manners.lossChance) || crowd.unreachable.has(node)) crowd.watches.get(message.call)?.(null);
        else crowd.watches.get(message.call)?.(message);
        return;
      case "counted":
        return;
    }
  };
  return { receive };
}

const travel = ({ random, manners }: Crowd): number => random.between(manners.delayMin, manners.delayMax);

/** Sends a request to the cluster. `at` is the first node to try. */
export function submit(
  crowd: Crowd,
  client: Client,
  options: { operation: Operation; isNamed?: boolean; at?: NodeId; repeats?: Request },
  settled: Settled,
): Request {
  crowd.requests += 1;
  crowd.open += 1;
  const { operation, isNamed = true, at, repeats } = options;
  const request: Request = {
    id: crowd.requests,
    requestId: repeats?.requestId ?? (isNamed ? requestId(`${client.name}/${crowd.requests}`) : null),
    repeats: repeats?.id ?? null,
    client,
    operation,
    createdAt: crowd.timetable.now,
    attempts: [],
    metOverload: false,
    isOver: false,
  };
  crowd.witness.asked(request);
  attempt(crowd, request, { node: at ?? crowd.random.pick([...crowd.nodes.keys()]), settled });
  return request;
}

/** The wall clock of a node may be an hour wrong. Nothing may depend on it. */
function wallClock(crowd: Crowd, node: NodeId): WallTime {
  const skew = (node.charCodeAt(node.length - 1) % 3) - 1;
  return wallTime(Math.round(1_700_000_000_000 + crowd.timetable.now + skew * 3_600_000));
}

/** How long a request may wait in queues. */
const waitOf = (operation: Operation): number => (operation.type === "acquireAll" ? operation.wait : 0);

function lose(crowd: Crowd, call: CallId): void {
  const open = crowd.calls.get(call);
  if (open !== undefined) open.isLost = true;
}

function notifyWaiting(crowd: Crowd, call: CallId): void {
  const open = crowd.calls.get(call);
  if (open !== undefined) crowd.witness.waiting?.(open.request);
}

function attempt(crowd: Crowd, request: Request, { node, settled }: { node: NodeId; settled: Settled }): void {
  const { timetable, random, manners } = crowd;
  crowd.lastCall += 1;
  const call = crowd.lastCall;
  const wait = waitOf(request.operation);
  const patience = wait > 0 && random.chance(0.7) ? wait : 0;
  const budget = Math.round(random.between(manners.budgetMin, manners.budgetMax)) + patience;
  const made: Attempt = { call, node, sentAt: timetable.now };
  request.attempts.push(made);
  crowd.witness.attempted(request, made);
  const deadline = scheduleIn(timetable, budget + random.between(0, 200), () => {
    const host = crowd.nodes.get(node);
    if (host?.isRunning) post(host, "clients", "gateway", { type: "cancelled", call });
    failed(crowd, call);
  });
  const open: OpenCall = { request, attempt: made, settled, deadline, epoch: null, isLost: false };
  crowd.calls.set(call, open);
  scheduleIn(timetable, travel(crowd), () => {
    const host = crowd.nodes.get(node);
    if (!crowd.calls.has(call) || crowd.unreachable.has(node)) return;
    if (!host?.isRunning) {
      scheduleIn(timetable, travel(crowd), () => failed(crowd, call));
      return;
    }
    open.epoch = host.epoch;
    if (crowd.hasPrincipals) crowd.lastCall = trespass(host, request, { lastCall: crowd.lastCall, budget });
    deliver(crowd, host, { request, call, budget });
    if (request.requestId !== null && random.chance(manners.echoChance)) echo(crowd, request, budget);
  });
}

function deliver(
  crowd: Crowd,
  host: SimNode,
  { request, call, budget }: { request: Request; call: CallId; budget: number },
): void {
  const stampedOperation = stamped(request.operation, wallClock(crowd, host.id));
  const { requestId, client } = request;
  const operation = crowd.hasPrincipals ? withPrincipal(stampedOperation, client.name, call) : stampedOperation;
  bring(host, "clients", "gateway", {
    type: "request",
    call,
    requestId,
    operation,
    bytes: 100,
    budget: millis(budget),
  });
}

/** The same bytes arrive again, long after the client has moved on. The response is ignored. */
function echo(crowd: Crowd, request: Request, budget: number): void {
  const { timetable, random, manners, nodes } = crowd;
  crowd.lastCall += 1;
  const call = crowd.lastCall;
  const to = random.pick([...nodes.keys()]);
  const span = random.pick([1, random.next()]) * random.between(0, manners.echoMax);
  scheduleIn(timetable, span, () => {
    const host = nodes.get(to);
    if (!crowd.isSilent && host?.isRunning && !crowd.unreachable.has(to)) {
      deliver(crowd, host, { request, call, budget });
    }
  });
}

const stamped = (operation: Operation, createdAt: WallTime): Operation =>
  operation.type === "acquire" || operation.type === "acquireAll"
    ? { ...operation, requestedAt: createdAt }
    : operation;

function answered(crowd: Crowd, call: CallId, result: Result): void {
  const open = crowd.calls.get(call);
  if (result.type === "refused") {
    if (open !== undefined && result.refusal === "overloaded") open.request.metOverload = true;
    return failed(crowd, call);
  }
  if (open !== undefined) settle(crowd, open, result);
}

/** An attempt has failed. The next one goes to another node, unless the client gives up. */
function failed(crowd: Crowd, call: CallId): void {
  const open = crowd.calls.get(call);
  if (open === undefined) return;
  const { timetable, manners, random, nodes } = crowd;
  const { request, settled, attempt: former } = open;
  const patience = manners.patience + waitOf(request.operation);
  if (request.requestId === null || timetable.now - request.createdAt > patience) return settle(crowd, open, null);
  close(crowd, open);
  const others = [...nodes.keys()].filter((node) => node !== former.node);
  const stays = others.length === 0 || random.chance(manners.stayChance);
  const node = stays ? former.node : random.pick(others);
  scheduleIn(timetable, random.between(5, 100), () => attempt(crowd, request, { node, settled }));
}

function close(crowd: Crowd, open: OpenCall): void {
  callOff(open.deadline);
  crowd.calls.delete(open.attempt.call);
}

function settle(crowd: Crowd, open: OpenCall, result: Result | null): void {
  close(crowd, open);
  open.request.isOver = true;
  crowd.open -= 1;
  const attempt = result === null ? null : open.attempt;
  crowd.witness.settled(open.request, result, attempt);
  open.settled(result, attempt);
}

/** A node has crashed. Most connections to it break at once; the others still seem to work. */
export function breakConnections(crowd: Crowd, node: NodeId): void {
  for (const [call, { attempt: made }] of crowd.calls) {
    if (made.node !== node || !crowd.random.chance(0.8)) continue;
    scheduleIn(crowd.timetable, travel(crowd), () => failed(crowd, call));
  }
}

/** Whether the process that received the call still runs, and its response will reach the client. */
export const isConnected = ({ nodes }: Crowd, { attempt: made, epoch, isLost }: OpenCall): boolean =>
  !isLost && epoch !== null && nodes.get(made.node)?.epoch === epoch;

/** Clients detect broken connections at once, without waiting for their timeouts. */
export function noticeBroken(crowd: Crowd): void {
  for (const [call, open] of crowd.calls) {
    if (!isConnected(crowd, open)) scheduleIn(crowd.timetable, travel(crowd), () => failed(crowd, call));
  }
}

export const describe = (request: Request | undefined): string =>
  JSON.stringify({ ...request, client: request?.client.name }, (key, value) =>
    key === "attempts" ? value.slice(-3) : value,
  );
