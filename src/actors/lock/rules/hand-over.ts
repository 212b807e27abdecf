// Hands locks over between processes. Detaching and taking over both replace a grant by a new one in one step, before any
// waiter is looked at. So the locks are never free, and a ticket is spent because its token has ended.
//
// The context of a detached grant is its mark. A log that returns from an old copy can repeat a token, but not a mark.

import type { LeaseRecord, LockRecord } from "../../core/messages.ts";
import { implicitLease, isImplicit, millis, type RequestId } from "../../core/scalars.ts";
import type { Demand, Outcome, Ticket, Write } from "../../formats/operations.ts";
import type { Principal } from "../../formats/principals.ts";
import { quotaRefusal } from "../table/quotas.ts";
import { grantOn, holder, leaseOf, locksOfGrant, type Table } from "../table/table.ts";
import { type ApplyContext, addLease, endUnusedLease, finishGrant, termsOf } from "./apply-context.ts";
import { deadlock, leaseRefusal, notGrantedBy, type WriteOf, waiterFor } from "./commands.ts";
import { cycleOfTakeOver } from "./deadlock.ts";
import { type Grantee, grant, nextToken } from "./grant-rules.ts";
import { requestYield } from "./tasks.ts";
import { claimLease, mayUseLease } from "./tenancy.ts";

export function detach(context: ApplyContext, write: WriteOf<"detach">, requestId: RequestId): Outcome {
  const { table, index } = context;
  const { lock, lease, token, ttl, mark, by } = write;
  const unusable = leaseRefusal(table, lease, by);
  if (unusable !== null) return unusable;
  const record = grantOn(table, lock, token);
  if (record === undefined) return notGrantedBy(table, lock);
  if (record.lease !== lease) return { type: "heldByAnotherLease", holder: holder(table, record) };
  const overQuota = quotaRefusalFor(table, record, by);
  if (overQuota !== null) return overQuota;
  const { owner, grantedAt: requestedAt } = record;
  const { delay, metadata } = termsOf(record);
  const next = leaseAfter(context, record, { owner, ttl }, by);
  const demands = locksOfGrant(table, token).map(demandOf);
  const terms = { context: mark, demands, delay, metadata, wait: millis(0), priority: 0 };
  return replace(context, record, { ...terms, requestId, owner, lease: next.id, requestedAt, index }, next, "detached");
}

export function takeOver(
  context: ApplyContext,
  request: WriteOf<"acquireAll">,
  ticket: Ticket,
  requestId: RequestId,
): Outcome {
  const { table } = context;
  const { under, demands, by } = request;
  const unusable = "lease" in under ? leaseRefusal(table, under.lease, by) : null;
  if (unusable !== null) return unusable;
  const record = grantOfTicket(table, ticket, by);
  if ("type" in record) return record;
  if (!areSameLocks(demands, locksOfGrant(table, ticket.token).map(demandOf))) return { type: "ticketDiffers" };
  const overQuota = quotaRefusalFor(table, record, by);
  if (overQuota !== null) return overQuota;
  const lease =
    "lease" in under
      ? (table.leases.get(under.lease) as LeaseRecord)
      : leaseAfter(context, record, { owner: request.owner, ...under }, by);
  const { id, owner } = lease;
  if (request.owner !== "" && request.owner !== owner) return { type: "leaseOfAnother", owner };
  const grantee = waiterFor(context, request, { requestId, owner, lease: id });
  const cycle = cycleOfTakeOver(table, record, grantee);
  if (cycle !== null) return deadlock(context, grantee, cycle);
  claimLease(table, by, id);
  return replace(context, record, grantee, lease, "taken over");
}

export function releaseTicket(context: ApplyContext, { ticket, by }: WriteOf<"releaseTicket">): Outcome {
  const record = grantOfTicket(context.table, ticket, by);
  if ("type" in record) return record;
  finishGrant(context, record, "released", { mayRetry: false });
  endUnusedLease(context, record.lease);
  return { type: "released", token: record.token };
}

/** One of the locks of a ticket, or why this principal cannot use it. */
export function grantOfTicket(table: Table, { token, mark }: Ticket, by: Principal | undefined): LockRecord | Outcome {
  const [record] = locksOfGrant(table, token);
  if (record === undefined || !isImplicit(record.lease) || termsOf(record).context !== mark)
    return { type: "ticketSpent" };
  return mayUseLease(table, by, leaseOf(table, record)) ? record : { type: "ticketOfAnother" };
}

/** Whether a hand-over has the request id of a grant that it cannot have made. Its client must not take that for success. */
export function reusesRequestId(table: Table, write: Write, made: LockRecord): boolean {
  if (write.type === "detach") return termsOf(made).context !== write.mark;
  if (write.type !== "acquireAll" || write.ticket === undefined) return false;
  const { token } = write.ticket;
  const isSpent = token < made.token && !table.grants.has(token);
  return !isSpent || !areSameLocks(write.demands, locksOfGrant(table, made.token).map(demandOf));
}

/** The implicit lease of the next grant. The locks keep their principal, also through a node without an access file. */
function leaseAfter(
  context: ApplyContext,
  former: LockRecord,
  terms: Pick<LeaseRecord, "owner" | "ttl">,
  by: Principal | undefined,
): LeaseRecord {
  const { principal } = leaseOf(context.table, former);
  const lease = { id: implicitLease(nextToken(context.table)), ...terms, renewals: 0 };
  return addLease(context, principal === undefined ? lease : { ...lease, principal }, by);
}

/** The locks already count for their principal, unless they were granted before there was an access file. */
const quotaRefusalFor = (table: Table, record: LockRecord, by: Principal | undefined): Outcome | null =>
  leaseOf(table, record).principal === undefined
    ? quotaRefusal(table.usage, by, { locks: locksOfGrant(table, record.token).length })
    : null;

function demandOf(record: LockRecord): Demand {
  const { mode, permits, limit } = termsOf(record);
  return { lock: record.lock, mode, permits, limit };
}

const areSameLocks = (wanted: readonly Demand[], held: readonly Demand[]): boolean =>
  wanted.length === held.length &&
  wanted.every((a) =>
    held.some((b) => a.lock === b.lock && a.mode === b.mode && a.permits === b.permits && a.limit === b.limit),
  );

/** A hand-over escapes neither a minimum hold nor a request to yield. Their times begin again. */
function replace(
  context: ApplyContext,
  former: LockRecord,
  grantee: Grantee,
  lease: LeaseRecord,
  how: "detached" | "taken over",
): Outcome {
  const { table } = context;
  const token = nextToken(table);
  const terms = new Map(locksOfGrant(table, former.token).map((record) => [record.lock, termsOf(record)]));
  const [note, handOver] = [`${how} as token ${token}`, how === "detached" ? "detaching" : "queued"] as const;
  finishGrant(context, former, "released", { mayRetry: false, endsHold: true, note, handOver });
  endUnusedLease(context, former.lease);
  const demands = grantee.demands.map((demand) => {
    const hold = terms.get(demand.lock)?.hold ?? 0;
    return hold > (demand.hold ?? 0) ? { ...demand, hold: millis(hold) } : demand;
  });
  const outcome = grant(context, { ...grantee, demands }, lease);
  for (const record of locksOfGrant(table, token)) {
    const yielding = terms.get(record.lock)?.yielding;
    if (yielding) requestYield(context, record, { yielding, mayWithdraw: false });
  }
  return outcome;
}
