// Hosts the keeper of the SDK in the simulator: a clock that drifts, a process that can be paused, and streams that are
// slow, break, or fall silent. A stream keeps its order, but a closed one may still deliver requests to its node.

import type { GatewayToClients, LockToLease } from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import { receive } from "../../../../src/client/keeper/receive.ts";
import {
  type Effect,
  type FromStream,
  type Inbox,
  type Keeper,
  type KeeperConfig,
  startKeeper,
} from "../../../../src/client/keeper/state.ts";
import type { FromKeeper, ToKeeper } from "../../../../src/client/threads/messages.ts";
import { ClientMessage, type ServerMessage } from "../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { check, type Witness } from "../checkers/observer.ts";
import { drawClient } from "../clients/clients.ts";
import { type Clock, createClock, momentOf, readClock } from "../machines/clock.ts";
import { type Cluster, nodeOf } from "../machines/cluster.ts";
import { isPaused } from "../machines/node.ts";
import { callOff, type Happening, type Moment, schedule, scheduleIn } from "../machines/schedule.ts";
import type { Random } from "../plans/random.ts";
import { type Session, type SessionServer, serveSessions } from "./sessions.ts";

/** The side of the nodes: their session servers, and what notifies the client of each session. */
export class Endpoints {
  readonly servers = new Map<NodeId, SessionServer>();
  readonly sessions = new Map<Session, { readonly node: NodeId; readonly onCrash: () => void }>();
  /** The leases that the service has ended. */
  readonly endedLeases = new Set<number>();

  readonly witness: Witness = {
    said: (_node, from, to, message) => {
      const sent = message as LockToLease;
      if (from !== "lock" || to !== "lease" || sent.type !== "changed") return;
      for (const change of sent.changes) if (change.type === "ended") this.endedLeases.add(change.lease);
    },
    handed: (node, from, to, message) => {
      if (from === "gateway" && to === "clients") this.servers.get(node)?.receive(message as GatewayToClients);
    },
    stopped: (stopped) => {
      this.servers.delete(stopped);
      for (const [session, { node, onCrash }] of this.sessions) {
        if (node !== stopped) continue;
        this.end(session);
        onCrash();
      }
    },
  };

  end(session: Session): void {
    if (this.sessions.delete(session)) session.cancel();
  }
}

export interface World {
  readonly cluster: Cluster;
  readonly endpoints: Endpoints;
  readonly random: Random;
}

/** Runs actions in order, each after its delay at the earliest. */
type Lane = (delayMs: number, action: () => void) => void;

function newLane({ timetable }: Cluster, isHeldBack: () => boolean): Lane {
  const actions: (() => void)[] = [];
  let lastAt = 0;
  const next = (): void => {
    if (isHeldBack()) scheduleIn(timetable, 20, next);
    else actions.shift()?.();
  };
  return (delayMs, action) => {
    actions.push(action);
    lastAt = schedule(timetable, Math.max(lastAt, timetable.now + delayMs), next).at;
  };
}

const broken = (message: string): FromStream => ({ type: "broken", error: { code: 14, message, reason: "" } });

/** A node can reject any call without executing it. */
const overloaded = (id: bigint): FromStream => ({
  type: "received",
  message: { id, message: { $case: "error", value: { code: 8, message: "too many calls", reason: "overloaded" } } },
});

const shown = (message: object): string =>
  JSON.stringify(message, (_, value) => (typeof value === "bigint" ? Number(value) : value || undefined));

export class KeeperHost {
  readonly keeper: Keeper;
  /** The process is paused, or cut off from all nodes, until these moments. */
  pausedUntil: Moment = 0;
  cutUntil: Moment = 0;
  /** Additional delays of requests and responses. */
  readonly lagMs = { up: 0, down: 0 };
  readonly #world: World;
  readonly #clock: Clock;
  readonly #toProgram: (message: FromKeeper) => void;
  readonly #tap: Tap | undefined;
  readonly #fromProgram: Lane;
  readonly #timers = new Map<string, Happening>();
  readonly #streams = new Map<
    number,
    { readonly write: (message: ClientMessage) => void; readonly close: () => void }
  >();
  #isKilled = false;

