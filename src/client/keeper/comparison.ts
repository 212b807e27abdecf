// Compares a lease with what the service has under it. A live lease proves no grant: a node may have returned from an
// old copy of its data, or events may have been missed. A list never costs a lock; only `verify` does. Other programs
// may use the lease, so only requests that this client remembers as ended are cancelled or released.

import type { ClientPayload, ServerPayload } from "../threads/messages.ts";
import { startCall } from "./calls.ts";
import { status } from "./errors.ts";
import { sessionLease, watchLease } from "./leases.ts";
import { cancellation, onConfirmed, onVerified, verification, verifyLock } from "./locks.ts";
import { onLeaseEvents, requestsOf } from "./losses.ts";
import {
  type Call,
  type Comparison,
  type EndedRequest,
  isRenewable,
  type Keeper,
  type Lease,
  newRequestId,
  setTimer,
} from "./state.ts";
import { renewalIntervalMs } from "./timing.ts";

/** Leaves room for renewals and for the calls of the program. */
const openMax = 32;
const pageSize = 1_000;

/** V1: the delay lets a busy cluster serve renewals first. */
export function compare(keeper: Keeper, lease: Lease): void {
  // G3. If such an event was about the grant of an open request, the verification of that grant shows it.
  if (lease.term !== keeper.term) lease.earlyEvents.clear();
  lease.term = keeper.term;
  doubtRequests(keeper, lease);
  if (lease.nextComparison === "timer") return;
  lease.nextComparison = "timer";
  setTimer(
    keeper,
    "comparison",
    lease.ttlMs,
    0,
    Math.min(4 * keeper.responseMs, renewalIntervalMs(keeper, lease.ttlMs)),
  );
}

export function beginComparison(keeper: Keeper, lease: Lease): void {
  if (keeper.phase !== "running") return;
  lease.nextComparison = lease.comparison === null ? null : "now";
  if (lease.comparison !== null) return;
  lease.comparison = {
    step: "waiters",
    due: [waitersPage(lease, "")],
    open: 0,
    cancelled: new Set(),
    waiters: [],
    grants: [],
  };
  proceed(keeper, lease, lease.comparison);
}

export function compareAfterRenewal(keeper: Keeper, lease: Lease, term: bigint | undefined): void {
  keeper.term = term;
  // A quota can refuse the watch for ever. If it begins later, each lock is verified then.
  if (lease.comparison?.step === "watch") proceed(keeper, lease, lease.comparison);
  if (term !== lease.term || (lease.nextComparison === "renewal" && lease.comparison === null)) compare(keeper, lease);
}

function doubtRequests(keeper: Keeper, lease: Lease): void {
  for (const { stage } of requestsOf(keeper, lease)) if (stage.type === "sent") stage.mustVerify = true;
}

/** Handles a response to the watch of a further lease. */
export function onWatched(keeper: Keeper, lease: Lease, { $case, value }: ServerPayload): void {
  const hadBegun = lease.revision > 0n;
  if ($case === "events") {
    onLeaseEvents(keeper, lease, value);
    if (hadBegun || lease.revision === 0n || !isRenewable(lease)) return;
    // Events begin only now. A grant may have been taken away before, also one that is still on its way.
    doubtRequests(keeper, lease);
    if (lease.comparison?.step !== "watch") for (const lock of lease.locks.values()) verifyLock(keeper, lock);
  } else if ($case === "error" && value.code === status.outOfRange) compare(keeper, lease);
  if (lease.comparison?.step === "watch") proceed(keeper, lease, lease.comparison);
}

export function onCompared(keeper: Keeper, lease: Lease, { payload }: Call, response: ServerPayload): void {
  const comparison = lease.comparison as Comparison;
  const { $case, value } = response;
  comparison.open -= 1;
  if ($case === "leaseWaiters") {
    comparison.waiters.push(...value.waiters);
    if (value.nextPageToken !== "") comparison.due.push(waitersPage(lease, value.nextPageToken));
  } else if ($case === "locks") {
    for (const { name, holders } of value.locks) {
      // V1: a node that does not know the cluster's level yet also lists the holders of other leases.
      for (const holder of holders) if (holder.leaseId === lease.id) comparison.grants.push({ lock: name, holder });
    }
    if (value.nextPageToken !== "") comparison.due.push(locksPage(lease, value.nextPageToken));
  } else if ($case === "cancelled" && payload.$case === "cancel") comparison.cancelled.add(payload.value.requestId);
  else if (payload.$case === "verify") {
    const lock = lease.locks.get(payload.value.token);
    if (lock?.name === payload.value.lock) onVerified(keeper, lock, response);
  } else if ($case === "error" && value.reason !== "forbidden") {
    // It is of no use to repeat a list that the client may not read.
    lease.nextComparison ??= "renewal";
  }
  proceed(keeper, lease, comparison);
}

