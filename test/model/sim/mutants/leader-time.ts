// Bugs in leader time, by which leases and alarms count down across leaders, and in the pace of mass expiry.

import type { Mutants } from "./mutant.ts";

const early = /ends early|waits for (the|its) whole span|renewed in time does not end/;
const late = /a span ends after twice its length/;
const ofTable = "test/server/actors/lock/leader-time.test.ts";
const ofTimers = "test/server/actors/lease/leader-time.test.ts";

export const leaderTimeMutants: Mutants = {
  "silence-ignored": {
    bug: "a new leader starts every span from its beginning",
    file: "actors/lease/expiry.ts",
    search: "silenceOf(state, id) ?? 0",
    replace: "0",
    hunts: [
      { by: "deadClientOutlastsLeaders", seeds: 3, says: late },
      { by: "alarmsOutlastLeaders", seeds: 3, says: late },
    ],
  },
  "hold-steps-uncut": {
    bug: "a long minimum hold is counted down only by tenths",
    file: "actors/lease/minimum-holds.ts",
    search: "passed < cutMs || ",
    replace: "true || ",
    hunts: [{ by: "holdsOutlastLeaders", seeds: 3, says: /adds at most 30 s/ }],
  },
  "hold-cut-without-allowance": {
    bug: "a step that is cut short allows for no clock error",
    file: "actors/lease/minimum-holds.ts",
    search: " / (1 + state.clockRateErrorMax)",
    replace: "",
    hunts: [{ by: "holdsOutlastLeaders", seeds: 3, says: /only time that has passed/ }],
  },
  "silent-renewal-unlogged": {
    bug: "the renewal of a silent lease is acknowledged before the log has it",
    file: "actors/lease/renewals.ts",
    search: "silenceOf(state, lease.id) !== null",
    replace: "false",
    hunts: [{ by: "clientDiesAmongLeaders", seeds: 3, says: early }],
  },
  "silent-within-term": {
    bug: "a lease counts as silent during the term in which it was renewed",
    file: "actors/rules/leader-time.ts",
    search: "leaderTime.current.silentSince = leaderTime.time;",
    hunts: [{ by: "clientDiesAmongLeaders", seeds: 3, says: early }],
  },
  "report-without-allowance": {
    bug: "a leader reports its time without the allowance for its clock",
    file: "actors/lease/time-reports.ts",
    search: "age - state.clockAllowanceMs",
    replace: "age",
    hunts: [{ by: "deadClientOutlastsLeaders", seeds: 3, says: /a leader reports only the time since its timers/ }],
  },
  "reports-never-stop": {
    bug: "a leader reports its time although nothing is silent any more",
    file: "actors/lease/time-reports.ts",
    search: "clock < reports.dueAt || !needsReports(state)",
    replace: "clock < reports.dueAt",
    hunts: [{ by: "renewalsLeaveTheLogAlone", seeds: 3, says: /only while something is silent|cause no log entries/ }],
  },
  "report-of-old-term": {
    bug: "a report of leader time that was proposed in an earlier term takes effect",
    file: "actors/lock/rules/apply.ts",
    search: "if (entry.term === command.term) changes.push(",
    replace: "changes.push(",
    hunts: [{ test: ofTable, says: /a report counts only in its own term/ }],
  },
  "leader-time-lost-in-restore": {
    bug: "the lease actor does not receive the leader time of a restored snapshot",
    file: "actors/lock/receive.ts",
    search: "effects.push(...leaderTimeOf(table));",
    hunts: [{ by: "deadClientOutlastsLeaders", at: 3, seeds: 3, says: late }],
  },
  "cohorts-lost-in-snapshot": {
    bug: "a snapshot does not say since when leases are silent",
    file: "actors/lock/snapshot/snapshot.ts",
    search: "part(leaderTime?.ids ?? [])",
    replace: "part([])",
    hunts: [{ by: "clientDiesAmongLeaders", at: 3, seeds: 3, says: /ends early|does not end|have the same state/ }],
  },
  "leader-time-in-new-cluster": {
    bug: "a cluster that is restored from a backup counts the silence of the old one",
    file: "actors/lock/snapshot/backup.ts",
    search: "leaderTime: _, ",
    hunts: [{ test: ofTable, says: /a new cluster has no leader time/ }],
  },
  "failed-transfer-restarts": {
    bug: "a failed transfer of the leadership starts every ttl again",
    file: "actors/lease/expiry.ts",
    search: "state.pause?.term === leading ? state.pause : null",
    replace: "null",
    hunts: [{ test: ofTimers, says: /a failed transfer pauses the timers/ }],
  },
  "pause-outlives-term": {
    bug: "a leader continues with the deadlines of its earlier term",
    file: "actors/lease/expiry.ts",
    search: "state.pause?.term === leading ? state.pause : null",
    replace: "state.pause",
    hunts: [{ test: ofTimers, says: /the deadlines of an earlier term do not count/ }],
  },
  "expiry-does-not-yield": {
    bug: "expiries are proposed at the full rate while renewals wait",
    file: "actors/lease/expiry.ts",
    search: "isRenewing ? undecidedWhileRenewingMax : undecidedMax",
    replace: "undecidedMax",
    hunts: [{ test: "test/server/actors/lease/mass-expiry.test.ts", says: /while a renewal waits/ }],
  },
};
