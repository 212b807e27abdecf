// The named timers of one actor. Actors often reset a timer, for example the election timer at every heartbeat.
// Postponing a timer therefore only changes its deadline: the system timer fires too early, and is then set again for
// the rest of the time. A timer never expires before its deadline.

import { after, between, type Instant, instant, type Millis, type WallTime, wallTime } from "../actors/core/scalars.ts";

/** The machine's monotonic clock. It is the same in all threads of a process, unlike `performance.now()`. */
export function now(): Instant {
  const [seconds, nanoseconds] = process.hrtime();
  return instant(seconds * 1e3 + nanoseconds / 1e6);
}

/** The wall clock minus the monotonic clock. It is kept, so that a moment always converts to the same time. */
let wallOffsetMs = Number.NEGATIVE_INFINITY;
/** A larger change means that the wall clock was set. */
const wallDriftMsMax = 100;

/** The time of day at a moment of the monotonic clock. */
export const wallTimeAt = (moment: Instant): WallTime => wallTime(Math.round(moment + wallOffset()));

/** The wall clock minus the monotonic clock, in milliseconds. */
export function wallOffset(): number {
  // The thread can pause between two readings, so they only give bounds.
  const [before, wall, later] = [now(), Date.now(), now()];
  const isStale = wallOffsetMs < wall - later - wallDriftMsMax || wallOffsetMs > wall - before + wallDriftMsMax;
  if (isStale) wallOffsetMs = wall - later;
  return wallOffsetMs;
}

/** The clock, system timers and randomness, which tests replace. */
export interface Clockwork {
  readonly now: () => Instant;
  /** Calls `ring` once, after about `span`. Returns a function that cancels the call. */
  readonly alarm: (span: Millis, ring: () => void) => () => void;
  /** A number in [0, 1). */
  readonly random: () => number;
}

export interface ActorTimers<Timer extends string> {
  /** Sets the timer to expire after a random time between `min` and `max`. */
  readonly set: (timer: Timer, span: { readonly min: Millis; readonly max: Millis }) => void;
  readonly cancel: (timer: Timer) => void;
  /**
   * How long ago the timer expired; null if it has not, or was reset or cancelled since. Called when the timeout message
   * is processed. Each expiry can be taken once.
   */
  readonly take: (timer: Timer) => Millis | null;
  /** Cancels all timers. */
  readonly close: () => void;
}

interface NamedTimer {
  deadline: Instant | null;
  /** The pending system timer, if any, and when it will fire. */
  alarm: { readonly at: Instant; readonly cancel: () => void } | null;
}

/** `onDue` is called with the name of a timer that has expired. The receiver must then call `take`. */
export function createTimers<Timer extends string>(
  clockwork: Clockwork,
  onDue: (timer: Timer) => void,
): ActorTimers<Timer> {
  const timers = new Map<Timer, NamedTimer>();

  function arm(name: Timer, timer: NamedTimer, at: Instant, moment: Instant): void {
    timer.alarm?.cancel();
    timer.alarm = { at, cancel: clockwork.alarm(between(moment, at), () => ring(name, timer)) };
  }

  function ring(name: Timer, timer: NamedTimer): void {
    timer.alarm = null;
    const { deadline } = timer;
    if (deadline === null) return;
    const moment = clockwork.now();
    if (deadline <= moment) onDue(name);
    else arm(name, timer, deadline, moment);
  }

  return {
    set: (name, { min, max }) => {
      let timer = timers.get(name);
      if (timer === undefined) {
        timer = { deadline: null, alarm: null };
        timers.set(name, timer);
      }
      const moment = clockwork.now();
      const deadline = after(moment, (min === max ? min : min + clockwork.random() * (max - min)) as Millis);
      timer.deadline = deadline;
      if (timer.alarm === null || timer.alarm.at > deadline) arm(name, timer, deadline, moment);
    },
    cancel: (name) => {
      const timer = timers.get(name);
      if (timer !== undefined) timer.deadline = null;
    },
    take: (name) => {
      const timer = timers.get(name);
      if (timer === undefined || timer.deadline === null) return null;
      const lateBy = between(timer.deadline, clockwork.now());
      if (lateBy < 0) return null;
      timer.deadline = null;
      return lateBy;
    },
    close: () => {
      for (const timer of timers.values()) timer.alarm?.cancel();
      timers.clear();
    },
  };
}

/** The real clock. An alarm without a span fires after pending I/O, instead of a millisecond later. */
export const machineClockwork: Clockwork = {
  now,
  random: Math.random,
  alarm: (span, ring) => {
    if (span <= 0) {
      const immediate = setImmediate(ring);
      return () => clearImmediate(immediate);
    }
    // Node fires timers above 2^31 - 1 ms immediately. A timer that fires too early is set again, see above.
    const timeout = setTimeout(ring, Math.min(Math.ceil(span), 2 ** 31 - 1));
    return () => clearTimeout(timeout);
  },
};
