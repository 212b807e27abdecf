// Describes the yield requests that a grant has already, and what another request does to them. The service keeps only
// the last request for each lock, and `lockmgr run` keeps the earliest deadline of all that it has received.

import type { PendingYield } from "./action-scope.ts";
import { age, span, timeOfDay } from "./format.ts";
import type { LockEvent, Yielding } from "./responses.ts";

export const keepsDeadline = "lockmgr run keeps its earliest deadline, so a longer grace period gives it no more time.";

export const isSameRequest = (one: Yielding, other: Yielding | undefined): boolean =>
  one.reason === other?.reason && one.grace_ms === other.grace_ms && one.force === other.force;

const endOf = ({ at_ms, span_ms }: LockEvent): number => at_ms + span_ms;

const ending = (atMs: number, nowMs: number): string =>
  atMs > nowMs ? `ends at ${timeOfDay(atMs)}, in ${age(atMs - nowMs)}` : `ended at ${timeOfDay(atMs)}`;

/** A grant does not have the time of its request. Only the lock's events do, as long as the node keeps them. */
export function describeDeadline(
  { lock, reason, grace_ms: graceMs, force }: PendingYield,
  { token, events, nowMs }: { readonly token: number; readonly events: readonly LockEvent[]; readonly nowMs: number },
): string {
  const asked = events.filter((event) => event.kind === "yield_asked" && event.lock === lock && event.token === token);
  const last = asked.at(-1);
  const isKnown = last?.text === reason && last.span_ms === graceMs;
  const end = isKnown ? ending(endOf(last), nowMs) : "began at an unknown time";
  const own = graceMs === 0 ? "It names no grace period." : `Its grace period of ${span(graceMs)} ${end}.`;
  const earliestMs = Math.min(...asked.filter(({ span_ms }) => span_ms > 0).map(endOf));
  const hasEarlier = isKnown && earliestMs < (graceMs === 0 ? Infinity : endOf(last));
  return [
    own,
    ...(force ? ["A release by force follows."] : []),
    ...(hasEarlier ? [`The grace period of an earlier request ${ending(earliestMs, nowMs)}.`] : []),
  ].join(" ");
}

/** `force` is that of the new request. The console does not know the permissions of its operator. */
export function describeChange(pending: Yielding, force: boolean): string {
  if (force) {
    return pending.force
      ? "The new request moves the release by force to the end of the new grace period."
      : "The new request replaces it, and adds a release by force at the end of the new grace period.";
  }
  return pending.force
    ? "The new request calls off the release by force. Without the manage permission, it changes nothing."
    : "The new request replaces its reason and its grace period.";
}
