// Translates `acquire` and `release`, the writes of the older interfaces, to the native commands. It changes nothing
// itself. They are translated here and not before they are proposed, because the logs of releases contain them, and a
// node of a release must store the same outcome for them.

import { millis, type RequestId } from "../../core/scalars.ts";
import type { Outcome } from "../../formats/operations.ts";
import { endOf } from "../table/deduplication.ts";
import { grantOn, grantUnder, holder, leaseOf } from "../table/table.ts";
import { type ApplyContext, termsOf } from "./apply-context.ts";
import { acquireAll, leaseRefusal, releaseAll, type WriteOf } from "./commands.ts";
import { mayUseLease } from "./tenancy.ts";

const none = millis(0);
const plainRequest = { type: "acquireAll", context: "", wait: none, priority: 0, delay: none, metadata: "" } as const;

/** A request for one exclusive lock that does not wait. A lease that already holds it gets the same token again. */
export function acquire(context: ApplyContext, write: WriteOf<"acquire">, requestId: RequestId): Outcome {
  const { lock, owner, under, requestedAt, by } = write;
  const demands = [{ lock, mode: "exclusive", permits: 1, limit: 0 }] as const;
  const request = { ...plainRequest, demands, owner, under, requestedAt, ...(by && { by }) };
  const outcome = acquireAll(context, request, requestId);
  const record = outcome.type === "busy" ? context.table.locks.get(lock) : undefined;
  if (record === undefined) return outcome;
  const held = holder(context.table, record);
  const isOwn = "lease" in under && under.lease === record.lease && termsOf(record).mode === "exclusive";
  return isOwn
    ? { type: "granted", lease: held.lease, token: held.token, ttl: held.ttl }
    : { type: "held", holder: held };
}

/**
 * Finds the lease and the token, which a native release names. Every given field must match the grant. The lease is
 * checked first, then the token, then the owner: an outdated token says more than a different owner.
 */
export function release(context: ApplyContext, { lock: name, grant, by }: WriteOf<"release">): Outcome {
  const { table } = context;
  const { lease, token, owner } = grant;
  const refusal = lease === undefined ? null : leaseRefusal(table, lease, by);
  if (refusal !== null) return refusal;
  // A shared lock has several grants, so any of them can match.
  const lock =
    (token === undefined ? undefined : grantOn(table, name, token)) ??
    (lease === undefined ? undefined : grantUnder(table, name, lease)) ??
    table.locks.get(name);
  if (lock === undefined) {
    // The owner is not checked, because the lock is not held.
    const ended = token === undefined ? undefined : endOf(table, token);
    return { type: ended?.lock === name && ended.how === "expired" ? "grantExpired" : "notHeld" };
  }
  if (lease !== undefined && lease !== lock.lease) return { type: "heldByAnotherLease", holder: holder(table, lock) };
  // An owner alone does not identify a grant, so it counts as a wrong token.
  const isStale = token === undefined ? lease === undefined : token !== lock.token;
  if (isStale) return { type: "staleToken", holder: holder(table, lock) };
  const isOfAnother = (owner !== undefined && owner !== lock.owner) || !mayUseLease(table, by, leaseOf(table, lock));
  if (isOfAnother) return { type: "heldByAnotherOwner", holder: holder(table, lock) };
  const mayRetry = token === undefined;
  return releaseAll(context, { type: "releaseAll", lease: lock.lease, token: lock.token, lock: name }, mayRetry);
}
