// Bugs in the keeper of the SDK.

import type { Mutants } from "./mutant.ts";

export const keeperMutants: Mutants = {
  "sdk-lease-from-response": {
    bug: "the deadline of a lease with its own ttl counts from the response",
    file: "client/keeper/receive.ts",
    search: "leases.startLease(keeper, opening, value)",
    replace: "leases.startLease(keeper, { ...opening, startedAt: keeper.now }, value)",
    hunts: [{ by: "cutOffAfterOpening", seeds: 3, says: /no two clients believe/ }],
  },
  "sdk-lease-from-welcome": {
    bug: "the deadline of the session's lease counts from the welcome",
    file: "client/keeper/receive.ts",
    search: "leases.startLease(keeper, opening, opened)",
    replace: "leases.startLease(keeper, { ...opening, startedAt: keeper.now }, opened)",
    hunts: [{ by: "cutOffAfterWelcome", seeds: 3, says: /no two clients believe/ }],
  },
  "sdk-renewal-from-response": {
    bug: "a deadline counts from the response to the renewal",
    file: "client/keeper/leases.ts",
    search: "sentAt + Number(usableMs)",
    replace: "keeper.now + Number(usableMs)",
    hunts: [{ by: "cutOffAfterRenewal", seeds: 3, says: /no two clients believe/ }],
  },
  "sdk-renewal-assumed": {
    bug: "a renewal extends the deadline although it has no response",
    file: "client/keeper/leases.ts",
    search: 'lease.expectedLoss = "unreachable";',
    replace: "lease.deadline += responseMs / 2;",
    hunts: [{ by: "sdk", seeds: 60, says: /no two clients believe/ }],
  },
  "sdk-renewal-added": {
    bug: "a renewal adds its time to the former deadline",
    file: "client/keeper/leases.ts",
    search: "Math.max(lease.deadline, sentAt + Number(usableMs))",
    replace: "lease.deadline + Number(usableMs)",
    hunts: [{ by: "sdk", seeds: 60, says: /no two clients believe/ }],
  },
  "sdk-late-response": {
    bug: "only the timer checks the deadline, so a response can come first after a pause",
    file: "client/keeper/receive.ts",
    search: "  expireLeases(keeper);",
    replace: '  if (message.type === "timeout") expireLeases(keeper);',
    hunts: [{ by: "pausedDuringRenewal", seeds: 3, says: /a deadline that has passed does not move/ }],
  },
  "sdk-used-lease-revoked": {
    bug: "a lease that holds a lock is revoked as unused",
    file: "client/keeper/leases.ts",
    search: "if (locks.size > 0) return true;",
    hunts: [{ by: "heldUnderOwnTtl", seeds: 3, says: /no two clients believe/ }],
  },
  "sdk-retry-renamed": {
    bug: "a retry of an acquire has a new request id",
    file: "client/keeper/calls.ts",
    search: "call.attempts += 1;",
    replace: 'if (call.attempts++ > 0 && call.payload.$case === "acquire") call.payload.value.requestId += "+";',
    hunts: [{ by: "grantLost", seeds: 3, says: /a retry after a lost response gets the grant/ }],
  },
  "sdk-abort-not-cancelled": {
    bug: "a request that is aborted is not cancelled on the service",
    file: "client/keeper/requests.ts",
    search: "if (stage.call.attempts === 0) return false;",
    replace: "return false;",
    hunts: [{ by: "waitAborted", seeds: 3, says: /no lock is left behind/ }],
  },
  "sdk-retry-not-cancelled": {
    bug: "a request whose retry is rejected is not cancelled",
    file: "client/keeper/requests.ts",
    search: 'stage.call.attempts > 1 || error.code === "OVERLOADED"',
    replace: "false",
    // In the simulator, the next comparison releases the grant.
    hunts: [{ test: "test/client/keeper.test.ts", says: /a rejected request is cancelled only if/ }],
  },
  "sdk-release-dropped": {
    bug: "releases and cancellations are not retried after an overload",
    file: "client/keeper/calls.ts",
    search: "error.code === status.resourceExhausted || ",
    hunts: [{ by: "releaseRejected", seeds: 3, says: /no lock is left behind/ }],
  },
  "sdk-calls-not-resent": {
    bug: "open calls are not sent again on a new stream",
    file: "client/keeper/session.ts",
    search: "for (const call of keeper.calls.values()) sendCall(keeper, call);",
    hunts: [{ by: "sdk", seeds: 60, says: /no lock is left behind/ }],
  },
  "sdk-request-not-moved": {
    bug: "a request is not sent again when its lease is lost",
    file: "client/keeper/losses.ts",
    search: "for (const request of requests) sendRequest(keeper, request);",
    hunts: [{ by: "leaseLostInQueue", seeds: 3, says: /every call ends/ }],
  },
  "sdk-gap-not-verified": {
    bug: "a lease is not compared after events may have been missed",
    file: "client/keeper/receive.ts",
    search: "for (const each of resumed) compare(keeper, each);",
    replace: "for (const each of resumed) each.term = term;",
    hunts: [{ by: "forcedDuringGap", seeds: 3, says: /a holder learns/ }],
  },
  "sdk-open-grant-released": {
    bug: "a comparison releases a grant whose response is on its way",
    file: "client/keeper/comparison.ts",
    search: "requested.has(keyOf(holder.context, [name]))",
    replace: "false",
    hunts: [{ test: "test/client/keeper.test.ts", says: /unless an open request may own it/ }],
  },
  "sdk-outage-as-timeout": {
    bug: "a request without any response fails with WAIT_TIMEOUT",
    file: "client/keeper/requests.ts",
    search: "if (stage.isQueued) ",
    hunts: [{ by: "silentDuringWait", seeds: 3, says: /is not reported as held/ }],
  },
  "sdk-renewal-not-reported": {
    bug: "the program does not learn the new deadline",
    file: "client/keeper/leases.ts",
    search: "if (lease.locks.size > 0) notify",
    replace: "if (false) notify",
    hunts: [{ by: "sdk", seeds: 60, says: /without faults a lock is kept/ }],
  },
};
