// The interface of actors that do I/O. Like a pure actor, an I/O actor receives messages. Unlike one, it uses sockets,
// files and promises, and it can send messages at any time.

import type { Logger } from "pino";
import type { Inbox, Inspection, Timeout } from "../actors/core/actor.ts";
import type { ActorName, Channels } from "../actors/core/messages.ts";
import type { Instant } from "../actors/core/scalars.ts";
import type { Ports, Settings } from "../config/settings.ts";

/**
 * The messages that an I/O actor can receive: all of its inbox except timeouts, because the host sets no timers for it.
 */
export type IoMessage<Self extends ActorName> = Exclude<Inbox<Self>, Timeout<Self>>;

/** What the host provides to an I/O actor. */
export interface ActorContext<Self extends ActorName> {
  readonly settings: Settings;
  readonly log: Logger;
  /** The number of this instance of the actor, from 0. */
  readonly instance: number;
  /** Sends a message to another actor. Messages to another thread are batched per event-loop turn. */
  readonly post: <To extends keyof Channels[Self]>(to: To, message: Channels[Self][To]) => void;
  /** This machine's monotonic clock. */
  readonly now: () => Instant;
  /** Stops the node immediately with this error. For errors after which it must not continue, such as a failed flush. */
  readonly fail: (error: Error) => void;
  /** The state that each actor of the node reports, by actor. It waits for all threads except the named ones. */
  readonly inspectNode: (except?: readonly string[]) => Promise<Readonly<Record<string, Inspection>>>;
  /** Resolves when all actors of the node have started. */
  readonly nodeStarted: () => Promise<void>;
  /** Changes the level of the log. Resolves when all threads use it. */
  readonly setLogLevel: (level: Settings["logLevel"]) => Promise<void>;
  /** Shared by all threads; see batch-times.ts. */
  readonly batchTimes: SharedArrayBuffer;
}

export interface IoActor<Self extends ActorName> {
  /** The ports that it has opened. */
  readonly ports?: Ports;
  /** Resolves when it can serve clients for the first time. */
  readonly ready?: Promise<void>;
  readonly receive: (message: IoMessage<Self>) => void;
  readonly inspect: () => Inspection;
  /** Before a stop: sends its clients to other nodes gradually, within this time. Returns whether it has tried. */
  readonly shed?: (spanMs: number) => Promise<boolean>;
  /** Stops cleanly: when the promise resolves, no work is in progress. */
  readonly stop: () => Promise<void>;
}

/** Resolves when all sockets and files are open. Rejects with a `StartError` if the node cannot start. */
export type StartIoActor<Self extends ActorName> = (context: ActorContext<Self>) => Promise<IoActor<Self>>;

/** The reason why a node cannot start: one line for the operator, and the exit code. No data has been changed. */
export class StartError extends Error {
  override readonly name = "StartError";
  readonly exitCode: number;
  constructor(message: string, exitCode: number) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** Exit codes, as in sysexits.h. */
export const exitCodes = {
  usage: 64,
  damagedData: 65,
  unavailable: 69,
  broken: 70,
  cannotCreate: 73,
  io: 74,
} as const;
