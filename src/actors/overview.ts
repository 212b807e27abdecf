// What a node tells operators by itself, without asking the leader: its status, and queries of its own lock table.

import type { FencingToken, LeaseId, Millis, NodeId, Term, WallTime } from "./scalars.ts";

/** How this node sees its group, for status calls and readiness. */
export interface ClusterStatus {
  readonly role: "leader" | "follower" | "candidate";
  readonly term: Term;
  /** The leader if one is known; this node itself included. */
  readonly leader: NodeId | null;
  /** The client address of the leader as "host:port", if known. */
  readonly leaderAddress: string | null;
  /** Whether requests can reach the leader: it is this node, or there is a connection to it. */
  readonly leaderReachable: boolean;
  /** This node knows a leader, but cannot vote. So the cluster could not rely on it if another node stopped. */
  readonly isLearner?: true;
}

/** The size of a node's lock table. */
export interface Counts {
  readonly leases: number;
  readonly locks: number;
  readonly fencingCounter: FencingToken;
}

/** Queries that a node executes on its own lock table. They and their outcomes are never sent to another node. */
export type LocalQuery =
  | QueuesQuery
  /** The requests that wait under a lease, oldest first. `principal`: none unless the lease belongs to this one. */
  | {
      readonly type: "leaseWaiters";
      readonly lease: LeaseId;
      readonly principal?: string;
      readonly after: number;
      readonly limit: number;
    }
  /** The last `deadlock` events. */
  | { readonly type: "deadlocks"; readonly visible?: Visible };

/** The longest queues, or those whose first request has waited longest. */
export interface QueuesQuery {
  readonly type: "queues";
  readonly prefix: string;
  readonly visible?: Visible;
  readonly order: "length" | "waitingTime";
  readonly limit: number;
}

/**
 * Prefixes of the locks that the client may see, in order. None begins with another one, and all begin with the prefix
 * of the query, if it has one. Absent: all locks.
 */
export type Visible = readonly string[];

export interface QueueView {
  readonly lock: string;
  readonly length: number;
  /** When the first request in the queue arrived. */
  readonly requestedAt: WallTime;
  /** The time since the last grant of the lock. Null if there was none while this queue has existed. */
  readonly sinceGrant: Millis | null;
  /** The number of grants of the lock, and the oldest one. */
  readonly holders: number;
  readonly oldest: {
    readonly owner: string;
    readonly lease: LeaseId;
    readonly token: FencingToken;
    readonly grantedAt: WallTime;
  } | null;
}
