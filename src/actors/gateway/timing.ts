// Reports how long a request took, if it was slow or is traced. The time ends with the first response to a caller,
// which may be `queued`. So the time in the queues of locks never counts.

import { send } from "../actor.ts";
import type { Result } from "../operations.ts";
import { between, type Instant } from "../scalars.ts";
import type { Caller, GatewayEffect, GatewayState, Pending } from "./state.ts";

/** Whether `caller` needs a report if it gets a response or leaves now. */
export const isTimed = ({ slowRequestMs }: GatewayState, caller: Caller, now: Instant): boolean =>
  !caller.isWaiting && (caller.trace !== undefined || between(caller.receivedAt, now) >= slowRequestMs);

/** The report. It must be sent before the response, which ends the call. */
export function reportTiming(
  { requestId, operation, progress, attempt, attempts, routedAt, lackedLeader }: Pending,
  { from, receivedAt, trace }: Caller,
  result: Result | null,
  endedAt: Instant,
): GatewayEffect {
  const sent = progress.type === "held" ? null : { to: progress.to, at: routedAt, attempt };
  return send("clients", {
    type: "timed",
    ...("call" in from ? { call: from.call } : { forwardedBy: from.node }),
    ...(trace !== undefined && { trace }),
    timing: { requestId, operation, result, attempts, receivedAt, lackedLeader, sent, endedAt },
  });
}
