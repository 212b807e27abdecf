// The records of the lock table, both in memory and in snapshots. Records are plain data and immutable: they are
// replaced, never changed.

import type { Membership } from "./members.ts";
import type { Demand, Ending, Mode, Outcome, Yielding } from "./operations.ts";
import {
  type FencingToken,
  fencingToken,
  type LeaseId,
  type LogIndex,
  leaseId,
  logIndex,
  type Millis,
  type RequestId,
  type Term,
  term,
  type WallTime,
} from "./scalars.ts";

/** A live lease. */
export interface LeaseRecord {
  readonly id: LeaseId;
  readonly owner: string;
  readonly ttl: Millis;
  /** The number of renewals that went through the log. */
  readonly renewals: number;
  /** Free text from its client. Absent if empty. */
  readonly metadata?: string;
  /** The principal that opened it. Absent if the node that received the request had no access file. */
  readonly principal?: string;
}

/** A held lock. A shared lock or a semaphore has one record for each grant. */
export interface LockRecord {
  readonly lock: string;
  readonly owner: string;
  readonly lease: LeaseId;
  readonly token: FencingToken;
  readonly grantedAt: WallTime;
  /** The request that was granted. Locks that were granted together have the same request and the same token. */
  readonly requestId: RequestId;
  /** Absent for a plain exclusive grant: no context, no lock-delay, no metadata. */
  readonly terms?: GrantTerms;
}

/** How a lock is held. */
export interface GrantTerms {
  readonly mode: Mode;
  readonly permits: number;
  readonly limit: number;
  readonly context: string;
  /** The lock-delay: how long the lock stays unavailable if the grant ends without a release. */
  readonly delay: Millis;
  /** What is left of the minimum hold, as of the last `countdown`. */
  readonly hold?: Millis;
  readonly metadata: string;
  readonly yielding: Yielding | null;
}

/** A request that waits in the queues of its locks. */
export interface WaiterRecord {
  readonly requestId: RequestId;
  readonly owner: string;
  readonly lease: LeaseId;
  readonly context: string;
  readonly demands: readonly Demand[];
  /** The longest time to wait. */
  readonly wait: Millis;
  readonly priority: number;
  readonly delay: Millis;
  readonly metadata: string;
  readonly requestedAt: WallTime;
  /** The log entry that queued it. */
  readonly index: LogIndex;
}

/** A lock-delay in progress: the grant has ended, and its lock stays unavailable until `delay` and `hold` are 0. */
export interface DelayRecord {
  readonly lock: string;
  readonly token: FencingToken;
  readonly owner: string;
  readonly lease: LeaseId;
  readonly mode: Mode;
  readonly permits: number;
  readonly limit: number;
  readonly delay: Millis;
  /** As in `GrantTerms`. */
  readonly hold?: Millis;
  readonly how: Ending;
  /** The principal of the lease. */
  readonly principal?: string;
}

/** The outcome of a write. It is dropped when `index` is old enough. */
export interface RememberedOutcome {
  readonly requestId: RequestId;
  /** The log entry that executed the request, or that acknowledged its response. */
  readonly index: LogIndex;
  readonly outcome: Outcome;
  /**
   * Whether it is kept until its client acknowledges the response, and not only while a gateway may resend the request.
   */
  readonly isLasting: boolean;
}

/** An `elapsed` entry, and the log time after it. */
export interface TimeMark {
  readonly index: LogIndex;
  readonly time: Millis;
}

/** A grant that has ended. It is dropped when `index` is old enough. */
export interface EndedGrant {
  readonly lock: string;
  readonly owner: string;
  readonly lease: LeaseId;
  readonly token: FencingToken;
  readonly how: Ending;
  readonly index: LogIndex;
}

/** The counters of the lock table, which every slice repeats. */
export interface SnapshotCounters {
  readonly fencingToken: FencingToken;
  readonly leaseId: LeaseId;
  /** Outcomes of entries up to this one may have been dropped. */
  readonly forgottenThrough: LogIndex;
  readonly marks: readonly TimeMark[];
}

/** The leader time (see leader-time.ts), and some of the leases and alarms that it lists. */
export interface LeaderTimePart {
  readonly time: Millis;
  /** The number of the current cohort. */
  readonly current: number;
  readonly cohorts: readonly CohortRecord[];
}

export interface CohortRecord {
  readonly number: number;
  readonly silentSince: Millis;
  readonly leases: readonly LeaseId[];
  readonly alarms: readonly string[];
}

/** A part of the lock table. All slices together contain the complete table. */
export interface SnapshotSlice {
  readonly position: SnapshotPosition;
  readonly slice: number;
  /** In every slice from `leaderTimeLevel` on, but not in backups. */
  readonly leaderTime?: LeaderTimePart;
  readonly last: boolean;
  readonly counters: SnapshotCounters;
  readonly records: SliceRecords;
}

export interface SliceRecords {
  readonly leases: readonly LeaseRecord[];
  readonly locks: readonly LockRecord[];
  readonly outcomes: readonly RememberedOutcome[];
  readonly ended: readonly EndedGrant[];
  readonly waiters: readonly WaiterRecord[];
  readonly delays: readonly DelayRecord[];
}

/** The last entry that a snapshot contains. */
export interface SnapshotPosition {
  readonly index: LogIndex;
  readonly term: Term;
  /** The members at this entry. Absent if no entry up to it has defined them. */
  readonly membership?: Membership;
}

/** An empty lock table. The lock actor starts from it if there is no snapshot. */
export const emptySlice: SnapshotSlice = {
  position: { index: logIndex(0), term: term(0) },
  slice: 0,
  last: true,
  counters: {
    fencingToken: fencingToken(0),
    leaseId: leaseId(0),
    forgottenThrough: logIndex(0),
    marks: [],
  },
  records: { leases: [], locks: [], outcomes: [], ended: [], waiters: [], delays: [] },
};
