// Decides the steps in which a minimum hold is counted down through the log. A hold can last a day, and a new leader
// repeats at most its current step. Every step costs a log entry, so steps are short only while there are few holds.

import type { AlarmId } from "../core/messages.ts";
import { between, type Instant, type Millis, millis } from "../core/scalars.ts";
import { isHoldAlarm } from "../rules/alarms.ts";
import { allowance, isProposed, type LeaseState, type TimedAlarm, type Timing } from "./state.ts";

/** The shortest step, except for the last one. */
const stepMsMin = 5_000;
/** A step is cut short after this time, or after `cutMsPerHold` for each hold if that is longer. */
const cutMsMin = 20_000;
/** So the cuts add at most five entries a second. From about 45,000 holds on, even a day's steps are shorter. */
const cutMsPerHold = 200;

/** What is left of an alarm's span after a whole step: a tenth of a minimum hold, and all of another alarm. */
export const leftAfterStep = (alarm: AlarmId, span: Millis): Millis =>
  millis(isHoldAlarm(alarm) ? Math.max(span - Math.max(Math.ceil(span / 10), stepMsMin), 0) : 0);

/**
 * Ends up to `count` steps that have lasted too long, and returns their alarms, which must be proposed. It looks at the
 * holds ten times in that span, so its work per second does not grow with their number.
 */
export function cutLongSteps(state: LeaseState, timing: Timing, clock: Instant, count: number): TimedAlarm[] {
  const cutMs = Math.max(cutMsMin, cutMsPerHold * state.holds.size);
  if (between(timing.holdsCheckedAt, clock) < cutMs / 10) return [];
  timing.holdsCheckedAt = clock;
  const cut: TimedAlarm[] = [];
  for (const id of state.holds.keys()) {
    const hold = state.alarms.get(id);
    if (cut.length >= count) break;
    if (hold === undefined || isProposed(state, hold)) continue;
    const step = millis(hold.span - hold.left);
    const elapsed = step + allowance(state, step) - between(clock, hold.deadline);
    // This much has passed on every clock.
    const passed = Math.floor((elapsed - state.clockAllowanceMs) / (1 + state.clockRateErrorMax));
    if (passed < cutMs || passed >= step) continue;
    hold.left = millis(hold.span - passed);
    hold.deadline = clock;
    cut.push(hold);
  }
  return cut;
}
