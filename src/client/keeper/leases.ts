// Renews and ends the leases of a client: one for its session, and one for each other ttl that requests ask for. A
// deadline counts from before the request was sent, so it passes before the service can end the lease.

import type { ListLeasesResponse, OpenLeaseResponse, Welcome } from "../../transport/generated/lockmgr/v1/lock.ts";
import { dropCall, removeCall, sendCall, setCallTimeout, startCall } from "./calls.ts";
import { unavailable } from "./errors.ts";
import { publish } from "./lease-views.ts";
import { closeAttempts } from "./search.ts";
import { beginProbe, onProbeConfirmed, onProbeOverdue, scheduleProbe } from "./session.ts";
import {
  cancelTimer,
  type Greeting,
  isRenewable,
  type Keeper,
  type Lease,
  newRequestId,
  type Opening,
  setTimer,
} from "./state.ts";
import { usedMs } from "./timing.ts";
import { TransientMap } from "./transient-map.ts";
import { noteResponseTime } from "./waits.ts";

export const sessionLease = ({ leases, config }: Keeper): Lease | undefined => leases.get(config.ttlMs);

/** Starts to renew a new or idle lease, unless the response has arrived after its deadline. */
export function startLease(keeper: Keeper, { ttlMs, startedAt, idle }: Opening, opened: OpenLeaseResponse): void {
  keeper.openings.delete(ttlMs);
  const deadline = startedAt + Number(opened.usableMs);
  if (deadline <= keeper.now) return;
  const lease: Lease = {
    key: ++keeper.lastId,
    id: opened.leaseId,
    ttlMs,
    phase: "active",
    deadline,
    renewedAt: startedAt,
    expectedLoss: "expired",
    isRejected: false,
    lateness: null,
    namedUntil: null,
    isNamedAgain: false,
    renewal: null,
    revision: 0n,
    repeatedUntil: 0n,
    term: (idle ?? keeper).term,
    comparison: null,
    nextComparison: idle?.comparison || idle?.nextComparison ? "renewal" : null,
    calls: new TransientMap(),
    locks: new TransientMap(),
    earlyEvents: new Map(),
    ended: idle?.ended ?? [],
  };
  keeper.idleLeases.delete(ttlMs);
  keeper.leases.set(ttlMs, lease);
  setTimers(keeper, lease);
  if (lease !== sessionLease(keeper)) watchLease(keeper, lease);
}

/** Subscribes to the events of a lease from now on. Those of the session's lease arrive without a watch. */
export function watchLease(keeper: Keeper, lease: Lease): void {
  for (const call of lease.calls.values()) if (call.purpose.type === "watch") dropCall(keeper, call);
  lease.revision = 0n;
  const what = { $case: "leaseId", value: lease.id } as const;
  startCall(keeper, { type: "watch", lease }, { $case: "watch", value: { what, afterRevision: 0n } });
}

function setTimers(keeper: Keeper, { ttlMs, renewal, renewedAt, deadline }: Lease): void {
  if (renewal === null) scheduleProbe(keeper, ttlMs, renewedAt, deadline - renewedAt);
  setTimer(keeper, "deadline", ttlMs, deadline - keeper.now);
}

/** A renewal is due, or the response to it is. */
export function onRenewalTimeout(keeper: Keeper, lease: Lease): void {
  if (lease.renewal === null) {
    if (lease !== sessionLease(keeper) && !isUsed(lease)) return retireLease(keeper, lease);
    lease.renewal = startCall(keeper, { type: "renew", lease }, { $case: "renew", value: { leaseId: lease.id } });
    return beginProbe(keeper, lease.ttlMs);
  }
  lease.expectedLoss = "unreachable";
  publish(keeper, lease);
  onProbeOverdue(keeper, lease.ttlMs, lease.renewal.lastError ?? unavailable("no response to a renewal"));
}

export function onRenewed(keeper: Keeper, lease: Lease, sentAt: number, usableMs: bigint): void {
  lease.renewal = null;
  extend(keeper, lease, sentAt, usableMs);
  onProbeConfirmed(keeper, lease.ttlMs);
}

/** L2: a hello that resumes the lease renews it. If its stream becomes the session, it replaces the open renewal. */
export function onWelcomed(keeper: Keeper, { sentAt }: Greeting, welcome: Welcome, isSession = false): void {
  const lease = sessionLease(keeper);
  if (lease === undefined || welcome.lease?.leaseId !== lease.id) return;
  if (isSession && lease.renewal !== null) {
    removeCall(keeper, lease.renewal);
    lease.renewal = null;
  }
  extend(keeper, lease, sentAt, welcome.lease.usableMs);
}

