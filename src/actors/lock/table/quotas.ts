// Counts the leases, locks and waiting requests of each principal, and compares them with its quotas. The counts are
// derived from the records of the lock table, so every replica has the same.

import type { Outcome } from "../../formats/operations.ts";
import type { Principal, Quotas } from "../../formats/principals.ts";

/**
 * What a principal has. Its locks include those for which its requests wait, because they are granted later, and those
 * that are unavailable because of it.
 */
export type Usage = { -readonly [Name in Exclude<keyof Quotas, "bytes">]: number };

const names = ["leases", "locks", "waiting"] as const satisfies readonly (keyof Quotas)[];

/** Must be called whenever a record is added to the table or removed from it. */
export function countUsage(
  usage: Map<string, Usage>,
  principal: string | undefined,
  { leases = 0, locks = 0, waiting = 0 }: Partial<Usage>,
): void {
  if (principal === undefined) return;
  const total = usage.get(principal) ?? { leases: 0, locks: 0, waiting: 0 };
  total.leases += leases;
  total.locks += locks;
  total.waiting += waiting;
  if (names.some((name) => total[name] > 0)) usage.set(principal, total);
  else usage.delete(principal);
}

/** Why a request of `by` must not add this much; null if it may. */
export function quotaRefusal(
  usage: ReadonlyMap<string, Usage>,
  by: Principal | undefined,
  added: Partial<Usage>,
): Outcome | null {
  if (by === undefined) return null;
  const total = usage.get(by.name);
  for (const quota of names) {
    const [limit, more = 0] = [by.quotas[quota], added[quota]];
    if (limit !== undefined && more > 0 && (total?.[quota] ?? 0) + more > limit) return { type: "quota", quota, limit };
  }
  return null;
}
