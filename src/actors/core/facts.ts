// The parts of an `Inspection` on which the health of a node is decided. An actor and its readers share these types, so
// a misspelt name does not compile. Without them it would read as "no problem".

import type { HistorySpan } from "../formats/history.ts";
import type { Limit } from "../formats/operations.ts";

export interface RaftFacts {
  readonly role: "leader" | "follower" | "candidate";
  /** Empty while the node has no cluster. */
  readonly clusterUid: string;
  readonly members: readonly string[];
  readonly membersThatMayFound: readonly string[];
  readonly membersThatNeverFound: readonly string[];
  readonly membersWithNewDirectory: readonly string[];
  /** The ids of the members' data directories. */
  readonly directories: readonly string[];
  /** Those at which the gateway rejects new locks while this node leads. */
  readonly limits: readonly Limit[];
}

/** Both are undefined without a quorum. */
export interface RegionFacts {
  readonly criticalVoters: readonly string[] | undefined;
  readonly toleratedFailures: number | undefined;
}

export interface LockFacts {
  /** Those that have used up their share of the lock table. A quota of the access file does not count. */
  readonly principalsWithoutRoom: readonly string[];
  /** The waits in the whole cluster that have timed out since this node started. */
  readonly timeouts: number;
}

export interface StorageFacts {
  readonly usedBytes: number;
  readonly usedShare: number;
  readonly spaceLow: 0 | 1;
}

export interface HistoryFacts {
  readonly spans: readonly HistorySpan[];
}
