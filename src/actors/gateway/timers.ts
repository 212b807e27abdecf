// The two timers of the gateway. `deadline` expires when a caller has no time left. `resend` expires when a response
// seems to be lost; that is only a guess, so the delay doubles with every attempt. Each timer has a heap of requests.

import { addDeadline, nextDeadline, noDeadlines, takeOverdue } from "../collections/deadlines.ts";
import { setTimer } from "../core/actor.ts";
import { after, between, type Instant, type Millis, millis } from "../core/scalars.ts";
import type { GatewayEffect, GatewayState, Pending } from "./state.ts";

type Timer = keyof GatewayState["timers"];

/**
 * The longest delay between two attempts, in multiples of `retryMs`. It is also the interval at which a queued request
 * is sent to the leader again.
 */
const retryDelaysMax = 10;
/** The shortest interval between two timeouts of a timer. */
const intervalMsMin: Millis = millis(10);

/** The earliest deadline of its callers, or `sendBy` if that counts and is earlier; null if there are no callers. */
function earliestDeadline({ callers, attempts, sendBy }: Pending): Instant | null {
  let earliest: Instant | null = attempts === 0 && callers.length > 0 ? sendBy : null;
  for (const { deadline } of callers) if (earliest === null || deadline < earliest) earliest = deadline;
  return earliest;
}

/**
 * When a request is sent again; null if never. Raft reports every leadership change in which it drops proposals, so
 * these need no timer. Renewals do: the lease actor may learn of this node's leadership later than the gateway.
 */
function resendAt({ node }: GatewayState, { progress, operation }: Pending): Instant | null {
  if (progress.type === "held") return null;
  const isCertain = progress.to === node.nodeId && operation.type !== "renewLease";
  if (isCertain) return null;
  const delays = progress.type === "sent" ? Math.min(2 ** progress.retries, retryDelaysMax) : retryDelaysMax;
  return after(progress.at, millis(delays * node.retryMs));
}

const dueAt = (state: GatewayState, timer: Timer, pending: Pending): Instant | null =>
  timer === "deadline" ? earliestDeadline(pending) : resendAt(state, pending);

/**
 * Adds a request to the heap of a timer. Entries of finished requests stay in the heap; it is rebuilt when they are the
 * majority. That is soon enough for most of them to be young garbage, which is cheap to collect.
 */
export function schedule(state: GatewayState, timer: Timer, pending: Pending): void {
  const { size } = state.pending;
  const entriesMax = 2 * (timer === "deadline" ? Math.max(Math.min(state.node.inflightMax, 512), size) : size + 512);
  if (state.timers[timer].due.heap.length > entriesMax) rebuild(state, timer);
  else add(state, timer, pending);
}

export function rebuild(state: GatewayState, timer: Timer): void {
  state.timers[timer].due = noDeadlines();
  for (const pending of state.pending.values()) add(state, timer, pending);
}

function add(state: GatewayState, timer: Timer, pending: Pending): void {
  const at = dueAt(state, timer, pending);
  if (at !== null) addDeadline(state.timers[timer].due, pending.requestId, at);
}

/** Removes the next request that is due from the heap. A request can be in the heap more than once. */
export function takeDue(state: GatewayState, timer: Timer, now: Instant): Pending | undefined {
  const due = takeOverdue(state.timers[timer].due, now, (requestId) => {
    const pending = state.pending.get(requestId);
    return pending === undefined ? null : dueAt(state, timer, pending);
  });
  return due === null ? undefined : state.pending.get(due);
}

/** Sets a timer for the next request in its heap, unless it already expires early enough. */
export function wake({ timers }: GatewayState, timer: Timer, now: Instant): GatewayEffect[] {
  const { due, expiresAt } = timers[timer];
  const next = nextDeadline(due);
  if (next === null) return [];
  const span = millis(Math.max(between(now, next), intervalMsMin));
  if (expiresAt !== null && expiresAt <= after(now, span)) return [];
  timers[timer].expiresAt = after(now, span);
  return [setTimer(timer, span)];
}
