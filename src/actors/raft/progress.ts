// The leader's view of the progress of one follower. Probing: one request at a time, until the logs are known to agree.
// Replicating: up to a limit, requests are sent without waiting for responses. Snapshot: the follower needs entries
// that are compacted.

import type { SnapshotPosition } from "../core/messages.ts";
import { type Instant, type LogIndex, logIndex } from "../core/scalars.ts";

export interface Progress {
  mode: "probing" | "replicating" | "snapshot";
  /** The next entry to send. */
  nextIndex: LogIndex;
  /** The follower's log is durable and equal to the leader's up to here. */
  matchIndex: LogIndex;
  /** `matchIndex` when the follower last connected. */
  matchIndexAtConnection: LogIndex;
  /** The last index of each append request in flight, oldest first. */
  inflight: LogIndex[];
  /** Probing: a request is in flight. The next one waits for its response, or for the response to a heartbeat. */
  probed: boolean;
  /**
   * How many more requests may be sent before the next heartbeat. Limited only after a conflict: otherwise reordered
   * responses could restart the pipeline repeatedly, each time with more requests in flight.
   */
  quota: number;
  /** The last confirmation round that the follower has responded to. */
  round: number;
  /** Whether it could lead, according to its last response: see `offersToLead`. */
  canLead: boolean;
  lastContactAt: Instant;
  /** The snapshot transfer, in mode "snapshot". */
  snapshotTransfer: SnapshotTransfer | null;
}

/** The progress of a snapshot transfer. */
export interface SnapshotTransfer {
  /** The snapshot. Null until storage has read the first chunk. */
  snapshot: { readonly position: SnapshotPosition; readonly chunks: number } | null;
  /** The chunk that the follower needs next. It has stored all chunks before it. */
  next: number;
  /** The size of each chunk in flight, from `next` on. */
  sizes: number[];
  /** The number of chunks that were sent and have got no response yet. */
  unanswered: number;
  /** Whether storage is reading the chunk after those. */
  isReading: boolean;
  /** When `next` last changed, or when the chunks were last resent. */
  movedAt: Instant;
}

export const newProgress = (nextIndex: LogIndex, now: Instant): Progress => ({
  mode: "probing",
  nextIndex,
  matchIndex: logIndex(0),
  matchIndexAtConnection: logIndex(0),
  inflight: [],
  probed: false,
  quota: Number.POSITIVE_INFINITY,
  round: 0,
  canLead: false,
  lastContactAt: now,
  snapshotTransfer: null,
});

/** The follower's log agrees up to `matchIndex`. */
export function recordMatch(progress: Progress, matchIndex: LogIndex): void {
  if (matchIndex > progress.matchIndex) progress.matchIndex = matchIndex;
  if (progress.nextIndex <= progress.matchIndex) progress.nextIndex = logIndex(progress.matchIndex + 1);
  while ((progress.inflight[0] ?? Number.POSITIVE_INFINITY) <= progress.matchIndex) progress.inflight.shift();
  progress.mode = "replicating";
  progress.probed = false;
  progress.snapshotTransfer = null;
}

/** The maximum number of requests between a conflict and the next heartbeat. */
const quotaAfterConflict = 64;

/**
 * The follower's log does not agree. `nextIndex` is the next entry to try. Returns false if the response contains no
 * new information.
 */
export function probeAt(progress: Progress, nextIndex: LogIndex): boolean {
  // Requests that were already in flight get the same response.
  if (progress.mode === "probing" && progress.probed && nextIndex >= progress.nextIndex) return false;
  // Entries that the follower may lack do not count for a quorum, and are sent again. If the response was an outdated
  // one, the next response corrects this.
  if (progress.matchIndex >= nextIndex) progress.matchIndex = logIndex(nextIndex - 1);
  progress.quota = Math.min(progress.quota, quotaAfterConflict);
  progress.mode = "probing";
  progress.nextIndex = nextIndex;
  progress.inflight = [];
  progress.probed = false;
  return true;
}

export function awaitSnapshot(progress: Progress, now: Instant): SnapshotTransfer {
  progress.mode = "snapshot";
  progress.inflight = [];
  progress.probed = false;
  progress.snapshotTransfer = {
    snapshot: null,
    next: 0,
    sizes: [],
    unanswered: 0,
    isReading: false,
    movedAt: now,
  };
  return progress.snapshotTransfer;
}
