// Determines what a release, revocation, cancel or take-over would free, without changing the lock table. The gateway
// asks before it proposes such a write for a principal that is over a limit.

import { type FencingToken, isGatewayRequestId, type RequestId } from "../../core/scalars.ts";
import { isReleaseOrRenewal, type Ticket, type Write } from "../../formats/operations.ts";
import { isWithin, type Principal } from "../../formats/principals.ts";
import { outcomeOf } from "../table/deduplication.ts";
import { grantOn, grantUnder, leaseOf, locksOfGrant, type Table } from "../table/table.ts";
import { asStored } from "./aliases.ts";
import { grantOf, isInUse, leaseRefusal } from "./commands.ts";
import { lastingHolds } from "./delays.ts";
import { grantOfTicket } from "./hand-over.ts";
import { mayUseLease } from "./tenancy.ts";

/** A name for what the write would free, which is the same for all writes that would free it. Null: nothing. */
export function freedBy(table: Table, given: Write, givenId: RequestId): string | null {
  const stored = asStored(table, { requestId: givenId, write: given, isPlain: given.by === undefined });
  if (stored === "ambiguous") return null;
  const { requestId, write } = stored;
  // A retry frees nothing. But a gateway that resends its own request must get the outcome.
  if (outcomeOf(table, requestId) !== undefined) return isGatewayRequestId(requestId) ? `retry ${requestId}` : null;
  if (write.type === "acquireAll" && write.ticket !== undefined) {
    // The client of a take-over must learn of its grant, or it could not release it.
    if (table.grantsBy.has(requestId)) return `retry ${requestId}`;
    return freedByTicket(table, write.ticket, write.by);
  }
  if (!isReleaseOrRenewal(write)) return null;
  switch (write.type) {
    case "endUnusedLease":
    case "endLease": {
      if (write.type === "endUnusedLease" && isInUse(table, write.lease)) return null;
      const lease = table.leases.get(write.lease);
      const mayEnd = lease !== undefined && (mayUseLease(table, write.by, lease) || isWithin("", write.by?.manages));
      return mayEnd ? `lease ${write.lease}` : null;
    }
    case "releaseAll": {
      const grant = locksOfGrant(table, write.token).find(({ lock }) => (write.lock ?? lock) === lock);
      return grant?.lease === write.lease && mayUseLease(table, write.by, leaseOf(table, grant))
        ? grantName(grant.token)
        : null;
    }
    case "releaseTicket":
      return freedByTicket(table, write.ticket, write.by);
    case "release":
      return released(table, write);
    case "cancel":
      return cancelled(table, write);
    case "forceRelease": {
      const { lock, token } = write;
      const grant = token === null ? table.locks.get(lock) : grantOn(table, lock, token);
      const [hold] = lastingHolds(table, lock, token);
      const ended = grant ?? hold;
      return ended === undefined ? null : grantName(ended.token);
    }
  }
}

const grantName = (token: FencingToken): string => `grant ${token}`;

const freedByTicket = (table: Table, ticket: Ticket, by: Principal | undefined): string | null =>
  "type" in grantOfTicket(table, ticket, by) ? null : grantName(ticket.token);

function released(table: Table, { lock, grant: named, by }: Extract<Write, { type: "release" }>): string | null {
  const { lease, token, owner } = named;
  const underLease = lease === undefined ? undefined : grantUnder(table, lock, lease);
  const grant = token === undefined ? underLease : grantOn(table, lock, token);
  if (grant === undefined || !mayUseLease(table, by, leaseOf(table, grant))) return null;
  return (lease ?? grant.lease) === grant.lease && (owner ?? grant.owner) === grant.owner
    ? grantName(grant.token)
    : null;
}

function cancelled(table: Table, { request, onlyWaiting, by }: Extract<Write, { type: "cancel" }>): string | null {
  const waiter = table.waiters.get(request);
  if (waiter !== undefined) {
    const isOwn = leaseRefusal(table, waiter.lease, by) === null;
    return isOwn || waiter.demands.every(({ lock }) => isWithin(lock, by?.manages)) ? `waiter ${request}` : null;
  }
  const grant = onlyWaiting ? null : grantOf(table, request);
  return grant === null ? null : grantName(grant.token);
}
