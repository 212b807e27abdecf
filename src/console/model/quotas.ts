// Which principals have reached a limit of the access file.

import { bytes, count } from "./format.ts";
import type { Cluster, PrincipalUsage, Usage } from "./responses.ts";

type Limit = keyof NonNullable<PrincipalUsage["limits"]>;
const limitNames: readonly Limit[] = ["bytes", "leases", "locks", "waiting", "watches", "per_second"];
/** The lock table admits a lock or a lease only if this much is left. */
const recordBytes = 2_000;

/** The lower of the principal's quota and its share of the lock table. */
export function bytesLimitOf({ limits, share_bytes: share }: PrincipalUsage): number | undefined {
  const quota = limits?.bytes;
  return quota === undefined || share === undefined ? (quota ?? share) : Math.min(quota, share);
}

function isUsedUp(usage: PrincipalUsage, name: Limit): boolean {
  const limit = usage.limits?.[name];
  if (limit === undefined || name === "watches" || name === "per_second") return false;
  return name === "bytes" ? usage.bytes + recordBytes > limit : usage[name] >= limit;
}

/** A limit is reached if it is used up, or if any member has lately rejected a call because of it. */
export const hasReached = (usage: PrincipalUsage, name: Limit, cluster: Cluster | null): boolean =>
  isUsedUp(usage, name) ||
  (cluster?.limit_hits ?? []).some(({ principal, limit }) => principal === usage.principal && limit === name);

export interface AtLimit {
  readonly principal: string;
  /** For instance "locks (100), per_second (50)". */
  readonly limits: string;
}

export function principalsAtLimit(cluster: Cluster, usage: Usage | null): AtLimit[] {
  return (usage?.principals ?? []).flatMap((each) => {
    const reached = limitNames.flatMap((name) => {
      const limit = each.limits?.[name];
      if (!hasReached(each, name, cluster)) return [];
      // While a new access file is distributed, another member may have a limit that this one lacks.
      return limit === undefined ? name : `${name} (${name === "bytes" ? bytes(limit) : count(limit)})`;
    });
    return reached.length === 0 ? [] : { principal: each.principal, limits: reached.join(", ") };
  });
}
