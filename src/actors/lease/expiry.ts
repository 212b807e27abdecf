// The deadlines of leases and alarms. Timers run only on the leader, and only after it has applied the first entry of
// its term. Every live lease and every alarm then starts with its span, less the leader time for which it has been
// silent. A late expiry is safe, an early one is not.

import { addDeadline, nextDeadline, noDeadlines, takeOverdue } from "../collections/deadlines.ts";
import { cancelTimer, type Effect, send, setTimer } from "../core/actor.ts";
import { invariant } from "../core/invariant.ts";
import type { AlarmId, Command } from "../core/messages.ts";
import { after, between, type Instant, type LeaseId, type Millis, millis, type Term } from "../core/scalars.ts";
import { isHoldAlarm } from "../rules/alarms.ts";
import { type SpanId, silenceOf } from "../rules/leader-time.ts";
import { cutLongSteps, leftAfterStep } from "./minimum-holds.ts";
import {
  allowance,
  isExpiring,
  isProposed,
  type LeaseState,
  type TimedAlarm,
  type TimedLease,
  type Timing,
} from "./state.ts";
import { dueReports, startReports } from "./time-reports.ts";

type Effects = Effect<"lease">[];

/** The longest interval between two ticks, and thereby the largest delay of an expiry. */
const tickMsMax = millis(100);
/**
 * The shortest interval between two ticks. It spreads the load of simultaneous expiries, and prevents a busy loop if a
 * timer expires early.
 */
const tickMsMin = millis(10);
/** The maximum number of expiries and alarms that are proposed in one tick. */
const proposalsMax = 512;
/**
 * The maximum number of those that the log has not decided yet. The confirmation of a renewal queues behind them. A
 * late expiry is safe, but a late renewal costs a live client its locks.
 */
const undecidedMax = 2_048;
/** The same while renewals wait for their responses. Not 0, because renewals may never pause. */
const undecidedWhileRenewingMax = 512;
/** If a tick was due and no message has arrived for longer than this, the event loop was stalled. */
const stallMsMin = millis(2 * tickMsMax);

/**
 * The clock for deadlines: the machine's clock without the time during which the event loop was stalled. So a stall
 * extends all deadlines at once.
 */
export const leaseClock = (timing: Timing, now: Instant): Instant =>
  after(now, millis(-timing.stalled - timing.paused));

/**
 * Detects a stall of the event loop. Renewals that arrived in the meantime are still in the mailbox, so their leases
 * must not expire. Called for every message.
 */
export function detectStall(state: LeaseState, now: Instant): void {
  const { timing } = state;
  if (timing === null) return;
  if (timing.tickAt !== null && between(timing.lastReceive, now) > stallMsMin) {
    // Counted from the time of the tick, not from the last message. Otherwise the lease clock would stop on a node
    // whose ticks are always late.
    const runningAt = Math.max(timing.tickAt, timing.lastReceive) as Instant;
    timing.stalled = millis(timing.stalled + Math.max(between(runningAt, now), 0));
  }
  timing.lastReceive = now;
}

/**
 * Starts the timer of every live lease and every alarm. Exception: if the expiry of a lease was already proposed in
 * this term, that entry may still be in the log, so renewals must wait for its outcome. The expiry is proposed again,
 * because raft may have dropped the first proposal. A second expiry of the same lease has no effect. The same applies
 * to alarms.
 */
export function startTimers(state: LeaseState, now: Instant): Effects {
  const { leading } = state;
  invariant(leading !== null, "timers run only on the leader");
  const pause = state.pause?.term === leading ? state.pause : null;
  const deadlines = noDeadlines<LeaseId | AlarmId>();
  const paused = between(pause?.clock ?? now, now);
  const reports = pause === null ? startReports(state, now) : pause.reports;
  const times = { stalled: millis(0), paused, tickAt: null, lastReceive: now, holdsCheckedAt: pause?.clock ?? now };
  state.timing = { ...times, deadlines, undecided: 0, reports };
  state.pause = null;
  const startOf = (id: SpanId): Instant => after(now, millis(-(silenceOf(state, id) ?? 0)));
  const commands: Command[] = [];
  for (const lease of state.leases.values()) {
    if (isExpiring(state, lease)) commands.push(expireCommand(lease, leading));
    else if (pause !== null) addDeadline(deadlines, lease.id, lease.deadline);
    else startLeaseTimer(state, lease, startOf(lease.id));
  }
  for (const alarm of state.alarms.values()) {
    if (isProposed(state, alarm)) commands.push(alarmCommand(alarm, leading));
    else if (pause !== null) addDeadline(deadlines, alarm.alarm, alarm.deadline);
    else startAlarmTimer(state, alarm, startOf(alarm.alarm));
  }
  state.timing.undecided = commands.length;
  return [...propose(commands), ...armTick(state, now)];
}

