// Hosts the actors of one thread. This is the only place where effects are executed. Messages to other threads go to
// the outbox, messages to actors of this thread to a local queue, and timers to the clock. The messages of one channel
// stay in order. An actor that throws stops the node.

import type { MessagePort } from "node:worker_threads";
import type { Logger } from "pino";
import type { Behaviour, Effect, Inbox, Inspection, Timeout } from "../actors/core/actor.ts";
import type { Config } from "../actors/core/config.ts";
import type { ActorName, Timers } from "../actors/core/messages.ts";
import type { Instant } from "../actors/core/scalars.ts";
import { mayLinger } from "../actors/core/topology.ts";
import { withPorts } from "../config/addresses.ts";
import type { Ports, Settings } from "../config/settings.ts";
import { codecOf } from "./codec/channels.ts";
import { type Codec, decode, encode } from "./codec/schema.ts";
import type { ActorContext, IoActor, IoMessage, StartIoActor } from "./io-actor.ts";
import { openOutbox, type Post, takeMessages } from "./outbox.ts";
import type { HostedActor } from "./placement.ts";
import { type ActorTimers, type Clockwork, createTimers } from "./timers.ts";

/** A pure actor together with its state. */
interface PureActor<Self extends ActorName> {
  readonly receive: (message: Inbox<Self>, now: Instant) => Effect<Self>[];
  readonly inspect: () => Inspection;
}

/** How to start an actor: a pure actor or an I/O actor. */
export type ActorImplementation<Self extends ActorName> =
  | { readonly type: "pure"; readonly start: (config: Config, batchTimes: SharedArrayBuffer) => PureActor<Self> }
  | { readonly type: "io"; readonly start: StartIoActor<Self> };

/** The implementation of each actor. It is loaded only by the thread that hosts the actor. */
export type ActorRegistry = { readonly [Self in HostedActor]: () => Promise<ActorImplementation<Self>> };

/** The implementation of a pure actor. `observed` wraps it in something that records its times. */
export const pureActor = <Self extends ActorName, State>(
  plain: Behaviour<Self, State>,
  observed?: (behaviour: Behaviour<Self, State>, batchTimes: SharedArrayBuffer) => Behaviour<Self, State>,
): ActorImplementation<Self> => ({
  type: "pure",
  start: (config, batchTimes) => {
    const behaviour = observed?.(plain, batchTimes) ?? plain;
    const state = behaviour.start(config);
    return {
      receive: (message, now) => behaviour.receive(state, message, now),
      inspect: () => behaviour.inspect(state),
    };
  },
});

/** The implementation of an I/O actor. */
export const ioActor = <Self extends ActorName>(start: StartIoActor<Self>): ActorImplementation<Self> => ({
  type: "io",
  start,
});

/** One end of a channel between two threads. */
export interface ChannelEnd {
  readonly from: ActorName;
  readonly to: ActorName;
  readonly isSender: boolean;
  readonly port: MessagePort;
}

/** The dependencies of the host, which tests replace. */
interface ThreadOptions {
  readonly registry: ActorRegistry;
  readonly settings: Settings;
  readonly actors: readonly HostedActor[];
  /** See `PlacedThread`. */
  readonly instance: number;
  readonly channels: readonly ChannelEnd[];
  readonly clockwork: Clockwork;
  readonly log: Logger;
  /** Called if an actor fails. The node must stop. */
  readonly fail: (failure: Failure) => void;
  readonly inspectNode: ActorContext<ActorName>["inspectNode"];
  readonly nodeStarted: ActorContext<ActorName>["nodeStarted"];
  readonly setLogLevel: ActorContext<ActorName>["setLogLevel"];
  readonly batchTimes: SharedArrayBuffer;
  /** Gets a copy of `messagesRead` that other threads can read. */
  readonly progress?: Int32Array;
}

export interface Failure {
  readonly actor: ActorName;
  readonly error: unknown;
  /** `broken`: the actor threw an error. `io`: the actor called `fail` after an I/O error. */
  readonly cause: "broken" | "io";
}

