// The rules of the model for principals: whose leases a request may use, and how much a principal may have.

import { isImplicit, type LeaseId } from "../../../src/actors/core/scalars.ts";
import type { Outcome, Write } from "../../../src/actors/formats/operations.ts";
import type { Principal } from "../../../src/actors/formats/principals.ts";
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
    case "proclaim":
      return unknown(asked.lease);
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
