// Bugs in how tokens, lease ids and terms follow the time: after a second cluster, and with wrong clocks.

import type { Mutants } from "./mutant.ts";

const belowStray = { seeds: 1, says: /above those of a second cluster/ } as const;

export const counterMutants: Mutants = {
  "absence-unnoticed": {
    bug: "a leader raises the counters only at its election",
    file: "actors/raft/leader.ts",
    search: "  noteAbsences(state, leader, now);\n",
    hunts: [
      { by: "strayReplaced", ...belowStray },
      { by: "strayRemoved", ...belowStray },
      { by: "strayFindsItsDisk", ...belowStray },
      { by: "strayStaysAway", ...belowStray },
    ],
  },
  "raised-before-return": {
    bug: "a leader raises the counters to the time when a member falls silent, and not when it returns",
    file: "actors/raft/absences.ts",
    search: "if (!isRemoved && !isBack) continue;",
    replace: "if (leader.raisedAt > leader.electedAt) continue;",
    hunts: [{ by: "strayFindsItsDisk", ...belowStray }],
  },
  "replacement-counts-on": {
    bug: "a cluster that counts from 1 goes on with that after it has replaced a member",
    file: "actors/raft/directories.ts",
    search: "if (member.directory !== null) leader.followsTime = true;",
    hunts: [{ by: "strayReplaced", ...belowStray }],
  },
  "counter-ahead-stands-still": {
    bug: "an election does not raise a counter that is ahead of the clock",
    file: "actors/rules/counters.ts",
    search: "next <= counterMax ? next : counter",
    replace: "counter",
    hunts: [{ by: "clockOnceAhead", seeds: 1, says: /a (token|lease id) is issued once|above those of lost entries/ }],
  },
  "term-ahead-counted": {
    bug: "a candidate takes the next term if its term is ahead of the clock",
    file: "actors/raft/candidate.ts",
    search: "inStepWith(clock, { lowest, period: termPeriod })",
    replace: "lowest",
    hunts: [{ by: "clockOnceAhead", seeds: 1, says: /a term is above those of lost entries/ }],
  },
  "skew-taken-for-error": {
    bug: "a counter leaves the time because two clocks differ by seconds",
    file: "actors/rules/counters.ts",
    search: " + (skewMsMax / 1000) * perSecond",
    hunts: [{ by: "clocksDisagree", seeds: 1, says: /ordinary skew puts no token ahead/ }],
  },
};
