// Whether this node can serve clients. One region: while it can reach a leader. Several regions: once it has reached a
// leader, or QUORUM_TIMEOUT_MS after it first campaigned, and from then on until it stops. Otherwise a load balancer
// would remove all nodes of a cluster without a quorum, and no client would receive QUORUM_FAILED. A node campaigns
// only after it has loaded its data, so a rolling restart waits for that. It also waits until a new node is a voter,
// and until the lock table has applied what was committed when the leader became known. A node with a hung thread
// is never ready.

import type { Millis } from "../../actors/core/scalars.ts";
import type { ClusterStatus } from "../../actors/formats/operations.ts";

export interface Readiness {
  /** Why the node is not ready; null if it is. */
  readonly problem: () => string | null;
  readonly update: (clusterStatus: ClusterStatus) => void;
  /** The response to `catchUp`. */
  readonly caughtUp: () => void;
  /** What a node without data waits for; null for other nodes. It is the problem while no leader is known. */
  readonly setWaitingReason: (reason: string | null) => void;
  readonly setHungThreads: (names: readonly string[]) => void;
  readonly stop: () => void;
}

interface ReadinessOptions {
  readonly leaderWaitMs: Millis;
  /** Whether there are several regions now. */
  readonly hasRegions: () => boolean;
  readonly onChange: (isReady: boolean) => void;
  /** Requests a call of `caughtUp` when the lock table has applied what is committed now. */
  readonly catchUp: () => void;
}

interface Following {
  status: ClusterStatus;
  isApplied: boolean;
}

export function newReadiness({ leaderWaitMs, hasRegions, onChange, catchUp }: ReadinessOptions): Readiness {
  let problem: string | null = "the node is starting";
  /** Whether later changes of the leader are ignored. */
  let isSettled = false;
  let isLeaderKnown = false;
  let waitingReason: string | null = null;
  let hang: string | null = null;

  function setProblem(next: string | null): void {
    problem = next;
    onChange(problem === null && hang === null);
  }

  function settle(result: string | null): void {
    clearTimeout(waiting);
    isSettled = true;
    setProblem(result);
  }

  let waiting: NodeJS.Timeout | undefined;
  /** Null without a leader. Otherwise the latest status, and whether the log is applied. */
  let following: Following | null = null;
  /** What `following` was at the last `catchUp`. Null once that has its response. */
  let asking: Following | null = null;

  function decide({ status, isApplied }: Following): void {
    const next = status.isLearner ? "this node is not a voter yet" : isApplied ? null : "this node is applying its log";
    if (hasRegions() && next === null) settle(null);
    else setProblem(next);
  }

  /** One request at a time, however often the leader changes. */
  function awaitLog(): void {
    if (asking !== null || following === null) return;
    asking = following;
    catchUp();
  }

  return {
    problem: () => hang ?? (isSettled || isLeaderKnown || problem === null ? problem : (waitingReason ?? problem)),
    update: (status) => {
      if (isSettled) return;
      isLeaderKnown = status.leader !== null;
      const noLeader = leaderProblem(status);
      if (noLeader !== null) {
        following = null;
        if (hasRegions() && status.role === "candidate") waiting ??= setTimeout(() => settle(null), leaderWaitMs);
        return setProblem(noLeader);
      }
      clearTimeout(waiting);
      waiting = undefined;
      if (following === null) {
        following = { status, isApplied: false };
        awaitLog();
      }
      following.status = status;
      decide(following);
    },
    caughtUp: () => {
      const asked = asking;
      asking = null;
      if (isSettled || following === null) return;
      // The leader was lost since the request, and more may have been committed.
      if (asked !== following) return awaitLog();
      following.isApplied = true;
      decide(following);
    },
    setWaitingReason: (reason) => {
      waitingReason = reason;
    },
    setHungThreads: ([name]) => {
      hang = name === undefined ? null : `the thread ${name} does not respond`;
      setProblem(problem);
    },
    stop: () => settle("the node is stopping"),
  };
}

/** The status text for each role while there is no leader. */
const leaderless = {
  follower: "no leader is known",
  candidate: "a leader is being elected",
  // It serves requests from when its first entry is committed until it begins to transfer its leadership.
  leader: "this node is taking over or transferring the leadership",
} as const satisfies Record<ClusterStatus["role"], string>;

/** Why a node with this status has no leader; null if it has one. */
export function leaderProblem({ leader, leaderReachable, role }: ClusterStatus): string | null {
  if (leaderReachable) return null;
  return leader === null ? leaderless[role] : `the leader ${leader} cannot be reached`;
}
