// One timer for the deadlines of all requests in progress.

import { setTimer } from "../actor.ts";
import { nextDeadline } from "../deadlines.ts";
import { after, between, type Instant, type Millis, millis } from "../scalars.ts";
import { failOverdue } from "./responses.ts";
import type { GatewayEffect, GatewayState } from "./state.ts";

/** The shortest interval between two checks of the deadlines. */
const deadlineIntervalMs: Millis = millis(10);

export function onDeadline(state: GatewayState, now: Instant): GatewayEffect[] {
  state.deadlineAt = null;
  const effects = failOverdue(state, now);
  return [...effects, ...deadlineTimer(state, now)];
}

/** Sets the timer for all deadlines, unless it already expires early enough. */
export function deadlineTimer(state: GatewayState, now: Instant): GatewayEffect[] {
  const next = nextDeadline(state.deadlines);
  if (next === null) return [];
  const span = millis(Math.max(between(now, next), deadlineIntervalMs));
  const at = after(now, span);
  if (state.deadlineAt !== null && state.deadlineAt <= at) return [];
  state.deadlineAt = at;
  return [setTimer("deadline", span)];
}
