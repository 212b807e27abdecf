// The messages between the program's thread and the keeper of a client.

import type {
  AcquireResponse,
  ClientMessage,
  RunResult,
  ServerMessage,
} from "../../transport/generated/lockmgr/v1/lock.ts";
import type { Ended } from "../api/interface.ts";
import type { Queued, TaskId } from "../api/options.ts";
import type { Demand, YieldAsked } from "../api/views.ts";
import type { LockErrorCode, LockErrorDetails, LossReason } from "../errors.cts";

export type ClientPayload = NonNullable<ClientMessage["message"]>;
export type ServerPayload = NonNullable<ServerMessage["message"]>;
export type Refusal = Exclude<NonNullable<AcquireResponse["result"]>, { $case: "granted" }>;

/** The settings of a client, with defaults filled in. */
export interface Setting {
  readonly endpoints: readonly string[];
  readonly owner: string;
  readonly ttlMs: number;
  readonly renewMs: number;
  readonly reserveMs: number;
  readonly atRiskMs: number;
  readonly metadata: string;
  readonly requestTimeoutMs: number;
  /** The client holds no locks. */
  readonly withoutLease?: true;
  /** The session does not move to the leader. */
  readonly staysAtNode?: true;
  readonly security: Security;
}

/** What protects the connections of a client, and proves who it is. */
export interface Security {
  /** Whether endpoints without a scheme use TLS. */
  readonly isTlsDefault: boolean;
  /** Null: the certificate authorities of the system. */
  readonly ca: Source | null;
  readonly cert: Source | null;
  readonly key: Source | null;
  readonly token: Source | null;
}

/** The text of an option, or the path of the file that contains it. */
export type Source = { readonly option: string } & ({ readonly text: string } | { readonly path: string });

/** Identifies a call of the program, and the lock that it has acquired. */
export type CallNumber = number;

/** A validated request for locks, with defaults filled in. */
export interface AcquireSpec {
  readonly demands: readonly Demand[];
  /** Null: no limit. */
  readonly waitMs: number | null;
  readonly priority: number;
  readonly lockDelayMs: number;
  readonly holdAtLeastMs: number;
  readonly holdAtMostMs?: number;
  readonly metadata: string;
  readonly context: string;
  /** Null: the lease of the client. */
  readonly ttlMs: number | null;
  readonly election?: true;
  readonly ticket?: string;
  /** The grant is detached for this time. */
  readonly detachMs?: number;
  /** The program has no use for `queued`, which would wake its thread. */
  readonly ignoresQueue?: true;
  /** Identifies the `withLock` that will use the lock. */
  readonly block?: number;
  /** The release says how the block has ended (G7). */
  readonly recordResult?: true;
  /** Never empty. */
  readonly within?: readonly TaskId[];
}

/** A call of the program that may be a part of a trace. */
export interface Traced {
  /** The W3C `traceparent` of the span in which the program has made the call. */
  readonly traceparent?: string | undefined;
}

export interface ReleaseFields extends Traced {
  readonly result?: RunResult;
}

export type ToKeeper =
  | ({ readonly type: "acquire"; readonly call: CallNumber; readonly spec: AcquireSpec } & Traced)
  /** Aborts an acquire, which still gets its response. */
  | { readonly type: "abandon"; readonly call: CallNumber }
  /** The program has stopped using a lock, lost or not. */
  | ({ readonly type: "release"; readonly call: CallNumber; readonly isUnawaited?: boolean } & ReleaseFields)
  /** A further block uses a lock, or a block has left it to other entries. */
  | { readonly type: "entered" | "left"; readonly call: CallNumber; readonly block: number }
  /** The deadline of a lease has passed for the program, even if a later one was on its way. */
  | { readonly type: "expired"; readonly lease: number }
  | Query
  /** Drops a query, which gets no more responses. */
  | { readonly type: "forget"; readonly call: CallNumber }
  /** A watch has begun or ended. In between it has no query while its reader is behind. */
  | { readonly type: "watching"; readonly change: 1 | -1 }
  | Close;

/** The program has signalled the loss of all locks. Each call of `close` sends this. */
export interface Close {
  readonly type: "close";
  /** How long the locks of blocks are kept. Absent: they are released at once. */
  readonly timeoutMs?: number | undefined;
  /** The blocks around the caller. */
  readonly inside?: readonly number[];
}