/** Must be called before `leading` changes. */
export function stopTimers(state: LeaseState, now: Instant): Effects {
  const { timing, leading } = state;
  if (timing === null || leading === null) return [];
  if (state.leaderTime !== null)
    state.pause = { term: leading, clock: leaseClock(timing, now), reports: timing.reports };
  state.timing = null;
  return timing.tickAt === null ? [] : [cancelTimer("tick")];
}

/** The lease clock, if the timers run or pause. */
const clockOf = ({ timing, pause }: LeaseState, now: Instant): Instant | null =>
  timing === null ? (pause?.clock ?? null) : leaseClock(timing, now);

/** Sets the deadline of a lease to its full span from now: ttl·(1+ρ) + ε. The heap does not change. */
export function resetDeadline(state: LeaseState, lease: TimedLease, now: Instant): void {
  const clock = clockOf(state, now);
  if (clock !== null) lease.deadline = after(clock, millis(lease.ttl + allowance(state, lease.ttl)));
}

/** Sets the deadline of a lease that is not in the heap, and adds it. */
export function startLeaseTimer(state: LeaseState, lease: TimedLease, now: Instant): void {
  resetDeadline(state, lease, now);
  if (state.timing !== null) addDeadline(state.timing.deadlines, lease.id, lease.deadline);
}

/** Starts the span of an alarm. Only a minimum hold has an allowance for clock errors: clients rely on its length. */
export function startAlarmTimer(state: LeaseState, alarm: TimedAlarm, now: Instant): void {
  const clock = clockOf(state, now);
  if (clock === null) return;
  alarm.left = leftAfterStep(alarm.alarm, alarm.span);
  const step = millis(alarm.span - alarm.left);
  const span = isHoldAlarm(alarm.alarm) ? millis(step + allowance(state, step)) : step;
  alarm.deadline = after(clock, span);
  if (state.timing !== null) addDeadline(state.timing.deadlines, alarm.alarm, alarm.deadline);
}

/**
 * Rebuilds the heap when most of its entries are outdated, so that its size stays proportional to the number of live
 * leases and alarms.
 */
export function dropOutdatedDeadlines(state: LeaseState): void {
  const { timing } = state;
  if (timing === null || timing.deadlines.heap.length <= 2 * (state.leases.size + state.alarms.size) + 1024) return;
  timing.deadlines = noDeadlines();
  for (const lease of state.leases.values()) {
    if (!isExpiring(state, lease)) addDeadline(timing.deadlines, lease.id, lease.deadline);
  }
  for (const alarm of state.alarms.values()) {
    if (!isProposed(state, alarm)) addDeadline(timing.deadlines, alarm.alarm, alarm.deadline);
  }
}

/** How long the lease remains valid for its client: the rest of the ttl, without the server's allowance. */
export function remaining(state: LeaseState, id: LeaseId, now: Instant): Millis {
  const lease = state.leases.get(id);
  if (lease === undefined) return millis(0);
  if (state.timing === null) return lease.ttl;
  const left = between(leaseClock(state.timing, now), lease.deadline) - allowance(state, lease.ttl);
  return millis(Math.min(Math.max(left, 0), lease.ttl));
}

/** The rest of an alarm's span. 0 if the alarm is not set. */
export function remainingOfAlarm(state: LeaseState, id: AlarmId, now: Instant): Millis {
  const alarm = state.alarms.get(id);
  if (alarm === undefined) return millis(0);
  if (state.timing === null) return alarm.span;
  const left = between(leaseClock(state.timing, now), alarm.deadline);
  return millis(Math.min(Math.max(left, 0) + alarm.left, alarm.span));
}

