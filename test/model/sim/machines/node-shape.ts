// The parts of a simulated node: the states of its actors, their mailboxes and timers, and its clock. node.ts
// implements the behaviour.

import type { Behaviour, Inspection } from "../../../../src/actors/core/actor.ts";
import type { Config } from "../../../../src/actors/core/config.ts";
import type { ActorName } from "../../../../src/actors/core/messages.ts";
import type { Instant, NodeId } from "../../../../src/actors/core/scalars.ts";
import type { Witness } from "../checkers/observer.ts";
import type { Random } from "../plans/random.ts";
import type { Clock } from "./clock.ts";
import type { Copying } from "./copy.ts";
import type { Happening, Moment, Schedule } from "./schedule.ts";

/** A simulated I/O actor. */
export interface IoActor {
  readonly receive: (message: never, from: ActorName) => void;
}

export type AnyIoActor = { readonly receive: (message: unknown, from: ActorName) => void };

export type AnyEffect =
  | { readonly type: "send"; readonly to: ActorName; readonly message: unknown }
  | { readonly type: "setTimer"; readonly timer: string; readonly min: number; readonly max: number }
  | { readonly type: "cancelTimer"; readonly timer: string };

export interface Hosted {
  readonly receive: (message: unknown, now: Instant) => readonly AnyEffect[];
  readonly inspect?: () => Inspection;
}

/** Starts a behaviour with `config`, and hides the type of its state. */
export type Hosting = (config: Config) => Hosted;

export function hosting<Self extends ActorName, State>(behaviour: Behaviour<Self, State>): Hosting {
  return (config) => {
    const state = behaviour.start(config);
    type Message = Parameters<typeof behaviour.receive>[1];
    return {
      receive: (message, now) => behaviour.receive(state, message as Message, now) as unknown as readonly AnyEffect[],
      inspect: () => behaviour.inspect(state),
    };
  };
}

/** The actors that run as they ship; the others are simulated. */
export type Acting = "gateway" | "raft" | "lock" | "lease" | "region" | "founding";

export interface Channel {
  readonly from: ActorName;
  readonly to: ActorName;
  readonly mailbox: Mailbox;
  /** The waiting messages are those from `taken` up to `given`. */
  readonly messages: unknown[];
  taken: number;
  given: number;
  /** Delivers the oldest message. */
  readonly turn: () => void;
}

/** A timer that is set again before it expires keeps its scheduled event, which then checks the new deadline. */
export interface Timer {
  readonly name: string;
  isSet: boolean;
  /** By the clock of the node. */
  due: number;
  /** By true time, with a small delay. */
  rings: Moment;
  happening: Happening | null;
}

export interface Mailbox {
  readonly owner: ActorName;
  readonly hosted: Hosted | null;
  readonly ioActor: AnyIoActor | null;
  /** The channels to this actor by sender, and those from it by receiver. */
  readonly channels: Map<ActorName, Channel>;
  readonly outgoing: Map<ActorName, Channel>;
  readonly timers: Map<string, Timer>;
  /** Deliveries that are held back while the actor is paused. */
  readonly owed: (() => void)[];
  paused: boolean;
}

/** How long things take inside a node, in milliseconds. */
export interface Pace {
  readonly delayMin: number;
  readonly delayMax: number;
  /** How often a message takes up to `stallMax` instead: a busy thread, a garbage collection. */
  readonly stallChance: number;
  readonly stallMax: number;
  /** How late a timer may expire. */
  readonly latenessMax: number;
  /**
   * How often a message to or from a simulated part (disk, network, clients) takes time inside the node; always if
   * absent. Otherwise it arrives at once, because these parts take their own time.
   */
  readonly hopChance?: number;
}

/** Sees every message of a node when it is sent. */
type Lookout = (from: ActorName, to: ActorName, message: unknown) => void;

export interface SimNode {
  readonly id: NodeId;
  readonly clock: Clock;
  readonly timetable: Schedule;
  readonly random: Random;
  readonly pace: Pace;
  readonly copying: Copying;
  readonly witness: Witness;
  isRunning: boolean;
  /** Waits for the message at which a targeted fault strikes. */
  lookout: Lookout | null;
  /** Counts the starts of the process. Events that were scheduled for an earlier one are ignored. */
  epoch: number;
  actors: ReadonlyMap<ActorName, Hosted>;
  ioActors: ReadonlyMap<ActorName, IoActor>;
  mailboxes: Map<ActorName, Mailbox>;
}

type NodeParts = Pick<SimNode, "id" | "clock" | "timetable" | "random" | "pace" | "copying" | "witness">;

export const createNode = (parts: NodeParts): SimNode => ({
  ...parts,
  isRunning: false,
  lookout: null,
  epoch: 0,
  actors: new Map(),
  ioActors: new Map(),
  mailboxes: new Map(),
});
