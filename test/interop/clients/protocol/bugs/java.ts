// The bugs that are planted in the Java client.

import type { Bug } from "./bug.ts";

const folder = "clients/java/client/src/main/java/lockmgr";

export const javaBugs: readonly Bug[] = [
  {
    name: "an overdue renewal ends the session",
    file: `${folder}/Renewal.java`,
    search: "keeper.outages.onLate(session, ",
    replace: "session.end(",
    rule: "C4 a late session",
  },
  {
    name: "an old welcome moves the deadline back",
    file: `${folder}/Lease.java`,
    search: "Math.max(deadline, newDeadline)",
    replace: "newDeadline",
    rule: "L2 the welcome of an older",
  },
  {
    name: "a hello has no revision",
    file: `${folder}/Leases.java`,
    search: ".setAfterRevision(latest.revision)",
    replace: "",
    rule: "C1",
  },
  {
    name: "a holder is warned too early",
    file: `${folder}/Settings.java`,
    search: "return ttlMs / 3;",
    replace: "return ttlMs;",
    rule: "L6",
  },
  {
    name: "a client with a watch moves",
    file: `${folder}/Sessions.java`,
    search: " && !keeper.waiters.hasWatch()",
    replace: "",
    rule: "M2",
  },
  {
    name: "the welcome of another cluster to a move ends the lease",
    file: `${folder}/Sessions.java`,
    search: "attempt.goal != null && !isSameCluster",
    replace: "attempt.isWanted() && !isSameCluster",
    rule: "M4 a move that outlasts",
  },
  {
    name: "closing releases the lock of a running block",
    file: `${folder}/Closing.java`,
    search: "if (!kept.contains(grant))",
    replace: "if (true)",
    rule: "E3 closing signals",
  },
  {
    name: "a longest hold ends without a notice",
    file: `${folder}/Release.java`,
    search: "NOTICE_MS + grant.request.message.getLockDelayMs()",
    replace: "0",
    rule: "G5 a longest hold ends only",
  },
  {
    name: "a hello has the highest revision",
    file: `${folder}/Leases.java`,
    search: "page.getRevision() != 0",
    replace: "page.getRevision() > latest.revision",
    rule: "C1 a hello resumes",
  },
  {
    name: "a page without a revision resets that of the lease",
    file: `${folder}/Leases.java`,
    search: "page.getRevision() != 0",
    replace: "true",
    rule: "C1 a hello resumes",
  },
  {
    name: "an expired token logs a warning",
    file: `${folder}/Outages.java`,
    search: 'why.serviceReason.equals("access-changed")',
    replace: "false",
    rule: "C12 a change of access logs no",
  },
  {
    name: "rejected credentials log no warning at once",
    file: `${folder}/Outages.java`,
    search: "latest.error().code() == Code.UNAUTHENTICATED",
    replace: "false",
    rule: "C12 rejected",
  },
  {
    name: "a search that outlasts the patience logs no warning",
    file: `${folder}/Outages.java`,
    search: "this::warn)",
    replace: "() -> {})",
    rule: "C12 a change of access logs a",
  },
  {
    name: "the message decides whether an end is routine",
    file: `${folder}/Outages.java`,
    search: 'why.serviceReason.equals("access-changed")',
    replace: 'why.getMessage().contains("credentials")',
    rule: "C12 the end of a session",
  },
];
