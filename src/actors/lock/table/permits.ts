// Adds up the permits of several grants or lock-delays of one lock, and finds the lowest of their limits.

import { type Compare, find, firstOf, put, remove, type Sorted, sortedOf } from "../../collections/sorted-list.ts";
import type { Demand } from "../../formats/operations.ts";

type Limit = Pick<Demand, "limit">;

export interface Permits {
  total: number;
  /** How many of them name each limit. */
  readonly limits: Sorted<Limit & { count: number }, Limit>;
}

const compareLimits: Compare<Limit> = (a, b) => a.limit - b.limit;

export const noPermits = (): Permits => ({ total: 0, limits: sortedOf(compareLimits) });

export function countPermits(sum: Permits, { permits, limit }: Pick<Demand, "permits" | "limit">, sign: 1 | -1): void {
  sum.total += sign * permits;
  const named = find(sum.limits, { limit }) ?? { limit, count: 0 };
  named.count += sign;
  if (named.count === 0) remove(sum.limits, named);
  else put(sum.limits, named);
}

/** Infinity if there are no permits. */
export const lowestLimit = (sum: Permits | undefined): number =>
  (sum === undefined ? undefined : firstOf(sum.limits))?.limit ?? Number.POSITIVE_INFINITY;
