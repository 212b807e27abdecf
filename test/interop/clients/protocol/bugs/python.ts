// The bugs that are planted in the Python client.

import type { Bug } from "./bug.ts";

const program = "clients/python/src/lockmgr";
const keeper = `${program}/_keeper`;

export const pythonBugs: readonly Bug[] = [
  {
    name: "an older welcome moves the deadline back",
    file: `${keeper}/lease.py`,
    search: "max(self.deadline, sent + usable_ms / 1000)",
    replace: "sent + usable_ms / 1000",
    rule: "L2 the welcome of an older hello",
  },
  {
    name: "a hello resumes without its revision",
    file: `${keeper}/session.py`,
    search: "after_revision=revision",
    replace: "after_revision=0",
    rule: "C1 a hello resumes",
  },
  {
    name: "an overloaded leader fails the calls of a move",
    file: `${keeper}/session.py`,
    search: "self._moves += 1",
    replace: "pass",
    rule: "M3",
  },
  {
    name: "stored events outlast their term",
    file: `${keeper}/comparison.py`,
    search: "self._lease.drop_early_events()",
    replace: "pass",
    rule: "G3 stored events",
  },
  {
    name: "closing ignores the progress of the releases",
    file: `${keeper}/requests.py`,
    search: "if is_confirmed:\n            self._progress_at = now()",
    replace: "if is_confirmed:\n            pass",
    rule: "E2",
  },
  {
    name: "closing releases the lock of a running block",
    file: `${keeper}/requests.py`,
    search: "if number in blocks and not ended.done():",
    replace: "if False:",
    rule: "E3 closing signals",
  },
  {
    name: "the longest hold ends without a notice",
    file: `${keeper}/requests.py`,
    search: "await first(ended, timeout=notice)",
    replace: "pass",
    rule: "G5 a longest hold ends only",
  },
  {
    name: "an expired token logs a warning",
    file: `${keeper}/outage.py`,
    search: '"access-changed"',
    replace: '""',
    rule: "C12 a change of access logs no",
  },
  {
    name: "rejected credentials log no warning at once",
    file: `${keeper}/outage.py`,
    search: '"UNAUTHENTICATED"',
    replace: '""',
    rule: "C12 rejected",
  },
  {
    name: "a shared lock is entered exclusively",
    file: `${program}/_request.py`,
    search: '(wanted["mode"], "MODE_EXCLUSIVE")',
    replace: '(held["mode"],)',
    rule: "N1 a request enters only",
  },
  {
    name: "every entry releases the grant",
    file: `${program}/_link.py`,
    search: "elif call.entries:",
    replace: "elif False:",
    rule: "N2",
  },
  {
    name: "an entry ignores other options",
    file: `${program}/_request.py`,
    search: "require(not changed,",
    replace: "require(True,",
    rule: "N4",
  },
  {
    name: "a ticket enters the enclosing lock",
    file: `${program}/_request.py`,
    search: "self._may_enter = 0, False",
    replace: "_ = 0, False",
    rule: "N1 the option of the client",
  },
  {
    name: "a detach is undone although the program has its ticket",
    file: `${keeper}/requests.py`,
    search: "is_seen = (await ended).is_seen",
    replace: "await ended",
    rule: "H1 a detach is repeated",
  },
  {
    name: "a failed detach keeps its grant",
    file: `${keeper}/requests.py`,
    search: "if grant.token not in lease.grants:",
    replace: "if False:",
    rule: "H2 an older node",
  },
  {
    name: "a detach is sent to another cluster",
    file: `${keeper}/queries.py`,
    search: 'lease.cluster, Caller(command["traceparent"]), detach',
    replace: 'None, Caller(command["traceparent"]), detach',
    rule: "H2 neither",
  },
];
