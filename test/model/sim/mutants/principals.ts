// Bugs in what belongs to a principal, and in its quotas.

import type { Mutants } from "./mutant.ts";

export const principalMutants: Mutants = {
  "foreign-lease-used": {
    bug: "a principal uses the lease of another one",
    file: "actors/lock/rules/commands.ts",
    search: "return lease !== undefined && mayUseLease(table, by, lease) ? null",
    replace: "return lease !== undefined ? null",
    hunts: [{ by: "queues", at: 8, seeds: 12, says: /the outcomes of an entry match the model/ }],
  },
  "foreign-grant-released": {
    bug: "a principal releases the lock of another one with its fencing token",
    file: "actors/lock/rules/legacy.ts",
    search: " || !mayUseLease(table, by, leaseOf(table, lock));",
    replace: ";",
    hunts: [{ by: "seeds", at: 9, seeds: 12, says: /no grant is lost/ }],
  },
  "quota-exceeded": {
    bug: "a principal gets one lock more than its quota allows",
    file: "actors/lock/table/quotas.ts",
    search: "+ more > limit",
    replace: "+ more > limit + 1",
    hunts: [{ by: "queues", at: 8, seeds: 12, says: /the outcomes of an entry match the model/ }],
  },
  "bytes-checked-late": {
    bug: "a write is rejected only when its principal is already over its quota of bytes",
    file: "actors/lock/table/accounts.ts",
    search: "own + added > quota",
    replace: "own > quota",
    hunts: [{ test: "test/model/sim/queues/model.medium.test.ts", says: /under a quota of bytes/ }],
  },
};