/** A call that does not acquire a lock for this client. The keeper fills in an empty request id. */
export interface Query extends Traced {
  readonly type: "query";
  readonly call: CallNumber;
  readonly payload: ClientPayload;
  /** Null for a watch. */
  readonly timeoutMs: number | null;
  /** The cluster that the ids in the payload belong to. Absent or empty: the latest one. */
  readonly clusterUid?: string | undefined;
}

export type FromKeeper =
  /** After a move to the leader, no `disconnected` has come before it. */
  | { readonly type: "connected"; readonly endpoint: string; readonly leaseId: number; readonly clusterUid: string }
  /** A session or an attempt has ended, or is silent. `isRefused`: every endpoint refuses the connection. */
  | {
      readonly type: "disconnected";
      readonly error: ErrorData;
      readonly isRefused: boolean;
      readonly isRoutine: boolean;
    }
  /** The service will probably reject further attempts, too. */
  | { readonly type: "rejected"; readonly error: ErrorData }
  /** The client has reached a node by another way than its first proxy. */
  | { readonly type: "proxyFailed"; readonly message: string }
  | { readonly type: "queued"; readonly call: CallNumber; readonly queued: Queued }
  /** The request was queued, and starts again at the end of the queue. */
  | { readonly type: "positionLost"; readonly call: CallNumber }
  | Granted
  | { readonly type: "detached"; readonly call: CallNumber; readonly ticket: string }
  | { readonly type: "refused"; readonly call: CallNumber; readonly refusal: Refusal }
  | { readonly type: "failed"; readonly call: CallNumber; readonly error: ErrorData }
  | { readonly type: "responded"; readonly call: CallNumber; readonly response: ServerPayload }
  | { readonly type: "leaseChanged"; readonly lease: LeaseView }
  | { readonly type: "yieldAsked"; readonly call: CallNumber; readonly request: YieldAsked }
  /** The longest hold has passed. The grant lasts until `ended` or `lost`. */
  | { readonly type: "overdue"; readonly call: CallNumber }
  /** `why`: the reason given to a force-release. */
  | { readonly type: "lost"; readonly call: CallNumber; readonly reason: LossReason; readonly why: string }
  /** The response to `release`, unless the lock was reported as lost. */
  | { readonly type: "ended"; readonly call: CallNumber; readonly ending: Ended; readonly isResultRecorded?: true }
  /** A step of the worker thread has thrown, and the thread continues. */
  | { readonly type: "faulted"; readonly message: string }
  /** Closing only waits for blocks that are themselves inside `close`. */
  | { readonly type: "othersEnded" }
  | { readonly type: "closed"; readonly left: readonly LeftLock[] };

/** A lock whose release the service has not confirmed. */
export interface LeftLock {
  readonly lock: string;
  /** The time until its lease expires. */
  readonly heldMs: number;
  /** Whether it has a lock-delay or a minimum hold. */
  readonly hasDelay: boolean;
  /** Its block has outlasted the close timeout. */
  readonly isInUse?: boolean;
}

export interface Granted {
  readonly type: "granted";
  readonly call: CallNumber;
  readonly token: number;
  readonly lease: LeaseView;
  /** The end of the longest hold, on the clock of the lease's deadline. */
  readonly holdDeadline?: number;
}

/** What the program knows about a lease. */
export interface LeaseView {
  /** Identifies the lease within this client. */
  readonly key: number;
  readonly id: number;
  /** The program may rely on the locks until its monotonic clock shows this time. */
  readonly deadline: number;
  readonly atRiskMs: number;
  /** The reason of the loss if the deadline passes. */
  readonly expectedLoss: LossReason;
  /** A node rejects the credentials (L9). */
  readonly isRejected?: true;
}

/** A `LockError` as plain data. */
export interface ErrorData {
  readonly code: LockErrorCode;
  readonly message: string;
  readonly details?: LockErrorDetails;
}

export const grantGone = "the service no longer has the grant";
export const unverifiable = "it can no longer be verified, because the right to it was withdrawn";
export const otherCluster = "the service is another cluster now; its data were lost, replaced or restored";