export interface HostedThread {
  /** Starts the pure actors, then the I/O actors one after the other. Resolves with the ports that they have opened. */
  readonly start: () => Promise<Ports>;
  /** See `IoActor.ready`. */
  readonly ready: () => Promise<void>;
  /** See `IoActor.shed`. */
  readonly shed: (spanMs: number) => Promise<boolean>;
  /** Stops an I/O actor. Messages that are sent to it afterwards are dropped. */
  readonly stop: (actor: HostedActor) => Promise<void>;
  readonly inspect: () => Readonly<Record<string, Inspection>>;
  /** How many messages and timeouts have been processed. */
  readonly messagesRead: () => number;
}

// The host handles all actors alike, so messages have no specific type from here on. The types of `Effect` and
// `ActorContext` already guarantee that every message is valid for its receiver.
type AnyMessage = { readonly type: string };
type AnyRules = Partial<Record<ActorName, Partial<Record<ActorName, (message: AnyMessage) => boolean>>>>;
type AnyEffect = Effect<"raft">;
interface Hosted {
  readonly name: HostedActor;
  /** What has arrived before the actor has started. An I/O actor that starts before it may already serve clients. */
  readonly early: AnyMessage[];
  read: (message: AnyMessage) => void;
  inspect: () => Inspection;
  stop: () => Promise<void>;
}

/** How many messages are processed before the event loop may handle I/O again. */
const messagesPerTurnMax = 4096;

export function hostThread(options: ThreadOptions): HostedThread {
  const { actors, clockwork, settings, progress = new Int32Array(1) } = options;
  const outbox = openOutbox();
  // Only the lock actor reads commands.
  const isSealed = !actors.includes("lock");
  const hosted = new Map<ActorName, Hosted>();
  /** Receivers and messages alternate in one array, which avoids an allocation per message. */
  let queue: (Hosted | AnyMessage)[] = [];
  let head = 0;
  let reading = false;
  let scheduled = false;
  let broken = false;
  let messagesRead = 0;
  let ports: Ports = {};
  let ready: Promise<void> | undefined;
  let shed: HostedThread["shed"] | undefined;

  function fail(failure: Failure): void {
    if (broken) return;
    broken = true;
    queue = [];
    head = 0;
    options.fail(failure);
  }

  function enqueue(receiver: Hosted, message: AnyMessage): void {
    if (!broken) queue.push(receiver, message);
  }

  /** Processes the queue, including messages that are added meanwhile, until it is empty or the limit is reached. */
  function read(): void {
    if (reading) return;
    reading = true;
    for (let count = 0; head < queue.length && count < messagesPerTurnMax; count++) {
      const receiver = queue[head++] as Hosted;
      const message = queue[head++] as AnyMessage;
      progress[0] = ++messagesRead;
      try {
        receiver.read(message);
      } catch (error) {
        fail({ actor: receiver.name, error, cause: "broken" });
      }
    }
    reading = false;
    queue = head < queue.length ? queue.slice(head) : [];
    head = 0;
    if (queue.length > 0) readSoon(setImmediate);
  }

  function readSoon(schedule: (run: () => void) => void): void {
    if (scheduled || reading) return;
    scheduled = true;
    schedule(() => {
      scheduled = false;
      read();
    });
  }

  /** The functions that deliver an actor's messages, by receiver. */
  function channelsFrom(sender: HostedActor): Record<string, Post<AnyMessage>> {
    const posts: { readonly to: string; readonly post: Post<AnyMessage> }[] = [];
    for (const receiver of hosted.values()) {
      // `peers` opens commands to validate them. Raft compares them with the sealed ones from the disk.
      const codec = isSealed && sender === "peers" && receiver.name === "raft" ? codecOf("peers", "raft") : null;
      const post = (message: AnyMessage): void => {
        enqueue(receiver, codec === null ? message : withSealedCommands(codec, message));
        readSoon(queueMicrotask);
      };
      posts.push({ to: receiver.name, post });
    }
    for (const { from, to, isSender, port } of options.channels) {
      if (!isSender || from !== sender) continue;
      posts.push({ to, post: outbox.open(port, codecOf(from, to), (mayLinger as AnyRules)[from]?.[to]) });
    }
    const postsTo = (actor: string) => posts.flatMap(({ to, post }) => (to === actor ? [post] : []));
    return Object.fromEntries(posts.map(({ to }) => [to, postToInstances(postsTo(to))]));
  }

  function hostPureActor(actor: Hosted, pure: PureActor<"raft">): void {
    const routes = channelsFrom(actor.name);
    const timers: ActorTimers<Timers["raft"]> = createTimers(clockwork, (timer) => {
      const timeout: Timeout<"raft"> = { type: "timeout", timer };
      enqueue(actor, timeout);
      read();
    });
    actor.inspect = pure.inspect;
    actor.stop = async () => timers.close();
    actor.read = (untyped) => {
      let message = untyped as Inbox<"raft">;
      if (message.type === "timeout") {
        const lateBy = timers.take(message.timer);
        if (lateBy === null) return;
        message = { type: "timeout", timer: message.timer, lateBy };
      }
      perform(pure.receive(message, clockwork.now()), routes, timers);
    };
  }

  async function hostIoActor(actor: Hosted, start: StartIoActor<"peers">): Promise<void> {
    const routes = channelsFrom(actor.name);
    const context: ActorContext<"peers"> = {
      settings: withPorts(settings, ports),
      log: options.log.child({ actor: actor.name }),
      post: (to, message) => routes[to]?.(message),
      instance: options.instance,
      now: clockwork.now,
      fail: (error) => fail({ actor: actor.name, error, cause: "io" }),
      inspectNode: options.inspectNode,
      nodeStarted: options.nodeStarted,
      setLogLevel: options.setLogLevel,
      batchTimes: options.batchTimes,
    };
    const running: IoActor<"peers"> = await start(context);
    ports = { ...ports, ...running.ports };
    ready ??= running.ready;
    shed ??= running.shed;
    actor.inspect = running.inspect;
    actor.read = (message) => running.receive(message as IoMessage<"peers">);
    actor.stop = async () => {
      actor.stop = async () => undefined;
      actor.read = () => undefined;
      await running.stop();
    };
    for (const message of actor.early.splice(0)) actor.read(message);
  }

  async function start(): Promise<Ports> {
    const implementations = await Promise.all(
      actors.map(async (name) => [name, await options.registry[name]()] as const),
    );
    for (const name of actors) hosted.set(name, notStarted(name));
    for (const [name, implementation] of implementations) {
      if (implementation.type !== "pure") continue;
      hostPureActor(
        hosted.get(name) as Hosted,
        implementation.start(settings.config, options.batchTimes) as unknown as PureActor<"raft">,
      );
    }
    for (const { from, to, isSender, port } of options.channels) {
      const receiver = hosted.get(to);
      if (receiver !== undefined && !isSender) {
        takeMessages({ port, codec: codecOf(from, to), isSealed }, (messages) => {
          for (const message of messages) enqueue(receiver, message);
          read();
        });
      }
    }
    for (const [name, implementation] of implementations) {
      if (implementation.type === "io")
        await hostIoActor(hosted.get(name) as Hosted, implementation.start as unknown as StartIoActor<"peers">);
    }
    return ports;
  }

  return {
    start,
    ready: async () => ready,
    shed: async (spanMs) => shed?.(spanMs) ?? false,
    stop: async (actor) => hosted.get(actor)?.stop(),
    inspect: () => Object.fromEntries([...hosted.values()].map((actor) => [actor.name, actor.inspect()])),
    messagesRead: () => messagesRead,
  };
}

