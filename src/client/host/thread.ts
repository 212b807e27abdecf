// The worker thread of a client. It gives the keeper a clock, timers and a stream, so that leases are renewed even
// while the program's thread is blocked. It executes effects and decides nothing.

import { randomBytes } from "node:crypto";
import { type MessagePort, workerData } from "node:worker_threads";
import { receive } from "../keeper/receive.ts";
import { type Effect, type FromStream, type Inbox, startKeeper, type Timer, type ToStream } from "../keeper/state.ts";
import type { FromKeeper, Setting, ToKeeper } from "../messages.ts";
import { nowMs, onResume, timerMs } from "../monotonic.ts";
import { newOutbox } from "../outbox.ts";
import { type Attempt, Routes } from "./routes.ts";
import { openStream, type Stream } from "./stream.ts";

const { setting, port } = workerData as { readonly setting: Setting; readonly port: MessagePort };
const { security, endpoints, ...config } = setting;
const incarnation = randomBytes(12).toString("base64url");
const keeper = startKeeper({ ...config, endpoints, incarnation });
const toProgram = newOutbox<FromKeeper>((messages) => port.postMessage(messages));
const timers = new Map<string, { readonly timer: Timer; readonly dueAt: number; readonly handle: NodeJS.Timeout }>();
let stream: Stream | undefined;
let attempt: Attempt | undefined;

port.on("message", (messages: readonly ToKeeper[]) => {
  for (const message of messages) deliver(message);
});
onResume(() => {
  for (const [key, { timer, dueAt, handle }] of timers) {
    clearTimeout(handle);
    arm(key, timer, dueAt);
  }
});
const routes = new Routes(shuffled([...new Set(endpoints)]), deliver, (message) =>
  toProgram({ type: "proxyFailed", message }),
);
deliver({ type: "start" });

function deliver(message: Inbox): void {
  const now = nowMs();
  for (const effect of receive(keeper, message, now)) perform(effect, now);
}

function perform(effect: Effect, now: number): void {
  if (effect.type === "send") return effect.to === "program" ? toProgram(effect.message) : toStream(effect.message);
  const key = `${effect.timer} ${effect.id}`;
  clearTimeout(timers.get(key)?.handle);
  timers.delete(key);
  if (effect.type === "setTimer") arm(key, effect, now + effect.min + Math.random() * (effect.max - effect.min));
}

/** A timer of Node can expire early, which a timer of the keeper never does. */
function arm(key: string, { timer, id }: Timer, dueAt: number): void {
  const expire = () => {
    if (nowMs() < dueAt) return arm(key, { timer, id }, dueAt);
    timers.delete(key);
    deliver({ type: "timeout", timer, id });
  };
  timers.set(key, { timer: { timer, id }, dueAt, handle: setTimeout(expire, timerMs(dueAt - nowMs())) });
}

function toStream(message: ToStream): void {
  if (message.type === "open") {
    attempt = routes.begin(message);
    stream = attempt && openStream(message, attempt.proxy, security, fromStream);
  } else if (message.type === "write") stream?.write(message.message);
  else {
    stream?.close();
    // The keeper has given up on the attempt. Its other effects come first.
    if (attempt !== undefined) queueMicrotask(attempt.onClosed);
  }
}

/** The keeper must know the next way before the failure, or it would report that all routes refuse. */
function fromStream(message: FromStream): void {
  if (message.type === "accepted") attempt?.onAccepted();
  else if (message.type === "broken") attempt?.onBroken(message.error);
  deliver(message);
}

/** The items in random order, so that clients spread over the nodes. */
function shuffled<Item>(items: readonly Item[]): Item[] {
  return items
    .map((item) => ({ item, rank: Math.random() }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ item }) => item);
}
