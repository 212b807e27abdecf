// The types of replication: log entries, the persistent state of a node, and the messages between the members of a Raft
// group.

import type { Membership } from "./members.ts";
import type { Write } from "./operations.ts";
import type { SnapshotPosition } from "./records.ts";
import type { LeaseId, LogIndex, Millis, NodeId, RequestId, Term } from "./scalars.ts";

/** The content of a log entry. A node that does not know a type stops: it must not skip an entry. */
export type Command =
  /**
   * The first entry of every term (Raft §8 in the paper, §6.4 in the thesis). In a cluster that was restored from a
   * backup, tokens and lease ids continue above `counter`.
   */
  | { readonly type: "noop"; readonly counter?: number }
  /**
   * At least this much time has passed since the last entry of this type, or since the election of the leader. The sum
   * of these spans is the log time. It is equal on every replica, and never faster than a correct clock.
   */
  | { readonly type: "elapsed"; readonly span: Millis }
  | {
      readonly type: "write";
      readonly requestId: RequestId;
      /**
       * The highest index that the first gateway knew to be committed when the request arrived. If outcomes after this
       * index have been dropped, the request is rejected, because an earlier attempt may have been executed.
       */
      readonly committedAtArrival: LogIndex;
      /** Which attempt of the proposing gateway this is. The response repeats it. */
      readonly attempt: number;
      /** With several regions: the gateway that forwarded the request, and its own attempt number. */
      readonly forwarded?: { readonly gateway: string; readonly attempt: number };
      readonly write: Write;
    }
  /**
   * Ends a lease that was overdue on the leader of `term`. Valid only in that term, and only if the lease has not been
   * renewed through the log since then, so that `renewals` is still its count.
   */
  | { readonly type: "expire"; readonly lease: LeaseId; readonly renewals: number; readonly term: Term }
  /** The span of an alarm has passed. Valid only in this term, and only if the alarm is still set. */
  | { readonly type: "alarm"; readonly alarm: AlarmId; readonly term: Term }
  /** At most `left` remains of the minimum hold that this alarm measures. That stays true in every later term. */
  | { readonly type: "countdown"; readonly alarm: AlarmId; readonly left: Millis }
  /** The leader time has reached `time` (see leader-time.ts). Valid only in this term. */
  | { readonly type: "leaderTime"; readonly time: Millis; readonly term: Term }
  /** Renews those of these leases that are live. The first renewal of a lease in a term goes through the log. */
  | { readonly type: "renew"; readonly leases: readonly LeaseId[] };

/** Identifies a span that the lease actor measures for the lock table; see alarms.ts. */
export type AlarmId = string;

export interface Entry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly command: Command;
  /** The members from this entry on. Only in entries that change them. */
  readonly membership?: Membership;
}

/** What a node must persist to vote once per term (Raft §5.2, thesis §3.4). */
export interface HardState {
  readonly term: Term;
  readonly votedFor: NodeId | null;
}

/** A part of a snapshot as it is stored and sent. Only the snapshot codec interprets the bytes. */
export interface SnapshotChunk {
  readonly position: SnapshotPosition;
  /** The position among all `chunks`, from 0. */
  readonly chunk: number;
  readonly chunks: number;
  readonly bytes: Uint8Array;
  /** CRC-32 of `bytes`. */
  readonly checksum: number;
}

// Between members, through `peers`.

export type RaftMessage =
  | {
      readonly type: "preVoteRequest";
      /** The term that the candidate would campaign in; its own is one less. */
      readonly term: Term;
      readonly lastIndex: LogIndex;
      readonly lastTerm: Term;
    }
  | { readonly type: "preVoteResponse"; readonly term: Term; readonly granted: boolean }
  | {
      readonly type: "voteRequest";
      readonly term: Term;
      readonly lastIndex: LogIndex;
      readonly lastTerm: Term;
      /** Set during a leadership transfer. Voters then do not wait until they miss their leader (thesis §3.10). */
      readonly transfer: boolean;
    }
  | { readonly type: "voteResponse"; readonly term: Term; readonly granted: boolean }
  | {
      readonly type: "appendRequest";
      readonly term: Term;
      readonly previousIndex: LogIndex;
      readonly previousTerm: Term;
      readonly entries: readonly Entry[];
      readonly commitIndex: LogIndex;
      /** The leader's current confirmation round. The response repeats it. */
      readonly round: number;
      /** A digest of the leader's lock table, which the follower compares with its own. */
      readonly digest: StateDigest | null;
    }
  | {
      readonly type: "appendResponse";
      readonly term: Term;
      readonly round: number;
      /** Whether the follower could lead: its lock table is restored. */
      readonly canLead: boolean;
      /** Success: the log is durable and equal to the leader's up to here. */
      readonly matchIndex: LogIndex | null;
      /**
       * Failure: the conflicting term at `previousIndex` (0 if the log is too short), and the first index of that term,
       * or the end of the log (thesis §3.5).
       */
      readonly conflictTerm: Term;
      readonly conflictIndex: LogIndex;
    }
  /**
   * Lets followers in other regions than the leader's determine the commit index themselves. It reports up to where the
   * leader's log is durable: the leader sends this for a majority of its region to all other regions, and a follower
   * sends it for itself to its own region.
   */
  | { readonly type: "flushed"; readonly term: Term; readonly index: LogIndex }
  | { readonly type: "snapshotRequest"; readonly term: Term; readonly chunk: SnapshotChunk }
  | {
      readonly type: "snapshotResponse";
      readonly term: Term;
      readonly position: SnapshotPosition;
      /** The chunk that the leader should send next. Equal to the number of chunks once the snapshot is installed. */
      readonly next: number;
      readonly installed: boolean;
    }
  /** Start an election at once (thesis §3.10). Counts only in `term` and only if the log ends at `lastIndex`. */
  | { readonly type: "timeoutNow"; readonly term: Term; readonly lastIndex: LogIndex };

/** The digest of the lock table after applying `index`. It is equal on every correct replica. */
export interface StateDigest {
  readonly index: LogIndex;
  readonly digest: string;
}
