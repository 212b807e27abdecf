// The configuration that actors receive. `ClusterConfig` describes the cluster, and nodes compare it when they connect.
// `NodeConfig` may differ from node to node.

import { type Millis, millis, type NodeId, type RegionId, type WallTime } from "./scalars.ts";

/** How long the lock table keeps the outcomes of requests, in log time. */
export interface Retention {
  /**
   * For outcomes of requests that would do harm if they were executed twice. They are dropped earlier if the client
   * acknowledges the response.
   */
  readonly lastingMs: Millis;
  /** For all other outcomes. Longer than a gateway resends a request. */
  readonly briefMs: Millis;
  /** The maximum size of these other outcomes. */
  readonly bytesMax: number;
}

/** Every node must apply the log with the same values, so they must not differ between versions. */
export const retention: Retention = {
  lastingMs: millis(600_000),
  briefMs: millis(60_000),
  bytesMax: 64 * 1024 * 1024,
};

/**
 * Equal on every node of a region. In other regions only `regionId` and `voters` differ. The result of applying the log
 * and the guarantees about time depend on it.
 */
export interface ClusterConfig {
  readonly clusterId: string;
  readonly regionId: RegionId;
  /** All regions, including this one, sorted. */
  readonly regions: readonly RegionId[];
  /** The members of this node's region, including itself, sorted. Members of other regions announce themselves. */
  readonly voters: readonly NodeId[];
  /** ρ: the largest error of a clock's rate, as a fraction. */
  readonly clockRateErrorMax: number;
  /** ε: a fixed allowance for everything that ρ does not cover. */
  readonly clockAllowanceMs: Millis;
  readonly retention: Retention;
  /** Replicas compare a digest of the lock table at every index that is a multiple of this. */
  readonly digestEntries: number;
}

/** May differ from node to node. */
export interface NodeConfig {
  readonly nodeId: NodeId;
  /** The address at which other nodes reach this one, as host:port. Null if it is not known. */
  readonly address: string | null;
  /** The version of lockmgr. */
  readonly version: string;
  /** The highest level of the formats that this version understands. See `Membership.level`. */
  readonly level: number;
  /** Different at every start of the process. Together with a counter it makes request ids unique. */
  readonly incarnation: string;
  /** The time of day when this process started. No decision depends on it. */
  readonly startedAt?: WallTime;
  /** The id of the cluster if this node creates it: random, or that of the backup with which all its nodes start. */
  readonly newClusterUid: string;
  /** Whether the audit log has the beginning and the end of each grant. */
  readonly auditsGrants?: true;
  /** Whether the node has started with a backup. */
  readonly isRestored?: true;
  /** Whether the node was started with `--dev`. */
  readonly isDev?: true;
  /**
   * What a node does whose log defines no members. `afterAsking`: it helps to create a cluster if it finds none. `atOnce`
   * is for hosts that know that none exists. `joinInAnyRegion`: its region counts only once the cluster confirms it.
   */
  readonly founding: "afterAsking" | "atOnce" | "never" | "join" | "joinInAnyRegion";
  /** Whether `afterAsking` needs an answer from every peer. Otherwise an unreachable one counts as new. */
  readonly needsAllFounders?: true;
  /** The addresses of other nodes in its settings, as host:port. */
  readonly peerAddresses?: readonly string[];
  /** What the settings call the node at each of these addresses. Only for messages. */
  readonly peerNames?: Readonly<Record<string, string>>;
  /** Different at every start, and unknown to clients. See `LargeMap`. */
  readonly hashSeed: number;
  /**
   * Tokens and lease ids continue above this when the node becomes the leader. Set if even the first leader of the
   * cluster begins with the time: after a restore, and with FIRST_TOKEN=clock. See `counterAt`.
   */
  readonly counter?: number;
  /** A follower starts an election when it has had no contact with a leader for a random span in this range. */
  readonly electionMsMin: Millis;
  readonly electionMsMax: Millis;
  readonly heartbeatMs: Millis;
  /** The longer interval of heartbeats while the log is committed and all followers have it. Absent: `heartbeatMs`. */
  readonly idleHeartbeatMs?: Millis;
  /** How long queries wait for the current confirmation round before the next one starts. */
  readonly confirmMs: Millis;
  /** The maximum number of entries in one append request. */
  readonly appendEntriesMax: number;
  /** The maximum number of append requests in flight to one follower. */
  readonly appendsInflightMax: number;
  /** A snapshot is taken when the log has grown by this many entries since the last one, or some time after fewer. */
  readonly snapshotEntries: number;
  /** The number of entries before a snapshot that are kept for slightly slower followers. */
  readonly trailingEntries: number;
  /**
   * The maximum size of the log in memory. At the limit the leader rejects new work. Snapshots are taken long before
   * that.
   */
  readonly logBytesMax: number;
  /** The maximum number of records in one slice of a snapshot. */
  readonly sliceRecords: number;
  /**
   * The maximum size of leases, locks, waiting requests and lasting outcomes. At the limit the leader rejects new work.
   */
  readonly lockTableBytesMax: number;
  /** The maximum number of requests in progress in the gateway. Further requests are rejected. */
  readonly inflightMax: number;
  /** The maximum size of the requests in progress in the gateway. */
  readonly inflightBytesMax: number;
  /** The maximum size of the requests that wait for locks through the gateway. */
  readonly waitingBytesMax: number;
  /** How long the gateway waits for a response before it resends a request. */
  readonly retryMs: Millis;
  /** How long the gateway holds a request while no leader can be reached. */
  readonly leaderWaitMs: Millis;
  /** The gateway reports the timing of requests that take at least this long. Absent: only that of traced ones. */
  readonly slowRequestMs?: Millis;
  /** The limits of this node's history of locks. Absent: it keeps none. */
  readonly history?: { readonly ageMsMax: Millis; readonly bytesMax: number };
  /** The regions where the leader should be. Empty: any region. */
  readonly leaderRegions: readonly RegionId[];
}

export interface Config {
  readonly cluster: ClusterConfig;
  readonly node: NodeConfig;
}

/** Whether a new cluster would take its first token from a clock that had not been set when this node started. */
export const startedWithoutTime = ({ node }: Config): boolean => node.counter === 0;