/**
 * Proposes the expiry of overdue leases, and alarms that are due. Proposals are not repeated by a timer: raft drops one
 * only if this node no longer leads the term, or during a leadership transfer. In both cases it then sends `following`
 * or `leading`, and the timers start again.
 */
export function onTick(state: LeaseState, now: Instant): Effects {
  const { timing, leading } = state;
  if (timing === null || leading === null) return [];
  timing.tickAt = null;
  const clock = leaseClock(timing, now);
  const currentDeadline = (key: LeaseId | AlarmId): Instant | null => {
    state.deadlinesExamined += 1;
    return typeof key === "string" ? alarmDeadline(state, key) : leaseDeadline(state, key);
  };
  const commands: Command[] = [];
  const isRenewing = state.round !== null || state.queries.size > 0 || state.held.size > 0;
  const room = (isRenewing ? undecidedWhileRenewingMax : undecidedMax) - timing.undecided;
  while (commands.length < Math.min(room, proposalsMax)) {
    const due = takeOverdue(timing.deadlines, clock, currentDeadline);
    if (due === null) break;
    const command = typeof due === "string" ? proposeAlarm(state, due, leading) : proposeExpiry(state, due, leading);
    commands.push(command);
  }
  const cut = cutLongSteps(state, timing, clock, Math.min(room, proposalsMax) - commands.length);
  for (const { alarm } of cut) commands.push(proposeAlarm(state, alarm, leading));
  timing.undecided += commands.length;
  return [...propose([...commands, ...dueReports(state, leading, clock)]), ...armTick(state, now)];
}

/** Must be called before the log ends or restarts a lease or an alarm. That decides what was proposed for it. */
export function noteDecided(state: LeaseState, timed: TimedLease | TimedAlarm | undefined): void {
  if (state.timing === null || timed === undefined) return;
  if ("alarm" in timed ? isProposed(state, timed) : isExpiring(state, timed)) state.timing.undecided -= 1;
}

/** Null if the lease has ended or its expiry is proposed. */
function leaseDeadline(state: LeaseState, id: LeaseId): Instant | null {
  const lease = state.leases.get(id);
  return lease === undefined || isExpiring(state, lease) ? null : lease.deadline;
}

function alarmDeadline(state: LeaseState, id: AlarmId): Instant | null {
  const alarm = state.alarms.get(id);
  return alarm === undefined || isProposed(state, alarm) ? null : alarm.deadline;
}

function proposeExpiry(state: LeaseState, id: LeaseId, leading: Term): Command {
  const lease = state.leases.get(id);
  invariant(lease !== undefined, "a lease that is due is live");
  lease.expiringIn = leading;
  state.proposed += 1;
  return expireCommand(lease, leading);
}

function proposeAlarm(state: LeaseState, id: AlarmId, leading: Term): Command {
  const alarm = state.alarms.get(id);
  invariant(alarm !== undefined, "an alarm that is due is set");
  alarm.proposedIn = leading;
  state.alarmsProposed += 1;
  return alarmCommand(alarm, leading);
}

/** Valid only in the term in which it is proposed. */
const expireCommand = ({ id, renewals }: TimedLease, term: Term): Command => ({
  type: "expire",
  lease: id,
  renewals,
  term,
});

const alarmCommand = (timed: TimedAlarm, term: Term): Command =>
  isHoldAlarm(timed.alarm)
    ? { type: "countdown", alarm: timed.alarm, left: timed.left }
    : { type: "alarm", alarm: timed.alarm, term };

const propose = (commands: readonly Command[]): Effects =>
  commands.length === 0 ? [] : [send("raft", { type: "propose", commands })];

/** Sets the timer for the next tick, unless it already expires early enough or there are no leases and alarms. */
export function armTick(state: LeaseState, now: Instant): Effects {
  const { timing } = state;
  if (timing === null) return [];
  if (timing.tickAt === null && state.leases.size === 0 && state.alarms.size === 0) return [];
  const next = nextDeadline(timing.deadlines);
  const wait = next === null ? tickMsMax : between(leaseClock(timing, now), next);
  const span = millis(Math.min(Math.max(wait, tickMsMin), tickMsMax));
  const at = after(now, span);
  if (timing.tickAt !== null && timing.tickAt <= at) return [];
  timing.tickAt = at;
  return [setTimer("tick", span)];
}
