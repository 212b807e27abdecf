// Hosts the actors of one node: delivers their messages and expires their timers by the node's own clock. Messages on
// one channel stay in order; there is no order across channels. A crash loses everything in here. A pause (SIGSTOP)
// holds back messages and timers while the clock continues.

import type { Config } from "../../../../src/actors/core/config.ts";
import type { ActorName, Channels } from "../../../../src/actors/core/messages.ts";
import type { Instant } from "../../../../src/actors/core/scalars.ts";
import { Violation } from "../checkers/observer.ts";
import { momentOf, readClock, setRate, stepClock } from "./clock.ts";
import { copyMessage } from "./copy.ts";
import type {
  Acting,
  AnyEffect,
  AnyIoActor,
  Channel,
  Hosted,
  Hosting,
  IoActor,
  Mailbox,
  SimNode,
  Timer,
} from "./node-shape.ts";
import { callOff, schedule } from "./schedule.ts";

export {
  type Acting,
  type AnyEffect,
  createNode,
  type Hosting,
  hosting,
  type IoActor,
  type Pace,
  type SimNode,
} from "./node-shape.ts";

export const now = (node: SimNode): Instant => readClock(node.clock, node.timetable.now);

/** Starts the node's process: fresh actors, empty mailboxes. */
export function startNode(
  node: SimNode,
  config: Config,
  parts: { behaviours: Readonly<Partial<Record<Acting, Hosting>>>; ioActors: ReadonlyMap<ActorName, IoActor> },
): void {
  node.epoch += 1;
  node.isRunning = true;
  node.mailboxes = new Map();
  node.ioActors = parts.ioActors;
  const acting = Object.entries(parts.behaviours) as [Acting, Hosting][];
  node.actors = new Map(acting.map(([name, begin]) => [name, begin(config)] as const));
  node.witness.started?.(node.id);
}

/** kill -9: everything in memory is lost. */
export function crashNode(node: SimNode): void {
  node.epoch += 1;
  node.isRunning = false;
  node.actors = new Map();
  node.ioActors = new Map();
  node.mailboxes = new Map();
  node.witness.stopped?.(node.id);
}

/** Sends a message to an actor of this node. */
export function post<From extends ActorName, To extends keyof Channels[From] & ActorName>(
  node: SimNode,
  from: From,
  to: To,
  message: Channels[From][To],
): void {
  if (node.isRunning) accept(node, channelOf(node, from, to), message, false);
}

/** The same for a message from outside the node, which has usually taken some time already. */
export function bring<From extends ActorName, To extends keyof Channels[From] & ActorName>(
  node: SimNode,
  from: From,
  to: To,
  message: Channels[From][To],
): void {
  if (node.isRunning) accept(node, channelOf(node, from, to), message, true);
}

/** `mayHurry`: delivers the message at once if no other message is ahead of it. */
function accept(node: SimNode, channel: Channel, message: unknown, mayHurry: boolean): void {
  const { pace, random, timetable, copying, witness, lookout } = node;
  const { from, to, mailbox } = channel;
  const copy = copying === "shared" ? message : copyMessage(message, { copying, from, to });
  witness.said?.(node.id, from, to, copy);
  // These messages race with nothing, so they use no random number.
  if (to === "supervisor" || (copy as { type: string }).type === "led") return hand(node, from, mailbox, copy);
  if (lookout !== null) lookout(from, to, copy);
  const luck = random.next();
  if (mayHurry && luck >= pace.stallChance + (pace.hopChance ?? 1) && channel.given === 0 && !mailbox.paused) {
    hand(node, from, mailbox, copy);
    return;
  }
  channel.messages[channel.given] = copy;
  channel.given += 1;
  const delay =
    luck < pace.stallChance ? random.between(0, pace.stallMax) : random.between(pace.delayMin, pace.delayMax);
  // Every delivery takes the oldest message, so a channel keeps its order whatever delays are drawn.
  schedule(timetable, timetable.now + delay, channel.turn);
}

function mailboxOf(node: SimNode, owner: ActorName): Mailbox {
  let mailbox = node.mailboxes.get(owner);
  if (mailbox === undefined) {
    const hosted = node.actors.get(owner) ?? null;
    const ioActor = (node.ioActors.get(owner) as AnyIoActor | undefined) ?? null;
    const [channels, outgoing] = [new Map(), new Map()];
    mailbox = { owner, hosted, ioActor, channels, outgoing, timers: new Map(), owed: [], paused: false };
    node.mailboxes.set(owner, mailbox);
  }
  return mailbox;
}

function channelOf(node: SimNode, from: ActorName, to: ActorName): Channel {
  const mailbox = mailboxOf(node, to);
  let channel = mailbox.channels.get(from);
  if (channel === undefined) {
    const { epoch } = node;
    const made: Channel = {
      from,
      to,
      mailbox,
      messages: [],
      taken: 0,
      given: 0,
      turn: () => deliver(node, epoch, made),
    };
    mailbox.channels.set(from, made);
    channel = made;
  }
  return channel;
}

function deliver(node: SimNode, epoch: number, channel: Channel): void {
  if (node.epoch !== epoch) return;
  const { messages, mailbox } = channel;
  if (mailbox.paused) {
    mailbox.owed.push(channel.turn);
    return;
  }
  const message = messages[channel.taken];
  messages[channel.taken] = undefined;
  channel.taken += 1;
  if (channel.taken === channel.given) {
    channel.taken = 0;
    channel.given = 0;
  }
  hand(node, channel.from, mailbox, message);
}

