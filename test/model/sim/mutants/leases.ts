// Bugs in leases: when they are renewed, when they end, and how this is reported to clients.

import type { Mutants } from "./mutant.ts";

export const leaseMutants: Mutants = {
  "renewal-unconfirmed": {
    bug: "a renewal is acknowledged without a confirmation round",
    file: "actors/lease/renewals.ts",
    search: 'return [send("raft", { type: "read", queries: [confirmation] })];',
    replace: "return onConfirmed(state, state.ticket);",
    hunts: [
      { by: "leaderCutOff", seeds: 1, says: /no lease ends early|a renewal waits for a confirmation round/ },
      { explore: "leases", says: /no renewal is answered by a leader that was deposed|no lease ends early/ },
    ],
  },
  "denied-unconfirmed": {
    bug: "a deposed leader reports that an unknown lease does not exist",
    file: "actors/lease/renewals.ts",
    search: 'queries.length === 0 ? [] : [send("raft", { type: "read", queries })];',
    replace:
      'queries.length === 0 ? [] : respond(queries.map(({ requestId, lease }: any) => ({ requestId, result: { type: "leaseUnknown", lease } })));',
    hunts: [
      {
        by: "unknownToTheOld",
        at: 3,
        seeds: 5,
        says: /no lease is reported as ended early|a renewal waits for a confirmation round/,
      },
    ],
  },
  "expiry-ignores-renewals": {
    bug: "a lease expires although it was renewed through the log in the meantime",
    file: "actors/lock/rules/apply.ts",
    search: "context.table.leases.get(command.lease)?.renewals === command.renewals;",
    replace: "context.table.leases.has(command.lease);",
    hunts: [
      { by: "acquireRepeated", at: 3, seeds: 5, says: /no lease ends early/ },
      { explore: "repeats", says: /no lease ends early|one holder/ },
    ],
  },
  "expiry-ignores-term": {
    bug: "an expiry that was proposed in an older term takes effect",
    file: "actors/lock/rules/apply.ts",
    search: "const isValid = term === command.term && ",
    replace: "const isValid = ",
    hunts: [{ by: "expiryOverdue", seeds: 3, says: /no lease ends early/ }],
  },
  "no-full-span": {
    bug: "a new leader measures every ttl from the creation of the lease",
    file: "actors/lease/expiry.ts",
    search: "else startLeaseTimer(state, lease, startOf(lease.id));",
    replace: "else addDeadline(deadlines, lease.id, lease.deadline);",
    hunts: [
      { by: "fullSpan", seeds: 1, says: /no lease ends early|an expiry waits for the whole span/ },
      { explore: "fail-over", says: /no lease ends early/ },
    ],
  },
  "renewed-while-expiring": {
    bug: "a renewal is acknowledged while the expiry of its lease is proposed",
    file: "actors/lease/renewals.ts",
    search: "else if (isExpiring(state, lease)) hold(state, id, requestId);",
    hunts: [
      {
        by: "renewalMeetsExpiry",
        seeds: 3,
        says: /a renewed lease does not end|no renewal is acknowledged while an expiry is proposed/,
      },
    ],
  },
  "expiring-unmarked": {
    bug: "a lease can be renewed while its expiry is proposed",
    file: "actors/lease/expiry.ts",
    search: "lease.expiringIn = leading;",
    hunts: [
      {
        by: "renewalMeetsExpiry",
        seeds: 3,
        says: /a renewed lease does not end|no renewal is acknowledged while an expiry is proposed/,
      },
    ],
  },
  "no-allowance": {
    bug: "the server does not extend leases to allow for clock differences",
    file: "actors/lease/state.ts",
    search: "millis(Math.ceil(ttl * state.clockRateErrorMax) + state.clockAllowanceMs);",
    replace: "millis(0 * ttl * state.clockRateErrorMax);",
    hunts: [{ by: "clocksAtTheBound", seeds: 1, says: /no lease ends early|an expiry waits for the whole span/ }],
  },
  "stall-unnoticed": {
    bug: "the time for which the leader was paused counts against the leases",
    file: "actors/lease/expiry.ts",
    search: "timing.stalled = millis(timing.stalled + Math.max(between(runningAt, now), 0));",
    replace: "timing.stalled = millis(timing.stalled + Math.max(0 * between(runningAt, now), 0));",
    hunts: [{ by: "leaseThreadStalls", at: 5, seeds: 10, says: /a lease that is renewed in time does not end/ }],
  },
  immortal: {
    bug: "a new lease has no timer",
    file: "actors/lease/receive.ts",
    search: "state.leases.set(id, lease);\n        startLeaseTimer(state, lease, now);",
    replace: "state.leases.set(id, lease);",
    hunts: [{ by: "clocksAtTheBound", seeds: 1, says: /the lease ends/ }],
  },
  "log-renewal-unheard": {
    bug: "a retry renews the lease in the log, but does not reset its timer",
    file: "actors/lease/receive.ts",
    search: "onRenewed(state, change, now);",
    hunts: [
      {
        by: "acquireRepeated",
        seeds: 5,
        says: /the lease ends|no lease ends early|an expiry waits for the whole span/,
      },
    ],
  },
  "allowance-without-rate": {
    bug: "the server does not extend leases to allow for the rate error of its clock",
    file: "actors/lease/state.ts",
    search: "Math.ceil(ttl * state.clockRateErrorMax)",
    replace: "Math.ceil(ttl * 0)",
    hunts: [{ by: "seeds", seeds: 10, says: /no lease ends early|an expiry waits for the whole span/ }],
  },
  "allowance-subtracted": {
    bug: "the server shortens leases instead of extending them",
    file: "actors/lease/expiry.ts",
    search: "millis(lease.ttl + allowance(state, lease.ttl))",
    replace: "millis(lease.ttl - allowance(state, lease.ttl))",
    hunts: [{ by: "seeds", seeds: 10, says: /no lease ends early|an expiry waits for the whole span/ }],
  },
};
