// Bugs in the hand-over of locks by tickets, and in streamed watches.

import type { Mutants } from "./mutant.ts";

const file = "actors/lock/rules/hand-over.ts";
const simulated = { by: "tickets", seeds: 12, says: /of an entry match the model/ } as const;
const test = "test/server/actors/lock/hand-over.test.ts";

export const ticketMutants: Mutants = {
  "ticket-as-acquire": {
    bug: "a spent ticket acquires a lock that is free",
    file: "actors/lock/rules/apply.ts",
    search: "write.ticket === undefined",
    replace: "write.ticket === undefined || !context.table.grants.has(write.ticket.token)",
    hunts: [simulated],
  },
  "ticket-deadlock": {
    bug: "a take-over may close a cycle",
    file,
    search: "cycleOfTakeOver(table, record, grantee)",
    replace: "null",
    hunts: [simulated],
  },
  "ticket-of-anyone": {
    bug: "every principal can use a ticket",
    file,
    search: "mayUseLease(table, by, leaseOf(table, record))",
    replace: "true",
    hunts: [{ ...simulated, at: 8 }],
  },
  "ticket-escapes-hold": {
    bug: "a hand-over ends the minimum hold",
    file,
    search: "terms.get(demand.lock)?.hold ?? 0",
    replace: "0",
    hunts: [simulated],
  },
  "ticket-without-mark": {
    bug: "a ticket works for another grant with its token",
    file,
    search: "termsOf(record).context !== mark",
    replace: "false",
    hunts: [{ test, says: /names no other grant/ }],
  },
  "stream-without-limit": {
    bug: "a streamed watch never waits for its consumer",
    file: "actors/lock/watch/watches.ts",
    search: "watcher.streamed <= pageCharactersMax",
    replace: "true",
    hunts: [{ test: "test/server/actors/lock/watches-streamed.test.ts", says: /slow consumer/ }],
  },
};
