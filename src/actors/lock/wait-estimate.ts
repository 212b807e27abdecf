// Measures the time between two grants of a lock while requests wait for it. It is used only to estimate waiting times,
// and to show which queues and clients do not move. It is not replicated, and no decision depends on it.

import { between, type Instant, type Millis, millis } from "../core/scalars.ts";
import type { LockEvent, PartyId } from "../formats/operations.ts";
import type { Pace, SinceWait } from "./rules/views.ts";
import { type PartyKey, partyKey, type Table } from "./table/table.ts";

export interface Pacing {
  grantedAt: Instant;
  mean: Millis | null;
}

/** The weight of the last interval in the moving average. */
const weight = 0.2;

export function updatePaces(paces: Map<string, Pacing>, events: readonly LockEvent[], now: Instant): void {
  for (const { kind, lock, queue } of events) {
    if (kind !== "granted" && kind !== "unqueued") continue;
    if (queue === 0) paces.delete(lock);
    if (queue === 0 || kind === "unqueued") continue;
    const pacing = paces.get(lock);
    if (pacing === undefined) {
      paces.set(lock, { grantedAt: now, mean: null });
    } else {
      const span = between(pacing.grantedAt, now);
      pacing.mean = millis(pacing.mean === null ? span : pacing.mean + weight * (span - pacing.mean));
      pacing.grantedAt = now;
    }
  }
}

/** The average changes only with a grant, which a stuck lock never has. So the current interval is the minimum. */
export const paceOf =
  (paces: ReadonlyMap<string, Pacing>, now: Instant): Pace =>
  (lock): Millis | null => {
    const pacing = paces.get(lock);
    if (pacing === undefined || pacing.mean === null) return null;
    return millis(Math.max(pacing.mean, between(pacing.grantedAt, now)));
  };

/** The time since the last grant of a lock. Null if there was none while its queue has existed. */
export const sinceGrantOf =
  (paces: ReadonlyMap<string, Pacing>, now: Instant) =>
  (lock: string): Millis | null => {
    const pacing = paces.get(lock);
    return pacing === undefined ? null : between(pacing.grantedAt, now);
  };

/** When parties have last stopped waiting. When `recent` is full, it replaces `older`. */
export interface WaitEnds {
  recent: Map<PartyKey, Instant>;
  older: Map<PartyKey, Instant>;
}

const waitEndsMax = 8192;

export function noteWaitEnds(ends: WaitEnds, table: Table, parties: readonly PartyId[], now: Instant): void {
  for (const party of parties) {
    // Only a party that holds a lock can block others.
    if (!table.locksOf.has(party.lease)) continue;
    if (ends.recent.size === waitEndsMax) [ends.older, ends.recent] = [ends.recent, new Map()];
    ends.recent.set(partyKey(party), now);
  }
}

export const sinceWaitOf =
  ({ recent, older }: WaitEnds, now: Instant): SinceWait =>
  (party) => {
    const endedAt = recent.get(partyKey(party)) ?? older.get(partyKey(party));
    return endedAt === undefined ? null : millis(Math.floor(between(endedAt, now)));
  };
