// Measures for how long the service has left the calls of the program without any message, and how long its responses
// take (C4). silence.ts acts on both. All calls share one timer, which runs only while there are calls.

import type { ServerPayload } from "../threads/messages.ts";
import { status } from "./errors.ts";
import { type Call, type Keeper, setTimer } from "./state.ts";
import { activeMs, silenceLimitMsMin } from "./timing.ts";

/** A node without a leader also sends `UNAVAILABLE`. */
export const provesService = ({ $case, value }: ServerPayload): boolean =>
  $case !== "error" || value.code !== status.unavailable;

export function beginSilence(keeper: Keeper): void {
  const { silence } = keeper;
  silence.since ??= keeper.now;
  if (silence.hasTimer) return;
  silence.hasTimer = true;
  setTimer(keeper, "silence", 0, silenceLimitMsMin / 2);
}

export function endSilence({ silence, now }: Keeper): void {
  silence.since = silence.waiting > 0 ? now : null;
}

export function beginWait(keeper: Keeper, call: Call): void {
  if (call.wait !== "answered") return;
  call.wait = "waiting";
  keeper.silence.waiting += 1;
  beginSilence(keeper);
}

/** The silence continues, so that calls with short timeouts reveal a silent node too. */
export function endWait(keeper: Keeper, call: Call): void {
  if (call.wait !== "waiting") return;
  call.wait = "answered";
  keeper.silence.waiting -= 1;
}

/** Handles a response that proves the service. */
export function onAnswered(keeper: Keeper, call: Call, response: ServerPayload): void {
  if (call.wait === "waiting") {
    noteResponseTime(keeper, call.sentAt as number);
    const { silence, now } = keeper;
    if (now - silence.answeredAt < activeMs) silence.activeAt = now;
    silence.answeredAt = now;
  }
  endWait(keeper, call);
  if (response.$case === "queued") call.wait = "idle";
  endSilence(keeper);
}

export function noteResponseTime({ silence, now }: Keeper, sentAt: number): void {
  silence.responseMs = Math.max(now - sentAt, 0.75 * silence.responseMs);
}