function hand(node: SimNode, from: ActorName, mailbox: Mailbox, message: unknown): void {
  const { hosted, ioActor, owner } = mailbox;
  node.witness.handed?.(node.id, from, owner, message);
  if (hosted === null) {
    ioActor?.receive(message, from);
    return;
  }
  const effects = receive(node, hosted, owner, message);
  for (let at = 0; at < effects.length; at += 1) perform(node, mailbox, effects[at] as AnyEffect);
}

function receive(node: SimNode, actor: Hosted, name: ActorName, input: unknown): readonly AnyEffect[] {
  try {
    return actor.receive(input, now(node));
  } catch (error) {
    const { message, stack } = error as Error;
    throw new Violation(`an actor broke down: ${name} of ${node.id}: ${message}`, { cause: stack });
  }
}

function perform(node: SimNode, actor: Mailbox, effect: AnyEffect): void {
  switch (effect.type) {
    case "send": {
      const channel = outgoingOf(node, actor, effect.to);
      return accept(node, channel, effect.message, channel.mailbox.hosted === null);
    }
    case "setTimer": {
      const span = effect.max > effect.min ? node.random.between(effect.min, effect.max) : effect.min;
      return armTimer(node, actor, effect.timer, now(node) + span);
    }
    case "cancelTimer": {
      const timer = actor.timers.get(effect.timer);
      if (timer !== undefined) timer.isSet = false;
    }
  }
}

function outgoingOf(node: SimNode, actor: Mailbox, to: ActorName): Channel {
  let channel = actor.outgoing.get(to);
  if (channel === undefined) {
    channel = channelOf(node, actor.owner, to);
    actor.outgoing.set(to, channel);
  }
  return channel;
}

function armTimer(node: SimNode, mailbox: Mailbox, name: string, due: number): void {
  const { pace, random, clock } = node;
  let timer = mailbox.timers.get(name);
  if (timer === undefined) {
    timer = { name, isSet: true, due, rings: 0, happening: null };
    mailbox.timers.set(name, timer);
  }
  timer.isSet = true;
  timer.due = due;
  timer.rings = momentOf(clock, due) + random.between(0, pace.latenessMax);
  if (timer.happening === null || timer.happening.at > timer.rings) scheduleTimer(node, mailbox, timer);
}

function scheduleTimer(node: SimNode, mailbox: Mailbox, timer: Timer): void {
  const { epoch, timetable } = node;
  if (timer.happening !== null) callOff(timer.happening);
  timer.happening = schedule(timetable, timer.rings, () => {
    timer.happening = null;
    if (node.epoch === epoch) runOut(node, epoch, { mailbox, timer });
  });
}

function runOut(node: SimNode, epoch: number, expired: { mailbox: Mailbox; timer: Timer }): void {
  const { mailbox, timer } = expired;
  // It was cancelled, or set again by a message that was handled while this expiry waited for the actor to resume.
  if (node.epoch !== epoch || !timer.isSet || timer.happening !== null) return;
  if (mailbox.paused) {
    mailbox.owed.push(() => runOut(node, epoch, expired));
    return;
  }
  // It was set again, the time was rounded, or the clock was slowed down. A timer may be late, but never early.
  if (now(node) < timer.due) timer.rings = Math.max(timer.rings, momentOf(node.clock, timer.due) + 0.001);
  if (node.timetable.now < timer.rings) return scheduleTimer(node, mailbox, timer);
  timer.isSet = false;
  hand(node, mailbox.owner, mailbox, { type: "timeout", timer: timer.name, lateBy: now(node) - timer.due });
}

/** Changes the rate of the node's clock, or advances the clock by `step` ms. Timers follow it. */
export function setClock(node: SimNode, { rate = node.clock.rate, step = 0 }: { rate?: number; step?: number }): void {
  const { timetable, clock } = node;
  setRate(clock, timetable.now, rate);
  stepClock(clock, timetable.now, step);
  for (const mailbox of node.mailboxes.values()) {
    for (const timer of mailbox.timers.values()) {
      if (!timer.isSet) continue;
      timer.rings = momentOf(clock, timer.due);
      scheduleTimer(node, mailbox, timer);
    }
  }
}

/** SIGSTOP of the whole node, or a blocked event loop of some of its actors. */
export function pause(node: SimNode, actors: readonly ActorName[]): void {
  for (const actor of actors) mailboxOf(node, actor).paused = true;
}

/**
 * SIGCONT: delivers within moments what was held back. Each channel keeps its order; timers and channels are
 * independent.
 */
export function resume(node: SimNode, actors: readonly ActorName[]): void {
  const { random, timetable, pace } = node;
  for (const actor of actors) {
    const mailbox = mailboxOf(node, actor);
    mailbox.paused = false;
    for (const delivery of mailbox.owed.splice(0)) {
      schedule(timetable, timetable.now + random.between(0, 2 * pace.delayMax), delivery);
    }
  }
}

export const isPaused = (node: SimNode, actor: ActorName): boolean => node.mailboxes.get(actor)?.paused ?? false;
