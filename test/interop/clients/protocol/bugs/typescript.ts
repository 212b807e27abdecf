// The bugs that are planted in the TypeScript client.

import type { Bug } from "./bug.ts";

export const typescriptBugs: readonly Bug[] = [
  {
    name: "a late session is closed",
    file: "src/client/keeper/session.ts",
    search: "session.lateAfter = probe.lastId;",
    replace: "if (probe.isOverdue) return endStream(keeper, session.stream, error);",
    rule: "C4 a late session",
  },
  {
    name: "a welcome that does not become the session renews nothing",
    file: "src/client/keeper/receive.ts",
    search: "if (!isOtherCluster(keeper, value))",
    replace: "if (isOtherCluster(keeper, value))",
    rule: "L2 a welcome counts",
  },
  {
    name: "stored events outlast their term",
    file: "src/client/keeper/comparison.ts",
    search: "if (lease.term !== keeper.term) lease.earlyEvents.clear();",
    replace: "",
    rule: "G3 stored events",
  },
  {
    name: "a client moves with an open watch",
    file: "src/client/keeper/moves.ts",
    search: "keeper.watches > 0",
    replace: "keeper.watches < 0",
    rule: "M2",
  },
  {
    name: "an overload at the leader fails a call that has moved there",
    file: "src/client/keeper/session.ts",
    search: "call.hasMoved ||= isMove;",
    replace: "",
    rule: "M3",
  },
  {
    name: "closing releases the lock of a running block",
    file: "src/client/keeper/closing.ts",
    search: "kept.set(lock.number, block);",
    replace: "releaseLock(keeper, lock);",
    rule: "E3 closing signals",
  },
  {
    name: "a lock passes on without a notice after its longest hold",
    file: "src/client/keeper/locks.ts",
    search: "noticeMs + spec.lockDelayMs",
    replace: "0 * (noticeMs + spec.lockDelayMs)",
    rule: "G5 a longest hold ends only",
  },
  {
    name: "an idle lease is left to expire",
    file: "src/client/keeper/leases.ts",
    search: "if (!isIdle ||",
    replace: "if (true ||",
    rule: "L8 an idle further lease is revoked,",
  },
  {
    name: "a lease is revoked although another program has acquired since the list",
    file: "src/client/keeper/leases.ts",
    search: 'lease, "revokeUnusedLease")',
    replace: "lease)",
    rule: "L8 an idle further lease is revoked,",
  },
  {
    name: "a lease with a waiter of another program is revoked",
    file: "src/client/keeper/leases.ts",
    search: "listed.locks + listed.waiting",
    replace: "listed.locks",
    rule: "L8 an idle further lease is spared",
  },
  {
    name: "a lease that the list lacks is revoked",
    file: "src/client/keeper/leases.ts",
    search: "listed?.leaseId !== lease.id",
    replace: "listed === undefined",
    rule: "L8 an idle further lease is spared",
  },
  {
    name: "an expired token logs a warning",
    file: "src/client/keeper/outage.ts",
    search: 'cause.reason === "access-changed"',
    replace: 'cause.reason === "another"',
    rule: "C12 a change of access logs no",
  },
  {
    name: "rejected credentials log no warning at once",
    file: "src/client/keeper/outage.ts",
    search: "cause.code === status.unauthenticated",
    replace: "false",
    rule: "C12 rejected",
  },
];
