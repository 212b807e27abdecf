// How long requests wait and locks are held, for the metrics. It is not replicated, and no decision depends on it.
// Only the leader counts, and only entries of its own term. So the sum over all nodes has every event at most once,
// also after a node has applied its log again.

import { emptyHistogram, type Histogram, record } from "../../collections/histogram.ts";
import type { Inspection } from "../../core/actor.ts";
import type { WaiterRecord } from "../../core/messages.ts";
import { type FencingToken, type Instant, instant, type LogIndex } from "../../core/scalars.ts";
import type { Ending, Outcome } from "../../formats/operations.ts";
import type { Table } from "./table.ts";
import { mark, momentOf, type Timeline, timelineFrom } from "./timeline.ts";

export interface Statistics {
  /** When this node has applied each log entry, and each grant. Every node keeps them, because it may lead later. */
  entries: Timeline;
  grants: Timeline;
  /** By the outcome that has ended the wait. */
  readonly waits: Partial<Record<Outcome["type"], Histogram>>;
  readonly holds: Record<Ending, Histogram>;
  leasesExpired: number;
  deadlocksRejected: number;
}

export const noStatistics = (): Statistics => ({
  entries: timelineFrom(instant(0)),
  grants: timelineFrom(instant(0)),
  waits: {
    granted: emptyHistogram(),
    waitTimedOut: emptyHistogram(),
    requestCancelled: emptyHistogram(),
    leaseEnded: emptyHistogram(),
  },
  holds: { released: emptyHistogram(), expired: emptyHistogram(), revoked: emptyHistogram(), forced: emptyHistogram() },
  leasesExpired: 0,
  deadlocksRejected: 0,
});

/** A snapshot contains no times, so its grants and waiting requests count from when it was restored. */
export function restartTimelines(statistics: Statistics, now: Instant): void {
  statistics.entries = timelineFrom(now);
  statistics.grants = timelineFrom(now);
}

/** Must be called before entries are applied. */
export function markTimelines({ entries, grants }: Statistics, { index, fencingToken }: Table, now: Instant): void {
  mark(entries, index + 1, now);
  mark(grants, fencingToken + 1, now);
}

/** `queuedBy` is the entry that has queued the request. */
export function countWait({ waits, entries }: Statistics, queuedBy: LogIndex, { type }: Outcome, now: Instant): void {
  const histogram = waits[type];
  if (histogram !== undefined) record(histogram, now - momentOf(entries, queuedBy));
}

export const countHold = ({ holds, grants }: Statistics, token: FencingToken, how: Ending, now: Instant): void =>
  record(holds[how], now - momentOf(grants, token));

/** A candidate waits for as long as the leader of its election lives, so it does not count. */
function oldestWaiter({ waiters }: Table): WaiterRecord | undefined {
  for (const waiter of waiters.values()) if (!waiter.isElection) return waiter;
  return undefined;
}

export function inspectStatistics(statistics: Statistics, table: Table): Inspection {
  const { waits, holds, entries, leasesExpired, deadlocksRejected } = statistics;
  const oldest = oldestWaiter(table);
  return {
    waitsGranted: waits.granted ?? [],
    waitsTimedOut: waits.waitTimedOut ?? [],
    waitsCancelled: waits.requestCancelled ?? [],
    waitsLeaseEnded: waits.leaseEnded ?? [],
    holdsReleased: holds.released,
    holdsExpired: holds.expired,
    holdsRevoked: holds.revoked,
    holdsForced: holds.forced,
    leasesExpired,
    deadlocksRejected,
    queues: table.queues.size,
    queueLengthMax: table.queuesLongerThan.length,
    waitingSince: oldest === undefined ? "never" : momentOf(entries, oldest.index),
  };
}