function extend(keeper: Keeper, lease: Lease, sentAt: number, usableMs: bigint): void {
  noteResponseTime(keeper, sentAt);
  if (sentAt >= lease.renewedAt) {
    lease.renewedAt = sentAt;
    keeper.responseMs = keeper.now - sentAt;
  }
  const isLapsed = lease.phase === "lapsed";
  // L10: a grant may follow at once, and its lock needs time for the next renewal.
  const isTimely = keeper.now - sentAt <= usedMs(keeper, Number(usableMs)) / 2;
  if (isLapsed && !isTimely) {
    const { lateness } = lease;
    lease.lateness = { since: lateness?.since ?? keeper.now, isLasting: lateness !== null && sentAt >= lateness.since };
    return setTimer(keeper, "renewal", lease.ttlMs, 0);
  }
  lease.lateness = null;
  lease.namedUntil = null;
  lease.isNamedAgain = false;
  lease.phase = "active";
  lease.deadline = Math.max(lease.deadline, sentAt + Number(usableMs));
  if (lease.renewal === null) lease.expectedLoss = "expired";
  lease.isRejected = false;
  publish(keeper, lease);
  setTimers(keeper, lease);
  if (isLapsed) for (const call of lease.calls.values()) sendCall(keeper, call);
}

/** Whether the lease holds a lock, or may get one. */
export function isUsed({ locks, calls }: Lease): boolean {
  if (locks.size > 0) return true;
  for (const { purpose } of calls.values()) if (purpose.type === "acquire" || purpose.type === "cancel") return true;
  return false;
}

/** Stops renewing a lease, and ends its calls. Only cancellations are of use while the service has it. */
export function stopLease(keeper: Keeper, lease: Lease, phase: "lost" | "ended"): void {
  lease.phase = phase;
  if (lease === sessionLease(keeper)) closeAttempts(keeper);
  keeper.leases.delete(lease.ttlMs);
  if (keeper.session.type === "up") keeper.session.probes.delete(lease.ttlMs);
  for (const timer of ["renewal", "deadline", "comparison"] as const) cancelTimer(keeper, timer, lease.ttlMs);
  for (const call of lease.calls.values()) {
    if (call.purpose.type === "cancel") setCallTimeout(keeper, call, 2 * lease.ttlMs);
    else dropCall(keeper, call);
  }
}

/** Ends the lease on the service, so that others need not wait until it expires. */
export function revokeLease(
  keeper: Keeper,
  lease: Lease,
  $case: "revokeLease" | "revokeUnusedLease" = "revokeLease",
): void {
  if (isRenewable(lease)) stopLease(keeper, lease, "ended");
  lease.phase = "ended";
  const value = { leaseId: lease.id, requestId: newRequestId(keeper) };
  setCallTimeout(keeper, startCall(keeper, { type: "revoke" }, { $case, value }), lease.ttlMs);
}

/**
 * L8: stops renewing an idle lease, and asks whether another program uses it. Unless the answer is no, the lease is
 * left to expire. A change of leader can delay that.
 */
function retireLease(keeper: Keeper, lease: Lease): void {
  stopLease(keeper, lease, "ended");
  keeper.idleLeases.set(lease.ttlMs, lease);
  setTimer(keeper, "idle", lease.ttlMs, 2 * lease.ttlMs);
  const value = { owner: "", pageSize: 1, pageToken: String(lease.id - 1n) };
  setCallTimeout(keeper, startCall(keeper, { type: "inspect", lease }, { $case: "listLeases", value }), lease.ttlMs);
}

export function onInspected(keeper: Keeper, lease: Lease, { leases: [listed] }: ListLeasesResponse): void {
  const isIdle = keeper.idleLeases.get(lease.ttlMs) === lease && !keeper.openings.has(lease.ttlMs);
  if (!isIdle || listed?.leaseId !== lease.id || listed.locks + listed.waiting > 0) return;
  keeper.idleLeases.delete(lease.ttlMs);
  cancelTimer(keeper, "idle", lease.ttlMs);
  // Another program may have acquired since the list.
  revokeLease(keeper, lease, "revokeUnusedLease");
}