/** Starts the calls that are due, and the next step when all have ended. */
function proceed(keeper: Keeper, lease: Lease, comparison: Comparison): void {
  const { due } = comparison;
  while (due.length === 0 && comparison.open === 0) {
    const { step, cancelled } = comparison;
    // V3: otherwise a lookalike of another program would cost these cancellations at each comparison.
    if (cancelled.size > 0) lease.ended = lease.ended.filter(({ requestId }) => !cancelled.has(requestId));
    if (step === "repair") {
      lease.comparison = null;
      if (lease.nextComparison === "now") beginComparison(keeper, lease);
      return;
    }
    if (step === "waiters") {
      comparison.step = "cancel";
      cancelReturned(lease, comparison);
    } else if (step === "locks") {
      comparison.step = "repair";
      repair(keeper, lease, comparison);
    } else if (step === "cancel" && lease !== sessionLease(keeper)) {
      // The former watch has had time to deliver what was missed, but may wait for a revision that the log has lost.
      comparison.step = "watch";
      return watchLease(keeper, lease);
    } else {
      comparison.step = "locks";
      due.push(locksPage(lease, ""));
    }
  }
  for (; due.length > 0 && comparison.open < openMax; comparison.open++) {
    startCall(keeper, { type: "compare", lease }, due.pop() as ClientPayload);
  }
}

const waitersPage = ({ id }: Lease, pageToken: string): ClientPayload => ({
  $case: "listLeaseWaiters",
  value: { leaseId: id, pageSize, pageToken },
});

const locksPage = ({ id }: Lease, pageToken: string): ClientPayload => ({
  $case: "listLocks",
  value: { leaseId: id, withoutOtherHolders: true, prefix: "", owner: "", minAgeMs: 0n, pageSize, pageToken },
});

const keyOf = (context: string, lock: string): string => JSON.stringify([context, lock]);

/** The client's requests with one context and one first lock. Lists say no more about a request. */
interface Lookalikes {
  readonly ended: EndedRequest[];
  open: number;
}

/** Has only the keys of ended requests. */
function lookalikesOf({ ended, calls }: Lease): Map<string, Lookalikes> {
  const groups = new Map<string, Lookalikes>();
  for (const request of ended) {
    const key = keyOf(request.context, request.lock);
    const group = groups.get(key) ?? { ended: [], open: 0 };
    group.ended.push(request);
    groups.set(key, group);
  }
  for (const { purpose } of calls.values()) {
    if (purpose.type !== "acquire") continue;
    const { context, demands } = purpose.request.spec;
    const group = groups.get(keyOf(context, demands[0]?.lock ?? ""));
    if (group !== undefined) group.open += 1;
  }
  return groups;
}

/** An own request id cannot end the request of another program. */
function cancelEnded(lease: Lease, { ended }: Lookalikes, due: ClientPayload[]): void {
  for (const { requestId } of ended.splice(0)) due.push(cancellation({ lease, requestId }));
}

function cancelReturned(lease: Lease, { waiters, due }: Comparison): void {
  const groups = lookalikesOf(lease);
  for (const { context, demands } of waiters) {
    for (const { lock } of demands) {
      const group = groups.get(keyOf(context, lock));
      if (group !== undefined && --group.open < 0) cancelEnded(lease, group, due);
    }
  }
}

function repair(keeper: Keeper, lease: Lease, { grants, due }: Comparison): void {
  const groups = lookalikesOf(lease);
  const unconfirmed = new Set(lease.locks.values());
  for (const { lock: name, holder } of grants) {
    const { token, context } = holder;
    const lock = lease.locks.get(token);
    if (lock !== undefined) {
      if (lock.name === name) unconfirmed.delete(lock);
      onConfirmed(keeper, lock, name, holder);
      continue;
    }
    const group = groups.get(keyOf(context, name));
    if (group === undefined) continue;
    // The response with this grant may be on its way.
    if (group.open > 0) lease.nextComparison ??= "renewal";
    else if (group.ended.some((request) => request.token === token)) {
      // A cancellation would end the minimum hold of a grant that the program has used.
      due.push({ $case: "release", value: { leaseId: lease.id, token, lock: "", requestId: newRequestId(keeper) } });
    } else cancelEnded(lease, group, due);
  }
  // The last calls are started first.
  for (const lock of unconfirmed) if (lock.stage.type === "held") due.push(verification(lock));
}