const withSealedCommands = (codec: Codec<AnyMessage>, message: AnyMessage): AnyMessage =>
  decode(codec, encode(codec, message), "message", true);

function notStarted(name: HostedActor): Hosted {
  const early: AnyMessage[] = [];
  return { name, early, read: (message) => void early.push(message), inspect: () => ({}), stop: async () => undefined };
}

/**
 * Sends to all instances of an actor, in their order. A message about a call goes only to the instance that has opened
 * the call, which chose the number of the call accordingly.
 */
function postToInstances(posts: readonly Post<AnyMessage>[]): Post<AnyMessage> {
  if (posts.length === 1) return posts[0] as Post<AnyMessage>;
  return (message) => {
    if ("call" in message) posts[Number(message.call) % posts.length]?.(message);
    else for (const post of posts) post(message);
  };
}

function perform(
  effects: readonly AnyEffect[],
  routes: Record<string, Post<AnyMessage>>,
  timers: ActorTimers<Timers["raft"]>,
): void {
  for (const effect of effects) {
    switch (effect.type) {
      case "send":
        (routes[effect.to] as Post<AnyMessage>)(effect.message as AnyMessage);
        break;
      case "setTimer":
        timers.set(effect.timer, effect);
        break;
      case "cancelTimer":
        timers.cancel(effect.timer);
        break;
    }
  }
}
