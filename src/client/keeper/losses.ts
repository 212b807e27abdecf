// How a client learns that it has lost a lease or a lock: from its own clock, from an event, or by asking after it has
// missed events. Only the first of them comes before another client can have the lock.

import type { WatchResponse } from "../../transport/generated/lockmgr/v1/lock.ts";
import { eventKinds } from "../enums.ts";
import type { LossReason } from "../errors.cts";
import { stopLease } from "./leases.ts";
import { loseLock, onLockEvent, verifyLock } from "./locks.ts";
import { sendRequest, withdrawRequest } from "./requests.ts";
import { leaveNode } from "./session.ts";
import type { Keeper, Lease, Request } from "./state.ts";

/** Runs before every message, so that no response extends a deadline that has passed, or grants a lock after it. */
export function expireLeases(keeper: Keeper): void {
  for (const lease of keeper.leases.values()) {
    if (lease.deadline <= keeper.now) loseLease(keeper, lease, lease.expectedLoss, "lost");
  }
}

/** The locks of the lease are lost, and its requests continue under a new one. */
export function loseLease(keeper: Keeper, lease: Lease, reason: LossReason, phase: "lost" | "ended"): void {
  if (lease.phase !== "active") return;
  if (lease.ttlMs === keeper.config.ttlMs) leaveNode(keeper, "the lease of the session was lost", "unreachable");
  const requests = requestsOf(keeper, lease);
  for (const request of requests) withdrawRequest(keeper, request);
  stopLease(keeper, lease, phase);
  for (const lock of lease.locks.values()) loseLock(keeper, lock, reason);
  for (const request of requests) sendRequest(keeper, request);
}

const requestsOf = ({ requests }: Keeper, lease: Lease): Request[] =>
  [...requests.values()].filter(({ stage }) => stage.type === "sent" && stage.lease === lease);

export function onLeaseEvents(keeper: Keeper, lease: Lease, { events, revision }: WatchResponse): void {
  for (const event of events) {
    const kind = eventKinds[event.kind];
    // A lock only expires or is revoked together with its lease.
    if (kind === "expired" || kind === "revoked") return loseLease(keeper, lease, kind, "ended");
    if (kind === "forced" || kind === "released" || kind === "yield-asked") onLockEvent(keeper, lease, event);
  }
  if (revision <= lease.revision) return;
  if (lease.revision === 0n) verifyLocks(keeper, lease);
  lease.revision = revision;
}

/** Events begin only now. Each lock may have been taken away before, also one whose grant is still on its way. */
function verifyLocks(keeper: Keeper, lease: Lease): void {
  for (const lock of lease.locks.values()) verifyLock(keeper, lock);
  for (const { stage } of requestsOf(keeper, lease)) if (stage.type === "sent") stage.mustVerify = true;
}
