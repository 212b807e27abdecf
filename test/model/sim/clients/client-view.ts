// Checks the responses to clients. A client counts its lease from the moment before it sent the request, by its own
// clock, and stops early. The service must never grant to others, deny or expire anything that a client may still rely
// on. Only the responses and their times are used.

import type { RequestId } from "../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../src/actors/formats/operations.ts";
import { granted, released, releaseFailed, seenHeld } from "./client-view-grants.ts";
import { opened, renewed, seenEnded } from "./client-view-leases.ts";
import { type Beliefs, holdsLock, lockOf } from "./client-view-state.ts";
import type { Attempt, Request } from "./clients.ts";

export { noteEnded } from "./client-view-leases.ts";
export { type Belief, type Beliefs, createBeliefs, type Grant, type Known } from "./client-view-state.ts";

export function noteAsked(beliefs: Beliefs, request: Request): void {
  const { tokenSeen, tokenSeenOf, floors, timetable, goesBack } = beliefs;
  const { now } = timetable;
  const { operation, repeats } = request;
  const floor = { any: tokenSeen, lock: tokenSeenOf.get(lockOf(operation)) ?? 0 };
  // A cluster that was restored may have executed the former request again, without a response. This one then returns
  // that grant.
  const former = goesBack && repeats !== null ? floors.get(repeats) : undefined;
  floors.set(request.id, former ?? floor);
  switch (operation.type) {
    case "release": {
      const grant = operation.grant.token === undefined ? undefined : beliefs.grants.get(operation.grant.token);
      if (grant !== undefined && holdsLock(grant, operation.lock)) grant.releaseSentAt ??= now;
      return;
    }
    case "acquireAll":
    case "detach":
    case "releaseTicket":
    case "releaseAll": {
      const token = "token" in operation ? operation.token : operation.ticket?.token;
      const grant = token === undefined ? undefined : beliefs.grants.get(token);
      if (grant !== undefined) grant.releaseSentAt ??= now;
      return;
    }
    case "endLease": {
      if (!beliefs.revoked.has(operation.lease)) beliefs.revoked.set(operation.lease, now);
      for (const grant of beliefs.grants.values()) {
        if (grant.belief.lease === operation.lease) grant.releaseSentAt ??= now;
      }
      return;
    }
    case "cancel": {
      const { request: requestId } = operation;
      if (!beliefs.cancelled.has(requestId)) beliefs.cancelled.set(requestId, now);
      for (const grant of beliefs.grants.values()) if (grant.requestId === requestId) grant.releaseSentAt ??= now;
      return;
    }
    default:
      return;
  }
}

/** Checks a response, and adds it to the client's view. */
export function noteAnswer(beliefs: Beliefs, request: Request, result: Result, attempt: Attempt): void {
  switch (result.type) {
    case "leaseOpened":
      return opened(beliefs, request, { lease: result.lease, ttl: result.ttl, attempt });
    case "leaseRenewed":
      return renewed(beliefs, request, { lease: result.lease, ttl: result.ttl, attempt });
    case "granted":
      return granted(beliefs, request, { ...result, attempt });
    case "released":
      return released(beliefs, request, result.token);
    case "locked":
    case "held":
      return seenHeld(beliefs, request, result.holder.token);
    case "free":
      return seenHeld(beliefs, request, null);
    case "leaseUnknown":
    case "leaseEnded":
      return seenEnded(beliefs, result.lease, result.type);
    case "notHeld":
    case "grantExpired":
    case "staleToken":
      return releaseFailed(beliefs, request, result.type);
    default:
      return;
  }
}

export function noteCommitted(beliefs: Beliefs, request: RequestId, index: number): void {
  const former = beliefs.committed.get(request);
  // Every replica reports the same entries.
  if (former !== undefined && index <= former.index) return;
  beliefs.committed.set(request, { index, times: [...(former?.times ?? []).slice(-7), beliefs.timetable.now] });
}
