// How a client learns that it has lost a lease or a lock: from its own clock, or from an event. Only the first comes
// before another client can have the lock. comparison.ts finds the losses that have no event.

import type { WatchResponse } from "../../transport/generated/lockmgr/v1/lock.ts";
import { eventKinds } from "../enums.ts";
import type { LossReason } from "../errors.cts";
import { isDetaching, lostBeforeDetach } from "./detaching.ts";
import { unavailable } from "./errors.ts";
import { sessionLease, stopLease } from "./leases.ts";
import { loseLock, onLockEvent } from "./locks.ts";
import { abortRequest, reportLostPosition, sendRequest, withdrawRequest } from "./requests.ts";
import { closeStream, dial } from "./search.ts";
import { endStream, leaveNodes } from "./session.ts";
import { type Greeting, isRenewable, type Keeper, type Lease, type Request } from "./state.ts";

/** Runs before every message, so that no response extends the deadline of a lock after it has passed (L4). */
export function expireLeases(keeper: Keeper): void {
  for (const lease of keeper.leases.values()) {
    if (lease.deadline > keeper.now) continue;
    if (
      keeper.phase === "closing" ||
      lease.lateness?.isLasting ||
      (lease.phase === "active" && hasGrant(keeper, lease))
    ) {
      loseLease(keeper, lease, lease.expectedLoss, "lost");
    } else if (lease.phase === "active") lapseLease(keeper, lease);
  }
}

const hasGrant = (keeper: Keeper, lease: Lease): boolean =>
  lease.locks.size > 0 || requestsOf(keeper, lease).some(isDetaching);

/** L10: the calls of the lease stay open, so its requests keep their queue positions if the service still has it. */
function lapseLease(keeper: Keeper, lease: Lease): void {
  lease.phase = "lapsed";
  const { session, config } = keeper;
  if (lease.ttlMs !== config.ttlMs || session.type !== "up") return;
  endStream(keeper, session.stream, unavailable("the lease of the session was not renewed in time", "unreachable"));
}

/** L11: the node of this hello has a leader, and its responses arrive. So it gets the next hello, with the lease. */
export function onWelcomeWithoutLease(keeper: Keeper, { stream, route, sentAt }: Greeting): void {
  const lease = sessionLease(keeper);
  if (lease === undefined || lease.namedUntil === null || sentAt < lease.namedUntil) return closeStream(keeper, stream);
  if (lease.isNamedAgain) return loseLease(keeper, lease, "unreachable", "lost");
  lease.namedUntil = null;
  lease.isNamedAgain = true;
  closeStream(keeper, stream);
  dial(keeper, route);
}

/** The locks of the lease are lost, and its requests continue under a new one. */
export function loseLease(keeper: Keeper, lease: Lease, reason: LossReason, phase: "lost" | "ended"): void {
  if (!isRenewable(lease)) return;
  if (lease.ttlMs === keeper.config.ttlMs) leaveNodes(keeper, "the lease of the session was lost");
  for (const request of requestsOf(keeper, lease).filter(isDetaching))
    abortRequest(keeper, request, lostBeforeDetach(request.spec, reason));
  const requests = requestsOf(keeper, lease);
  for (const request of requests) {
    reportLostPosition(keeper, request);
    withdrawRequest(keeper, request);
  }
  stopLease(keeper, lease, phase);
  for (const lock of lease.locks.values()) loseLock(keeper, lock, reason);
  for (const request of requests) sendRequest(keeper, request);
}

export const requestsOf = ({ requests }: Keeper, lease: Lease): Request[] =>
  [...requests.values()].filter(({ stage }) => stage.type === "sent" && stage.lease === lease);

export function onLeaseEvents(keeper: Keeper, lease: Lease, { events, revision }: WatchResponse): void {
  for (const event of events) {
    const kind = eventKinds[event.kind];
    // A lock only expires or is revoked together with its lease.
    if (kind === "expired" || kind === "revoked") return loseLease(keeper, lease, kind, "ended");
    const isNewRequest = kind === "yield-asked" && (lease.repeatedUntil === 0n || event.revision > lease.repeatedUntil);
    if (kind === "forced" || kind === "released" || isNewRequest) onLockEvent(keeper, lease, event);
  }
  // It goes back if the log has returned from an old copy.
  if (revision > 0n) lease.revision = revision;
}
