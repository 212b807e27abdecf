// Builders for tests of watches: they start a watch and read its pages.

import type { Effect } from "../../../../src/actors/core/actor.ts";
import { logIndex } from "../../../../src/actors/core/scalars.ts";
import type { LockEvent, WatchOptions, Write } from "../../../../src/actors/formats/operations.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { applyNext, receive, writeCommand } from "./build.ts";
import { eventTexts } from "./queue-build.ts";

/** What a watcher has received. */
export interface WatchState {
  readonly events: LockEvent[];
  revision: number;
  isTooOld: boolean;
  messages: number;
}

export const newWatchState = (revision = 0): WatchState => ({ events: [], revision, isTooOld: false, messages: 0 });

export function recordMessages(received: WatchState, effects: readonly Effect<"lock">[], call = 1): WatchState {
  for (const effect of effects) {
    if (effect.type !== "send") continue;
    const { message } = effect;
    if (message.type === "watchTooOld" && message.call === call) received.isTooOld = true;
    if (message.type !== "watched" || message.call !== call) continue;
    received.events.push(...message.events);
    received.revision = message.revision;
    received.messages += 1;
  }
  return received;
}

export const watch = (
  state: LockState,
  what: WatchOptions["what"],
  after: number | null = null,
  call = 1,
): Effect<"lock">[] =>
  receive(state, { type: "watch", call, options: { what, after: after === null ? null : logIndex(after) } });

export const all = { prefix: "" };

/** Reads the pages of a watcher until there are no more. */
export function read(
  state: LockState,
  effects: readonly Effect<"lock">[],
  { received = newWatchState(), call = 1 }: { readonly received?: WatchState; readonly call?: number } = {},
): WatchState {
  const before = received.messages;
  recordMessages(received, effects, call);
  return received.messages === before
    ? received
    : read(state, receive(state, { type: "continueWatch", call }), { received, call });
}

/** Starts a watch, and reads all pages. */
export const startWatch = (
  state: LockState,
  what: WatchOptions["what"] = all,
  after: number | null = null,
  call = 1,
): WatchState => read(state, watch(state, what, after, call), { call });

/** Applies a write and returns the events that the watcher of call 1 receives. */
export const eventsOfWrite = (state: LockState, write: Write, as?: string): readonly string[] =>
  eventTexts(read(state, applyNext(state, writeCommand(state, write, as === undefined ? {} : { as }))).events);
