// Decides when the leader reports its time to the log (see leader-time.ts). It measures from the start of its timers,
// which is after every entry of earlier terms. A report counts only in its own term, so it precedes the start of the
// next leader's timers. So no moment is counted twice, even if two nodes believe that they lead.

import type { Command } from "../core/messages.ts";
import { after, between, type Instant, millis, type Term } from "../core/scalars.ts";
import { isAnySilent } from "../rules/leader-time.ts";
import type { LeaseState, TimeReports } from "./state.ts";

/** The shortest interval between two reports. A change of leader loses the time since the last one. */
const intervalMsMin = millis(500);
/** Later in a term, the interval is this share of the term's age. So a day needs fewer than 1,000 entries. */
const intervalShare = 0.01;

const needsReports = (state: LeaseState): boolean => isAnySilent(state, state.leases.size + state.alarms.size);

/** Null if nothing is silent. That cannot change before the next term. `clock` is a moment of the lease clock. */
export function startReports(state: LeaseState, clock: Instant): TimeReports | null {
  if (state.leaderTime === null || !needsReports(state)) return null;
  return { startedAt: clock, timeAtStart: state.leaderTime.time, dueAt: after(clock, intervalMsMin) };
}

/** The report that is due, if any. Each contains the whole time, so a lost one needs no repetition. */
export function dueReports(state: LeaseState, term: Term, clock: Instant): Command[] {
  const reports = state.timing?.reports ?? null;
  if (reports === null || clock < reports.dueAt || !needsReports(state)) return [];
  const age = between(reports.startedAt, clock);
  reports.dueAt = after(clock, millis(Math.max(age * intervalShare, intervalMsMin)));
  // The allowance of a lease covers ρ for all clocks together, but ε only for the clock of its last leader.
  const span = Math.floor(age - state.clockAllowanceMs);
  return span > 0 ? [{ type: "leaderTime", time: millis(reports.timeAtStart + span), term }] : [];
}
