// Compares a lease with what the service has under it. A live lease proves no grant: a node may have returned from an
// old copy of its data, or events may have been missed. A list never costs a lock; only `verify` does. Nothing is
// cancelled or released that an open request may own, because its response may be on its way.

import type { Waiter } from "../../transport/generated/lockmgr/v1/types.ts";
import type { AcquireSpec, ClientPayload, ServerPayload } from "../threads/messages.ts";
import { startCall } from "./calls.ts";
import { status } from "./errors.ts";
import { sessionLease, watchLease } from "./leases.ts";
import { onConfirmed, onVerified, verification, verifyLock } from "./locks.ts";
import { onLeaseEvents, requestsOf } from "./losses.ts";
import { type Call, type Comparison, type Keeper, type Lease, newRequestId } from "./state.ts";

/** Leaves room for renewals and for the calls of the program. */
const openMax = 32;
const pageSize = 1_000;

export function compare(keeper: Keeper, lease: Lease): void {
  if (keeper.phase !== "running") return;
  lease.term = keeper.term;
  doubtRequests(keeper, lease);
  lease.nextComparison = lease.comparison === null ? null : "now";
  if (lease.comparison !== null) return;
  lease.comparison = { step: "waiters", due: [waitersPage(lease, "")], open: 0, waiters: [], grants: [] };
  proceed(keeper, lease, lease.comparison);
}

export function compareAfterRenewal(keeper: Keeper, lease: Lease, term: bigint | undefined): void {
  keeper.term = term;
  // A quota can refuse the watch for ever. If it begins later, each lock is verified then.
  if (lease.comparison?.step === "watch") proceed(keeper, lease, lease.comparison);
  if (term !== lease.term || (lease.nextComparison !== null && lease.comparison === null)) compare(keeper, lease);
}

function doubtRequests(keeper: Keeper, lease: Lease): void {
  for (const { stage } of requestsOf(keeper, lease)) if (stage.type === "sent") stage.mustVerify = true;
}

/** Handles a response to the watch of a further lease. */
export function onWatched(keeper: Keeper, lease: Lease, { $case, value }: ServerPayload): void {
  const hadBegun = lease.revision > 0n;
  if ($case === "events") {
    onLeaseEvents(keeper, lease, value);
    if (hadBegun || lease.revision === 0n || lease.phase !== "active") return;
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
      // Nodes before 0.2.0 also list the holders of other leases.
      for (const holder of holders) if (holder.leaseId === lease.id) comparison.grants.push({ lock: name, holder });
    }
    if (value.nextPageToken !== "") comparison.due.push(locksPage(lease, value.nextPageToken));
  } else if (payload.$case === "verify") {
    const lock = lease.locks.get(payload.value.token);
    if (lock?.name === payload.value.lock) onVerified(keeper, lock, response);
  } else if ($case === "error" && payload.$case === "cancel") {
    // Without the right to cancel it, the request is released after its grant.
    lease.nextComparison ??= "renewal";
  } else if ($case === "error" && value.code !== status.unimplemented && value.reason !== "forbidden") {
    // It is of no use to repeat what the service does not offer.
    lease.nextComparison ??= "renewal";
  }
  proceed(keeper, lease, comparison);
}

/** Starts the calls that are due, and the next step when all have ended. */
function proceed(keeper: Keeper, lease: Lease, comparison: Comparison): void {
  const { due } = comparison;
  while (due.length === 0 && comparison.open === 0) {
    const { step } = comparison;
    if (step === "repair") {
      lease.comparison = null;
      if (lease.nextComparison === "now") compare(keeper, lease);
      return;
    }
    if (step === "waiters") {
      comparison.step = "cancel";
      cancelUnknown(lease, comparison);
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

/** The requests of the lease that have no final response, or are being cancelled. */
const openRequests = ({ calls }: Lease): AcquireSpec[] =>
  [...calls.values()].flatMap(({ purpose }) => ("request" in purpose ? purpose.request.spec : []));

const keyOf = (context: string, locks: readonly string[]): string => JSON.stringify([context, ...locks.toSorted()]);
const keyOfRequest = ({ context, demands }: AcquireSpec | Waiter): string =>
  keyOf(
    context,
    demands.map(({ lock }) => lock),
  );

function cancelUnknown(lease: Lease, { waiters, due }: Comparison): void {
  const owners = new Map<string, number>();
  for (const key of openRequests(lease).map(keyOfRequest)) owners.set(key, (owners.get(key) ?? 0) + 1);
  for (const waiter of waiters) {
    const key = keyOfRequest(waiter);
    const count = owners.get(key);
    if (count === undefined) {
      const under = { $case: "listed", value: true } as const;
      due.push({ $case: "cancel", value: { requestId: waiter.request, under, lock: "", leaseOwner: "" } });
    } else if (count > 0) owners.set(key, count - 1);
    // One of several equal requests is unknown, but the list does not say which.
    else lease.nextComparison ??= "renewal";
  }
}

function repair(keeper: Keeper, lease: Lease, { grants, due }: Comparison): void {
  const requested = new Set(
    openRequests(lease).flatMap(({ context, demands }) => demands.map(({ lock }) => keyOf(context, [lock]))),
  );
  const unconfirmed = new Set(lease.locks.values());
  const unknown = new Set<bigint>();
  const undecided = new Set<bigint>();
  for (const { lock: name, holder } of grants) {
    const lock = lease.locks.get(holder.token);
    if (lock === undefined) (requested.has(keyOf(holder.context, [name])) ? undecided : unknown).add(holder.token);
    else {
      if (lock.name === name) unconfirmed.delete(lock);
      onConfirmed(keeper, lock, name, holder);
    }
  }
  if (undecided.size > 0) lease.nextComparison ??= "renewal";
  for (const token of unknown) {
    if (undecided.has(token)) continue;
    due.push({ $case: "release", value: { leaseId: lease.id, token, lock: "", requestId: newRequestId(keeper) } });
  }
  // The last calls are started first.
  for (const lock of unconfirmed) if (lock.stage.type === "held") due.push(verification(lock));
}
