// Checks and conversions of fields in the native interface that need more than a limit: demands, page tokens, and ids.

import { type LeaseId, type LogIndex, leaseId, logIndex, type Millis, millis } from "../../../actors/scalars.ts";
import { type Demand, Mode } from "../../generated/lockmgr/v1/types.ts";

const modes: ReadonlySet<number> = new Set([
  Mode.MODE_UNSPECIFIED,
  Mode.MODE_EXCLUSIVE,
  Mode.MODE_SHARED,
  Mode.MODE_SEMAPHORE,
]);

/** Why a demand is invalid, beginning with the name of its field; null if it is valid. */
export function demandError({ mode, permits, limit }: Demand): string | null {
  if (!modes.has(mode)) return `mode: ${mode} (use MODE_EXCLUSIVE, MODE_SHARED or MODE_SEMAPHORE)`;
  if (mode === Mode.MODE_SEMAPHORE) return limit === 0 ? "limit: missing, a semaphore needs it" : null;
  if (permits > 1) return `permits: ${permits} (maximum 1, except for a semaphore)`;
  return limit === 0 ? null : `limit: ${limit} (only a semaphore has a limit)`;
}

/** Why demands that are valid one by one can never be granted together; null if they can. */
export function conflictProblem(demands: readonly Demand[]): string | null {
  const names = demands.length > 1 ? new Set<string>() : null;
  for (let index = 0; index < demands.length; index += 1) {
    const { lock, permits, limit } = demands[index] as Demand;
    if (permits > Math.max(1, limit)) {
      return `invalid demands[${index}].permits: ${permits} (the limit of the semaphore is ${limit})`;
    }
    if (names?.has(lock)) return `invalid demands[${index}].lock: ${JSON.stringify(lock)} occurs twice`;
    names?.add(lock);
  }
  return null;
}

/** The page size if the client gives none. */
export const pageDefault = 100;
export const waitsDefault = 1_000;

/** The revision after which a watch continues; null for 0. */
export const revisionAfter = (value: bigint): LogIndex | null => (value === 0n ? null : logIndex(Number(value)));

export const spanOf = (value: bigint): Millis => millis(value === 0n ? 0 : Number(value));

/** The lease of a request, which may be the implicit lease of a grant. */
export const anyLeaseNamed = (value: bigint): LeaseId => leaseId(Number(value));

// Page tokens are opaque to clients. A made-up token only starts the page at another position.

/** The name after which a page begins. */
export const nameOfToken = (token: string): string => Buffer.from(token, "base64url").toString("utf8");
export const tokenOfName = (name: string): string => Buffer.from(name, "utf8").toString("base64url");

/** The number after which a page begins; 0 for the first page. */
export const numberOfToken = (token: string): number => Math.min(Number(token), Number.MAX_SAFE_INTEGER);
