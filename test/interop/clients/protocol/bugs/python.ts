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
    search: 'error.code == "UNAUTHENTICATED"',
    replace: "False",
    rule: "C12 rejected",
  },
  {
    name: "a loss blames the service for rejected credentials",
    file: `${keeper}/outage.py`,
    search: 'each.code == "UNAUTHENTICATED"',
    replace: "False",
    rule: "L9 a loss names",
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
    name: "within needs the option reentrant",
    file: `${program}/_request.py`,
    search: "self._within is not None or settings.reentrant",
    replace: "settings.reentrant",
    rule: "N5 a request enters the block,",
  },
  {
    name: "within is not nested",
    file: `${program}/_blocks.py`,
    search: "[] if named is not None else list(chain)",
    replace: "[]",
    rule: "N5 requests for other locks",
  },
  {
    name: "within enters only the named lock",
    file: `${program}/_blocks.py`,
    search: "for entry in chain if chain[entry]",
    replace: "for entry in chain if entry is lock",
    rule: "N5 a request enters a lock that the named",
  },
  {
    name: "within enters a lock that the thread has put around the named one",
    file: `${program}/_blocks.py`,
    search: "outer[entry] = False",
    replace: "outer[entry] = True",
    rule: "N5 a lock that only the context",
  },
  {
    name: "a block with within sees the other blocks of its thread",
    file: `${program}/_blocks.py`,
    search: "if block.entry.party.has_within:",
    replace: "if False:",
    rule: "N5 neither",
  },
  {
    name: "within a released lock falls back to the thread",
    file: `${program}/_request.py`,
    search: "if self._within is None:\n",
    replace: "if self._within is None or not self._within.is_open:\n",
    rule: "N6 a lock that has ended is neither",
  },
  {
    name: "a released lock cuts the chain of within",
    file: `${program}/_link.py`,
    search: "in self._outer.items() if entry.is_open}",
    replace: "in self._outer.items()} if all(one.is_open for one in self._outer) else {}",
    rule: "N6 a lock that has ended between",
  },
  {
    name: "within a lost lock is an ordinary request",
    file: `${program}/_link.py`,
    search: "**outer} if self.is_open else {}",
    replace: "**outer} if self.remaining else {}",
    rule: "N6 a lost lock",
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
  {
    name: "a lost lock has a result",
    file: `${program}/_link.py`,
    search: ' and self.endings[0] == "released" else {}',
    replace: " else {}",
    rule: "G7 a block that returns",
  },
  {
    name: "the last entry decides the result",
    file: `${program}/_link.py`,
    search: "combined(call.work_result, result)",
    replace: "result",
    rule: "G7 the result is that",
  },
  {
    name: "a late retry warns of a dropped result",
    file: `${keeper}/requests.py`,
    search: " and not caller.is_late_retry",
    replace: "",
    rule: "G7 the client warns",
  },
  {
    name: "the hold time includes the wait",
    file: "clients/python/src/lockmgr/_observer.py",
    search: `self._end_request("granted")
        if has_hold:
            self._since["hold"] = now()`,
    replace: `since = self._since["request"]
        self._end_request("granted")
        if has_hold:
            self._since["hold"] = since`,
    rule: "the observer gets a wait",
  },
];
