// The worker thread of a client. It gives the keeper a clock, timers and a stream, so that leases are renewed even
// while the program's thread is blocked. It executes effects and decides nothing. An exception ends
// neither the thread nor a chain of timers.

import { randomBytes } from "node:crypto";
import { type MessagePort, workerData } from "node:worker_threads";
import { receive } from "../keeper/receive.ts";
import { type Effect, type Inbox, startKeeper, type Timer, type ToStream } from "../keeper/state.ts";
import type { FromKeeper, Setting, ToKeeper } from "../threads/messages.ts";
import { nowMs, onResume, timerMs } from "../threads/monotonic.ts";
import { newOutbox } from "../threads/outbox.ts";
import { type Attempt, Routes } from "./routes.ts";
import { openStream, type Stream } from "./stream.ts";

const { setting, port } = workerData as { readonly setting: Setting; readonly port: MessagePort };
const { security, endpoints, ...config } = setting;
const incarnation = randomBytes(12).toString("base64url");
const keeper = startKeeper({ ...config, endpoints, incarnation });
/** Its batches are never split, so a grant that is already lost arrives together with its loss. */
const toProgram = newOutbox<FromKeeper>((messages) => port.postMessage(messages));
const timers = new Map<string, { readonly timer: Timer; readonly dueAt: number; readonly handle: NodeJS.Timeout }>();
const streams = new Map<number, { readonly stream: Stream; readonly attempt: Attempt }>();
/** When a timeout is delivered again after an exception. */
const repeatMs = 100;
let hasFaulted = false;

port.on("message", (messages: readonly ToKeeper[]) => {
  for (const message of messages) deliver(message);
});
onResume(() => {
  for (const [key, { timer, dueAt, handle }] of timers) {
    clearTimeout(handle);
    arm(key, timer, dueAt);
  }
});
const routes = new Routes([...new Set(endpoints)], deliver, (message) => toProgram({ type: "proxyFailed", message }));
deliver({ type: "start" });
process.on("uncaughtException", reportFault);

function reportFault(error: unknown): void {
  if (!hasFaulted) toProgram({ type: "faulted", message: error instanceof Error ? `${error.stack}` : String(error) });
  hasFaulted = true;
}

/** Returns whether the step has ended without an exception. The effects that it had until then are performed. */
function deliver(message: Inbox): boolean {
  const now = nowMs();
  let isDone = true;
  try {
    receive(keeper, message, now);
  } catch (error) {
    isDone = false;
    reportFault(error);
  }
  for (const effect of keeper.effects) {
    try {
      perform(effect, now);
    } catch (error) {
      isDone = false;
      reportFault(error);
    }
  }
  return isDone;
}

function perform(effect: Effect, now: number): void {
  if (effect.type === "send") return effect.to === "program" ? toProgram(effect.message) : toStream(effect.message);
  const key = `${effect.timer} ${effect.id}`;
  const former = timers.get(key);
  if (effect.type === "setTimer") arm(key, effect, now + effect.min + Math.random() * (effect.max - effect.min));
  else timers.delete(key);
  clearTimeout(former?.handle);
}

/** A timer of Node can expire early, which a timer of the keeper never does. */
function arm(key: string, { timer, id }: Timer, dueAt: number): void {
  const expire = () => {
    if (nowMs() < dueAt) return arm(key, { timer, id }, dueAt);
    timers.delete(key);
    if (!deliver({ type: "timeout", timer, id }) && !timers.has(key)) arm(key, { timer, id }, nowMs() + repeatMs);
  };
  timers.set(key, { timer: { timer, id }, dueAt, handle: setTimeout(expire, timerMs(dueAt - nowMs())) });
}

function toStream(message: ToStream): void {
  if (message.type === "open") return open(message);
  const opened = streams.get(message.stream);
  if (message.type === "write") return opened?.stream.write(message.message);
  // The other effects of the keeper come first.
  if (message.type === "silent") return queueMicrotask(() => opened?.attempt.onSilent());
  streams.delete(message.stream);
  opened?.stream.close();
}

function open({ stream: id, route, isScout }: ToStream & { type: "open" }): void {
  const attempt = routes.begin(route);
  if (attempt === undefined) return;
  const stream = openStream(route, attempt.proxy, security, (message) => {
    // The keeper must know the next way before the failure, or it would report that all routes refuse.
    // A scout changes no way.
    if (message.type === "accepted" && !isScout) attempt.onAccepted();
    else if (message.type === "broken" && !isScout) attempt.onBroken(message.error);
    deliver(Object.assign(message, { stream: id }));
  });
  streams.set(id, { stream, attempt });
}
