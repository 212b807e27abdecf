// The lease actor: it knows all live leases and alarms, and on the leader also their deadlines. It ends nothing itself:
// it proposes expiries, and the log decides. On followers no timer runs. Its messages contain spans, never moments of
// its clock.

import { noDeadlines } from "../collections/deadlines.ts";
import type { Behaviour, Effect, Inbox } from "../core/actor.ts";
import { invariant } from "../core/invariant.ts";
import type { LeaseChange, RequestResult } from "../core/messages.ts";
import type { Instant, Term } from "../core/scalars.ts";
import { isHoldAlarm } from "../rules/alarms.ts";
import { trackChange } from "../rules/leader-time.ts";
import {
  armTick,
  detectStall,
  dropOutdatedDeadlines,
  noteDecided,
  onTick,
  remaining,
  remainingOfAlarm,
  resetDeadline,
  startAlarmTimer,
  startLeaseTimer,
  startTimers,
  stopTimers,
} from "./expiry.ts";
import { leftAfterStep } from "./minimum-holds.ts";
import { type TimeLeft, withRemainingTime } from "./remaining-time.ts";
import { onConfirmed, onLeases, onRenew, releaseHeld, respond, takeUnacknowledged } from "./renewals.ts";
import { isExpiring, type LeaseState, startLease, type TimedAlarm, type TimedLease } from "./state.ts";

type Effects = Effect<"lease">[];

function receive(state: LeaseState, message: Inbox<"lease">, now: Instant): Effects {
  detectStall(state, now);
  switch (message.type) {
    case "renew":
      return onRenew(state, message.renewals, now);
    case "confirmed":
      return onConfirmed(state, message.ticket);
    case "changed":
      return onChanged(state, message.changes, now);
    case "addRemainingTime":
      return addRemainingTime(state, message.results, now);
    case "leases":
      return onLeases(state, message.results, now);
    case "leading":
      return onLeading(state, message.term, now);
    case "following":
      return onFollowing(state, now);
    case "timeout":
      return onTick(state, now);
  }
}

/**
 * Starts all timers, also if the term is the same. Pending renewals are processed again: the gateway may have sent
 * them after it learned of this leadership and before this actor did, and would not resend them.
 */
function onLeading(state: LeaseState, term: Term, now: Instant): Effects {
  const stopped = stopTimers(state, now);
  state.early = takeUnacknowledged(state);
  state.leading = term;
  return state.begun === term ? [...stopped, ...beginTerm(state, now)] : stopped;
}

/** Stops all timers. The gateway also learns of this change, and resends pending renewals to the new leader. */
function onFollowing(state: LeaseState, now: Instant): Effects {
  const stopped = stopTimers(state, now);
  takeUnacknowledged(state);
  state.leading = null;
  return stopped;
}

/** Everything that earlier leaders granted has been applied, so the timers can start. */
function beginTerm(state: LeaseState, now: Instant): Effects {
  const started = startTimers(state, now);
  const early = state.early;
  state.early = [];
  return [...started, ...onRenew(state, early, now)];
}

function onChanged(state: LeaseState, changes: readonly LeaseChange[], now: Instant): Effects {
  const results: RequestResult[] = [];
  const begun: Effects = [];
  for (const change of changes) {
    trackChange(state, change);
    switch (change.type) {
      case "opened": {
        const { lease: id, ttl, renewals, principal } = change;
        const timed = { id, ttl, renewals, deadline: now, expiringIn: null };
        const lease: TimedLease = principal === undefined ? timed : { ...timed, principal };
        state.leases.set(id, lease);
        startLeaseTimer(state, lease, now);
        break;
      }
      case "renewed":
        onRenewed(state, change, now);
        break;
      case "ended":
        noteDecided(state, state.leases.get(change.lease));
        state.leases.delete(change.lease);
        releaseHeld(state, change.lease, results);
        break;
      case "alarmSet": {
        const { alarm: id, span } = change;
        const alarm: TimedAlarm = { alarm: id, span, left: leftAfterStep(id, span), deadline: now, proposedIn: null };
        if (isHoldAlarm(id)) state.holds.set(id, true);
        noteDecided(state, state.alarms.get(change.alarm));
        state.alarms.set(change.alarm, alarm);
        startAlarmTimer(state, alarm, now);
        break;
      }
      case "alarmCancelled":
        noteDecided(state, state.alarms.get(change.alarm));
        state.alarms.delete(change.alarm);
        if (isHoldAlarm(change.alarm)) state.holds.delete(change.alarm);
        break;
      case "termBegun":
        state.begun = change.term;
        if (state.leading === change.term && state.timing === null) begun.push(...beginTerm(state, now));
        break;
      case "leaderTime":
      case "leaderTimeLoaded":
        break;
      case "cleared":
        state.leases.clear();
        state.alarms.clear();
        state.holds.clear();
        if (state.timing !== null) state.timing = { ...state.timing, deadlines: noDeadlines(), undecided: 0 };
    }
  }
  // Only now, because a later change may have ended the lease.
  for (const change of changes) if (change.type === "renewed") releaseHeld(state, change.lease, results);
  dropOutdatedDeadlines(state);
  return [...respond(results), ...begun, ...armTick(state, now)];
}

/**
 * Renewed through the log: an expiry that was proposed with a lower count of renewals is void, so the lease gets a new
 * deadline.
 */
function onRenewed(state: LeaseState, change: Extract<LeaseChange, { type: "renewed" }>, now: Instant): void {
  const lease = state.leases.get(change.lease);
  invariant(lease !== undefined, "a lease is renewed between its opening and its end");
  const { ttl = lease.ttl } = change;
  // The heap finds a later deadline by itself, but not an earlier one.
  const isNotQueued = isExpiring(state, lease) || ttl < lease.ttl;
  noteDecided(state, lease);
  lease.ttl = ttl;
  lease.renewals = change.renewals;
  lease.expiringIn = null;
  if (isNotQueued) startLeaseTimer(state, lease, now);
  else resetDeadline(state, lease, now);
}

const timeLeft = (state: LeaseState, now: Instant): TimeLeft => ({
  ofLease: (lease) => remaining(state, lease, now),
  ofAlarm: (alarm) => remainingOfAlarm(state, alarm, now),
});

/** Adds the remaining times to results. Only the leader knows them. */
function addRemainingTime(state: LeaseState, results: readonly RequestResult[], now: Instant): Effects {
  const left = timeLeft(state, now);
  return respond(results.map((given) => ({ ...given, result: withRemainingTime(given.result, left) })));
}

/** Lease timers, renewals and alarms. */
export const lease: Behaviour<"lease", LeaseState> = {
  start: startLease,
  receive,
  inspect: (state) => ({
    leases: state.leases.size,
    alarms: state.alarms.size,
    timers: state.timing === null ? "stopped" : "running",
    // The size of the heap, outdated entries included.
    bets: state.timing?.deadlines.heap.length ?? 0,
    stalledMs: state.timing?.stalled ?? 0,
    renewalsUnanswered:
      state.early.length + state.waiting.length + (state.round?.renewals.length ?? 0) + state.queries.size,
    leasesHeldBack: state.held.size,
    expiriesProposed: state.proposed,
    alarmsProposed: state.alarmsProposed,
    deadlinesLookedAt: state.deadlinesExamined,
  }),
};