  constructor(world: World, config: KeeperConfig, toProgram: (message: FromKeeper) => void, tap?: Tap) {
    const { cluster, random } = world;
    this.keeper = startKeeper(config);
    this.#world = world;
    this.#clock = createClock({
      rate: drawClient("", random, cluster.plan).clockRate,
      reading: random.between(0, 1e7),
    });
    this.#toProgram = toProgram;
    this.#tap = tap;
    this.#fromProgram = newLane(cluster, () => this.#isPaused());
    this.#fromProgram(0, () => this.#deliver({ type: "start" }));
  }

  now(): number {
    return readClock(this.#clock, this.#world.cluster.timetable.now);
  }

  post(message: ToKeeper): void {
    this.#fromProgram(this.#world.random.between(0, 2), () => this.#deliver(message));
  }

  kill(): void {
    this.#isKilled = true;
    for (const stream of this.#streams.values()) stream.close();
  }

  #isPaused(): boolean {
    return this.#world.cluster.timetable.now < this.pausedUntil;
  }

  #deliver(message: Inbox): void {
    if (message.type === "received") this.#tap?.onRead(message.message);
    if (this.#isKilled) return;
    this.#world.cluster.trace.befell?.(`${this.keeper.config.owner} receives ${shown(message)}`);
    for (const effect of receive(this.keeper, message, this.now())) this.#perform(effect);
  }

  #perform(effect: Effect): void {
    if (effect.type !== "send") return this.#changeTimer(effect);
    if (effect.to === "program") return this.#toProgram(effect.message);
    const { message } = effect;
    if (message.type === "open") return this.#open(message.stream, message.route.endpoint as NodeId);
    const stream = this.#streams.get(message.stream);
    check(stream !== undefined, "only an open stream is used", () => shown(message));
    if (message.type === "write") return stream.write(message.message);
    if (message.type === "silent") return;
    this.#streams.delete(message.stream);
    stream.close();
  }

  #changeTimer(effect: Exclude<Effect, { type: "send" }>): void {
    const { cluster, random } = this.#world;
    const { timer, id } = effect;
    const key = `${timer} ${id}`;
    const former = this.#timers.get(key);
    if (former !== undefined) callOff(former);
    if (effect.type === "cancelTimer") return;
    check(effect.min > -0.001, "a timer is not set to the past", () => shown(effect));
    const arm = (at: Moment): void => {
      const expire = () => (this.#isPaused() ? arm(this.pausedUntil) : this.#deliver({ type: "timeout", timer, id }));
      this.#timers.set(key, schedule(cluster.timetable, at + random.between(0.01, 20), expire));
    };
    arm(momentOf(this.#clock, this.now() + random.between(effect.min, effect.max)));
  }

  #open(stream: number, id: NodeId): void {
    const { cluster, endpoints, random } = this.#world;
    const { manners, unreachable } = cluster.crowd;
    const node = nodeOf(cluster, id);
    const isCut = () => cluster.timetable.now < this.cutUntil || unreachable.has(id);
    let isOpen = true;
    let session: Session | undefined;
    const lanes = {
      up: newLane(cluster, () => isCut() || isPaused(node, "clients")),
      down: newLane(cluster, () => isOpen && (isCut() || this.#isPaused())),
    };
    const send = (direction: "up" | "down", action: () => void) =>
      lanes[direction](random.between(manners.delayMin, manners.delayMax) + this.lagMs[direction], action);
    const toClient = (message: FromStream) =>
      send("down", () => {
        if (isOpen)
          this.#deliver({ ...(random.chance(manners.lossChance) ? broken("connection reset") : message), stream });
      });

    send("up", () => {
      if (!node.isRunning) return toClient(broken("connection refused"));
      // Most attempts that the client has given up never reach the node.
      if (!isOpen && random.chance(0.8)) return;
      const server = endpoints.servers.get(id) ?? serveSessions(cluster, node);
      endpoints.servers.set(id, server);
      session = server.accept(toClient);
      // A machine that loses power does not close its connections.
      endpoints.sessions.set(session, {
        node: id,
        onCrash: () => random.chance(0.7) && toClient(broken("connection reset")),
      });
      toClient({ type: "accepted" });
    });
    this.#streams.set(stream, {
      write: (message) => {
        this.#tap?.onWrite(message);
        const isCall = !["hello", "forget", "ping", "pong"].includes(`${message.message?.$case}`);
        if (isCall && random.chance(manners.lossChance)) return toClient(overloaded(message.id));
        const bytes = ClientMessage.encode(message).finish();
        send("up", () => session?.received({ messages: [ClientMessage.decode(bytes)] }, bytes.length));
      },
      close: () => {
        isOpen = false;
        const end = () => session !== undefined && endpoints.end(session);
        // A reset discards the requests that are on their way.
        if (random.chance(0.5)) end();
        send("up", end);
      },
    });
  }
}

/** Sees the messages between a keeper and the service. */
interface Tap {
  onWrite(message: ClientMessage): void;
  onRead(message: ServerMessage): void;
}
