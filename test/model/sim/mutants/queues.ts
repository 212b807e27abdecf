// Bugs in queues: the order of waiters, several locks at once, deadlocks, lock-delays and their alarms, watches, and
// how a gateway handles waiting requests.

import type { Mutants } from "./mutant.ts";

/** The messages if the lock table and its model differ. */
const differs =
  /the (outcomes|events) of an entry match the model|the lock table matches the model|an actor broke down/;

export const queueMutants: Mutants = {
  "queue-ghost": {
    bug: "a waiter stays in the queue after its lease has ended",
    file: "actors/lock/rules/tasks.ts",
    search: "const waiter = firstUnder(table, id);",
    replace: "const waiter = [].at(0);",
    hunts: [{ by: "queues", at: 4, seeds: 20, says: differs }],
  },
  "queue-last-first": {
    bug: "the last waiter is served first",
    file: "actors/lock/table/queue-table.ts",
    search: "rankOf(a) - rankOf(b) || a.index - b.index;",
    replace: "rankOf(b) - rankOf(a) || b.index - a.index;",
    hunts: [{ by: "queues", seeds: 3, says: differs }],
  },
  "queue-no-ageing": {
    bug: "a priority level counts for 10 log entries of waiting instead of 10,000",
    file: "actors/lock/table/queue-table.ts",
    search: "export const priorityEntries = 10_000;",
    replace: "export const priorityEntries = 10;",
    hunts: [{ test: "test/model/sim/queues/scripts.test.ts", says: /a higher priority comes first/ }],
  },
  "queue-permit-too-many": {
    bug: "a semaphore has one permit too many",
    file: "actors/lock/rules/grant-rules.ts",
    search: "<= Math.min(demand.limit, use.limit);",
    replace: "<= Math.min(demand.limit, use.limit) + 1;",
    hunts: [{ by: "queues", seeds: 5, says: differs }],
  },
  "queue-shared-overtakes": {
    bug: "shared requests overtake an exclusive request in the queue",
    file: "actors/lock/rules/grant-rules.ts",
    search: "  if (queue === undefined) return null;\n",
    replace: '  if (queue === undefined || mode === "shared") return null;\n',
    hunts: [{ by: "queues", seeds: 5, says: differs }],
  },
  "queue-permits-overtake": {
    bug: "requests for few permits overtake requests for more permits",
    file: "actors/lock/rules/grant-rules.ts",
    search: "  if (queue === undefined) return null;\n",
    replace: '  if (queue === undefined || mode === "semaphore") return null;\n',
    hunts: [{ by: "queues", at: 12, seeds: 20, says: differs }],
  },
  "queue-half-granted": {
    bug: "a request for several locks acquires only the first one",
    file: "actors/lock/rules/grant-rules.ts",
    search: "for (const { lock, mode, permits, limit, hold } of demands) {",
    replace: "for (const { lock, mode, permits, limit, hold } of demands.slice(0, 1)) {",
    hunts: [{ by: "queues", seeds: 5, says: differs }],
  },
  "queue-first-lock-only": {
    bug: "a request for several locks is granted when the first one is free",
    file: "actors/lock/rules/grant-rules.ts",
    search: "waiter.demands.find((demand) =>",
    replace: "waiter.demands.slice(0, 1).find((demand) =>",
    hunts: [{ by: "queues", seeds: 5, says: /the outcomes of an entry match the model|an actor broke down/ }],
  },
  "queue-deadlock-unseen": {
    bug: "the wait-for graph ignores earlier waiters in a queue",
    file: "actors/lock/rules/deadlock.ts",
    search: "      yield { waiter: ofWaiter(waiter), lock, blocker: ofWaiter(other), isHolder: false };\n",
    hunts: [{ by: "queues", at: 2, seeds: 20, says: differs }],
  },
  "queue-deadlock-imagined": {
    bug: "a request for a semaphore is rejected as a deadlock although one of the holders can continue",
    file: "actors/lock/rules/deadlock.ts",
    search: "isShareable ? [demand.permits - demand.limit, demand.permits] : [0]",
    replace: "isShareable ? [0] : [0]",
    hunts: [{ test: "test/model/sim/queues/scripts.test.ts", says: /a request for a semaphore is queued/ }],
  },
  "queue-cancel-unheard": {
    bug: "a cancelled request stays in the queue",
    file: "actors/lock/rules/commands.ts",
    search: 'finishWait(context, waiter, { type: "requestCancelled" });',
    hunts: [{ by: "queues", seeds: 5, says: differs }],
  },
  "queue-cancel-forgotten": {
    bug: "a request that arrives after its cancellation is executed",
    file: "actors/lock/rules/commands.ts",
    search: 'remember(table, { requestId: request, index, outcome: { type: "requestCancelled" }, principal });',
    hunts: [
      {
        test: "test/model/sim/queues/scripts.test.ts",
        says: /a request that arrives after its cancellation does nothing/,
      },
    ],
  },
  "queue-left-behind": {
    bug: "the queue is not checked when a waiter leaves it",
    file: "actors/lock/rules/apply-context.ts",
    search: "    if (table.queues.has(lock)) changed.push(lock);\n    if (outcome.type",
    replace: "    if (outcome.type",
    hunts: [{ by: "queues", seeds: 5, says: differs }],
  },
  "queue-repeat-loses-place": {
    bug: "a retry of a waiting request moves it to the end of the queue",
    file: "actors/lock/rules/apply.ts",
    search: "if (waiter !== undefined) return mayWait(write) ? queued(table, waiter) : busy(table, waiter);",
    replace: `if (waiter !== undefined) {
      cancel(context, { type: "cancel", request: requestId, lease: null, onlyWaiting: true });
    }`,
    hunts: [{ by: "queues", seeds: 5, says: differs }],
  },
  "queue-forced-undelayed": {
    bug: "a force-released lock is available at once despite its lock-delay",
    file: "actors/lock/rules/apply-context.ts",
    search: 'const delay = how === "released" ?',
    replace: 'const delay = how === "released" || how === "forced" ?',
    hunts: [{ by: "queues", at: 4, seeds: 5, says: /the (alarms|outcomes) of an entry match the model/ }],
  },
  "queue-alarm-of-old-term": {
    bug: "a timer event that was proposed in an earlier term takes effect",
    file: "actors/lock/rules/apply.ts",
    search: "if (entry.term === command.term) applyAlarm(context, command.alarm);",
    replace: "applyAlarm(context, command.alarm);",
    hunts: [{ test: "test/model/sim/queues/model.medium.test.ts", says: /the lock table matches the model/ }],
  },
  "queue-alarm-early": {
    bug: "a timer fires after half of its duration",
    file: "actors/lease/expiry.ts",
    search: "alarm.deadline = after(clock, span);",
    replace: "alarm.deadline = after(clock, millis(span / 2));",
    hunts: [{ by: "queues", seeds: 3, says: /an alarm waits for its whole span/ }],
  },
  "queue-alarm-lost-by-new-leader": {
    bug: "a new leader starts only the timers that are set in its own term",
    file: "actors/lease/expiry.ts",
    search: "    else startAlarmTimer(state, alarm, startOf(alarm.alarm));",
    hunts: [
      {
        by: "queues",
        at: 4,
        seeds: 10,
        says: /there are no waiters|every alarm rings|every request ends|gets a response/,
      },
    ],
  },
  "queue-alarm-lost-in-restore": {
    bug: "the lease actor does not receive the timers of a restored snapshot",
    file: "actors/lock/receive.ts",
    search: "for (const change of alarmsOf(table)) changes.push(change);",
    hunts: [{ by: "alarmsRestored", seeds: 1, says: /every alarm rings/ }],
  },
  "queue-snapshot-without-waiters": {
    bug: "a snapshot does not contain the waiters",
    file: "actors/lock/snapshot/snapshot.ts",
    search: "waiters: part([...table.waiters.values()]),",
    replace: "waiters: part([]),",
    hunts: [
      {
        by: "queues",
        at: 3,
        seeds: 10,
        says: /replicas at the same index have the same state|the responses of a node match the log/,
      },
    ],
  },
  "queue-snapshot-without-delays": {
    bug: "a snapshot does not contain the lock-delays",
    file: "actors/lock/snapshot/snapshot.ts",
    search: "delays: part(table.delays.values()),",
    replace: "delays: part([]),",
    hunts: [
      {
        by: "queues",
        at: 4,
        seeds: 20,
        says: /replicas at the same index have the same state|the responses of a node match|a waiting request is blocked/,
      },
    ],
  },
  "queue-grant-untold": {
    bug: "a waiter does not receive its grant",
    file: "actors/lock/receive.ts",
    search: '        if (audience !== "none") results.push(result);\n',
    hunts: [{ by: "queues", seeds: 3, says: differs }],
  },
  "watch-skips-when-resumed": {
    bug: "a resumed watch skips the first revision",
    file: "actors/lock/watch/watches.ts",
    search: "sentThrough: after ?? logIndex(0),",
    replace: "sentThrough: logIndex(after === null ? 0 : after + 1),",
    hunts: [{ by: "queues", seeds: 10, says: /a watcher receives every event once, in order/ }],
  },
  "watch-repeats-ahead": {
    bug: "a watch that is resumed at a node that is behind repeats events",
    file: "actors/lock/watch/watches.ts",
    search: "if (event.revision <= watcher.sentThrough) continue;",
    hunts: [{ by: "queues", at: 2, seeds: 20, says: /a watcher receives every event once, in order/ }],
  },
  "watch-gap-over-restore": {
    bug: "a watch continues after an installed snapshot without reporting the gap",
    file: "actors/lock/watch/watches.ts",
    search: "    if (watcher.sentThrough >= index && watcher.present === null) {",
    replace: "    if (index >= 0) {",
    hunts: [{ by: "queues", at: 6, seeds: 60, says: /a watcher receives every event once, in order/ }],
  },
  "waiting-sent-to-nobody": {
    bug: "a gateway does not send queued requests to a new leader",
    file: "actors/gateway/routing.ts",
    search: 'else if (pending.progress.type === "held") state.resumable.push(pending.requestId);',
    hunts: [{ by: "leaderDiesOverWaiters", seeds: 1, says: /gets its response within/ }],
  },
  "waiting-not-sent-again": {
    bug: "a gateway hardly ever resends queued requests while the leader stays the same",
    file: "actors/gateway/timers.ts",
    search: "const retryDelaysMax = 10;",
    replace: "const retryDelaysMax = 1000;",
    hunts: [{ by: "liveness", at: 4, seeds: 30, says: /gets its response soon|every waiter is served in time/ }],
  },
  "waiting-is-the-answer": {
    bug: "a gateway treats the notice that a request is queued as its final response",
    file: "actors/gateway/responses.ts",
    search: 'const isQueued = result.type === "queued";',
    replace: "const isQueued = false;",
    hunts: [{ by: "queues", seeds: 3, says: /a queued request gets a final response/ }],
  },
  "queue-release-unnoticed": {
    bug: "a release does not grant the lock to the next waiter",
    file: "actors/lock/rules/apply-context.ts",
    search: "    if (table.queues.has(lock)) changed.push(lock);\n    addEvent(context, how,",
    replace: "    addEvent(context, how,",
    hunts: [{ explore: "waiting", says: /a waiting request has a blocker/ }],
  },
};
