// The rules of the model for principals: whose leases a request may use, and how much a principal may have.

import { isImplicit, type LeaseId } from "../../../../src/actors/core/scalars.ts";
import { addsState, type Outcome, type Write } from "../../../../src/actors/formats/operations.ts";
import type { Principal } from "../../../../src/actors/formats/principals.ts";
import { recordBytesMax } from "../../../../src/actors/lock/table/accounts.ts";
import type { Model } from "./model-state.ts";

/** The outcome of a request for something that belongs to another principal; null if it may be executed. */
export function refusalOfForeign(model: Model, asked: Write): Outcome | null {
  const { by } = asked;
  if (by === undefined) return null;
  const isForeign = (lease: LeaseId): boolean => belongsToAnother(model, lease, by);
  const unknown = (lease: LeaseId): Outcome | null => (isForeign(lease) ? { type: "leaseUnknown", lease } : null);
  switch (asked.type) {
    case "acquire":
    case "acquireAll":
      return "lease" in asked.under ? unknown(asked.under.lease) : null;
    case "setLeaseTtl":
    case "releaseAll":
    case "detach":
    case "proclaim":
      return unknown(asked.lease);
    case "endUnusedLease":
    case "endLease":
      return isForeign(asked.lease) && !by.manages.includes("") ? { type: "forbidden", lock: "" } : null;
    case "release":
      return asked.grant.lease === undefined ? null : unknown(asked.grant.lease);
    case "cancel": {
      const waiting = model.waiting.find(({ requestId }) => requestId === asked.request);
      const isAllowed = waiting === undefined || !isForeign(waiting.lease) || by.manages.includes("");
      return isAllowed ? null : { type: "forbidden", lock: waiting.demands[0]?.lock ?? "" };
    }
    default:
      return null;
  }
}

/** Whether a lease belongs to another principal than the one that has sent a request. */
export const belongsToAnother = (model: Model, lease: LeaseId, by: Principal | undefined): boolean =>
  by !== undefined && model.leases.some(({ id, principal = by.name }) => id === lease && principal !== by.name);

/** The outcome of a request that would add this much, if its principal may not have it. */
export function refusalOfQuota(
  { leases, holds, waiting, delays }: Model,
  by: Principal | undefined,
  added: { readonly leases?: number; readonly locks?: number; readonly waiting?: number },
): Outcome | null {
  if (by === undefined) return null;
  const own = leases.filter(({ principal }) => principal === by.name);
  const isOwn = ({ lease }: { readonly lease: LeaseId }): boolean => own.some(({ id }) => id === lease);
  const ownWaiting = waiting.filter(isOwn);
  const has = {
    leases: own.filter(({ id }) => !isImplicit(id)).length,
    locks: [
      ...holds.filter(isOwn),
      ...ownWaiting.flatMap(({ demands }) => demands),
      ...delays.filter(({ principal }) => principal === by.name),
    ].length,
    waiting: ownWaiting.length,
  };
  for (const quota of ["leases", "locks", "waiting"] as const) {
    const [limit = Number.POSITIVE_INFINITY, more = 0] = [by.quotas[quota], added[quota]];
    if (more > 0 && has[quota] + more > limit) return { type: "quota", quota, limit };
  }
  return null;
}

/** The model does not know the sizes of records. So it learns what the principal of a write has in the real table. */
export interface Room {
  readonly usedBytes: number;
  readonly isRefused: boolean;
}

/**
 * The outcome of a write for which its principal has too few bytes left. A write needs `recordBytesMax` for each lock.
 * How much its texts need in addition is left to the table, up to a bound.
 */
export function refusalOfBytes({ holds }: Model, asked: Write, { usedBytes, isRefused }: Room): Outcome | null {
  const limit = asked.by?.quotas.bytes;
  if (limit === undefined || !addsState(asked)) return null;
  const records = "demands" in asked ? asked.demands.length : 1;
  const holders = asked.type === "askYield" ? holds.filter(({ lock }) => lock === asked.lock).length : 0;
  const detached = asked.type === "detach" ? holds.filter(({ token }) => token === asked.token).length : 0;
  const least = records * recordBytesMax;
  const most = (records + holders + detached) * (recordBytesMax + 2 * JSON.stringify(asked).length);
  return usedBytes + (isRefused ? most : least) > limit ? { type: "quota", quota: "bytes", limit } : null;
}
