// All settings of a node in one table: environment variable, type of value, default and description. The parser,
// `--help` and docs/reference/SETTINGS.md are derived from it. The flag of a variable is its name in kebab case.

import {
  addresses,
  bytes,
  bytesOfHeap,
  duration,
  fraction,
  gibi,
  host,
  id,
  integer,
  type Kind,
  kibi,
  mebi,
  oneOf,
  origins,
  path,
  peerAddress,
  peers,
  regionList,
  regionPeers,
  retention,
} from "./kinds.ts";
import type { Settings } from "./settings.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface Row<Value> {
  readonly kind: Kind<Value>;
  /** The default as a user would write it; "" if there is none. */
  readonly defaultValue: string;
  /** One phrase for `--help`, which begins in lower case. */
  readonly description: string;
}

const row = <Value>(kind: Kind<Value>, defaultValue: string, description: string): Row<Value> => ({
  kind,
  defaultValue,
  description,
});

const logLevels = [
  "trace",
  "debug",
  "info",
  "warn",
  "error",
  "fatal",
  "silent",
] as const satisfies Settings["logLevel"][];

export const inflightMaxDefault = 10_000;
export const memoryBytesMin = 256 * 2 ** 20;
/** With more threads, the part of each in the smallest RESPONSE_BYTES_MAX would be too small for a large response. */
const ioThreadsMax = 8;

// The timers of Node.js cannot be longer than 24 days.
const spanMax = 24 * 86_400_000;

export const table = {
  NODE_ID: row(id, "node-1", "this node's name; must be unique in its region, and must never change"),
  REGION_ID: row(id, "default", "this node's region"),
  CLUSTER_ID: row(id, "lockmgr", "cluster name; nodes and data directories from other clusters are rejected"),
  GRPC_PORT: row(integer(0, 65_535), "9090", "port for the gRPC API"),
  HTTP_PORT: row(integer(0, 65_535), "8080", "port for the HTTP API, console, health checks and metrics"),
  HTTP_ORIGINS: row(origins, "", "additional web origins allowed to send requests to this node"),
  REGION_PORT: row(integer(0, 65_535), "9091", "port for traffic between nodes"),
  LISTEN_HOST: row(
    host,
    "",
    "listen address for all three ports; by default, all interfaces if the port has authentication or OPEN_ACCESS=true, otherwise 127.0.0.1",
  ),
  OPEN_ACCESS: row(
    oneOf("false", "true"),
    "false",
    "allow other machines to reach ports that have no authentication (ACCESS_FILE for clients, TLS_CERT for nodes)",
  ),
  LOOPBACK_FALLBACK: row(
    oneOf("true", "false"),
    "true",
    "whether a node whose client ports have no authentication starts on 127.0.0.1; with false, as in the container image, it exits instead",
  ),
  ACCESS_FILE: row(
    path,
    "",
    "access file that defines principals and their permissions; if unset, every client has full access",
  ),
  AUDIT: row(
    oneOf("off", "manage", "writes"),
    "manage",
    "audit log level: manage logs rejected requests and management operations; writes adds all other changes",
  ),
  TLS_CERT: row(path, "", "this node's certificate chain file; enables TLS"),
  TLS_KEY: row(path, "", "private key file for TLS_CERT"),
  TLS_CA: row(path, "", "CA file for verifying client and node certificates; defaults to the CAs that Node.js trusts"),
  PEER_TLS_CERT: row(path, "", "certificate chain file for traffic between nodes; defaults to TLS_CERT"),
  PEER_TLS_KEY: row(path, "", "private key file for PEER_TLS_CERT; defaults to TLS_KEY"),
  PEER_TLS_CA: row(path, "", "CA file for verifying node certificates; defaults to TLS_CA"),
  PEER_TLS_MODE: row(
    oneOf("required", "optional"),
    "required",
    "whether a node with a certificate requires TLS from its peers; use optional while enabling TLS in a running cluster",
  ),
  RAFT_PEERS: row(
    peers,
    "",
    "this region's initial members, optionally including this node; if unset, the region has one node",
  ),
  REGION_PEERS: row(
    regionPeers,
    "",
    "initial members of all other regions, and optionally of this one; if unset, the cluster has one region",
  ),
  JOIN: row(addresses, "", "gRPC addresses of existing members, through which a new node joins the cluster"),
  CREATE_CLUSTER: row(
    oneOf("all", "true", "false", "once"),
    "all",
    "when a node without data may create a cluster: all waits until all peers have answered; true needs only a quorum; false waits for an existing cluster; once is like all, then writes CREATED_FILE",
  ),
  CREATED_FILE: row(
    path,
    "",
    "marker file whose existence implies CREATE_CLUSTER=false; unless CREATE_CLUSTER=once, it must not be on the same disk as DATA_DIR; create it once the cluster serves, on a disk that is mounted at every start",
  ),
  FIRST_TOKEN: row(
    oneOf("1", "clock"),
    "clock",
    "where a new cluster's fencing tokens and lease ids start; clock uses the current time, so that none repeats after data loss; use 1 on a device that never gets the time; npm start defaults to 1 if it has no peers and serves only its own machine",
  ),
  JOIN_TOKEN_FILE: row(
    path,
    "",
    "file containing the access token for JOIN; if unset, the node authenticates only with its certificate",
  ),
  REGION_ADDRESS: row(
    peerAddress,
    "",
    "address that other nodes use to reach this one; defaults to its host name and REGION_PORT",
  ),
  LEADER_REGIONS: row(
    regionList,
    "",
    "preferred regions for the leader, while any of them is healthy; by default, any region; should match on all nodes",
  ),
  RAFT_ELECTION_TIMEOUT_MS: row(
    duration(50, 60_000),
    "500",
    "election timeout; a follower starts an election after 1 to 2 times this long without hearing from a leader; a higher value needs longer TTLs",
  ),
  RAFT_HEARTBEAT_INTERVAL_MS: row(duration(1, 10_000), "50", "interval between the leader's heartbeats"),
  QUORUM_TIMEOUT_MS: row(duration(100, 300_000), "5000", "how long a request may wait for a leader or a quorum"),
  DATA_DIR: row(path, "./data", "data directory for the Raft log, vote, snapshots and lock history"),
  LOCK_DEFAULT_TIMEOUT_MS: row(
    duration(1, spanMax),
    "30000",
    "default TTL for locks acquired through the older com.geastalt gRPC interface",
  ),
  LOCK_MIN_TIMEOUT_MS: row(duration(1, spanMax), "1000", "minimum TTL for a lock acquired without a lease"),
  LOCK_MAX_TIMEOUT_MS: row(duration(1, spanMax), "300000", "maximum TTL for a lock acquired without a lease"),
  LEASE_MAX_TTL_MS: row(duration(1, spanMax), "86400000", "maximum lease TTL"),
  LOG_LEVEL: row(oneOf(...logLevels), "info", "minimum log level"),
  SLOW_REQUEST_MS: row(
    duration(0, 300_000),
    "1000",
    "log requests that take at least this long, excluding time spent waiting for a lock; 0 disables this",
  ),
  BACKUP_AGE_MAX_HOURS: row(
    integer(0, 8_760),
    "0",
    "backup age at which lockmgr health warns and the LockmgrBackupOld alert fires; with 0, the alert is off and health warns after 7 days",
  ),
  HISTORY_AGE_MAX: row(
    retention(3_650 * 86_400_000),
    "7d",
    "how long this node retains the lock history; 0 disables the history, but keeps its file",
  ),
  HISTORY_BYTES_MAX: row(
    bytes(4 * mebi, 64 * gibi),
    "256Mi",
    "maximum disk space for the lock history; it uses at most half of the space that other files leave below the disk's 80% limit",
  ),
  CLOCK_RATE_ERROR_MAX: row(
    fraction(0, 0.2),
    "0.01",
    "maximum tolerated clock drift, as a fraction; must match on all nodes",
  ),
  CLOCK_ALLOWANCE_MS: row(
    duration(0, 10_000),
    "50",
    "fixed safety margin added to every lease's TTL; must match on all nodes",
  ),
  INFLIGHT_MAX: row(
    integer(1, 1_000_000),
    `${inflightMaxDefault}`,
    "maximum number of open requests; with a value below the default, the node rejects further calls instead of delaying them",
  ),
  // The percentages of the heap depend on it, so it comes first.
  MEMORY_BYTES_MAX: row(
    bytes(0, 1024 * gibi),
    "0",
    "the node's memory limit, at least 256Mi; 0 selects the limit of its container, or the machine's memory; set it if a parent cgroup has the limit, or with a soft limit under cgroup v1",
  ),
  INFLIGHT_BYTES_MAX: row(
    bytesOfHeap(kibi, 16 * gibi),
    "5%",
    "maximum memory for open requests, including those that wait for admission; raised to twice REQUEST_BYTES_MAX if it is lower",
  ),
  WAITING_BYTES_MAX: row(
    bytesOfHeap(kibi, 64 * gibi),
    "10%",
    "maximum memory for requests waiting for locks at this node",
  ),
  LOCK_TABLE_BYTES_MAX: row(
    bytesOfHeap(kibi, 64 * gibi),
    "20%",
    "maximum memory for the lock table: leases, locks, waiters and deduplication; the leader's value applies",
  ),
  LOG_BYTES_MAX: row(
    bytesOfHeap(kibi, 64 * gibi),
    "24%",
    "maximum memory for Raft log entries; the node takes a snapshot at half of this",
  ),
  REQUEST_BYTES_MAX: row(bytes(kibi, 16 * mebi), `${64 * kibi}`, "maximum request size"),
  RESPONSE_BYTES_MAX: row(
    bytesOfHeap(8 * mebi, 16 * gibi),
    "5%",
    "maximum memory for responses that clients have not read; a single connection cannot use most of it",
  ),
  CONNECTIONS_MAX: row(
    integer(1, 1_000_000),
    "20000",
    "maximum number of client connections, for gRPC and HTTP separately; each gRPC thread gets an equal share",
  ),
  STREAMS_PER_CONNECTION_MAX: row(
    integer(1, 1_000_000),
    "1024",
    "maximum number of waiting calls and streams per connection",
  ),
  X_REQUEST_ID_UNIQUE: row(
    oneOf("false", "true"),
    "false",
    "let the older interfaces deduplicate retries by x-request-id; enable only if it is unique per call",
  ),
  SNAPSHOT_ENTRIES: row(
    integer(16, 100_000_000),
    "262144",
    "number of log entries between snapshots; a snapshot is also taken a minute after the log has grown by 16384 entries",
  ),
  TRAILING_ENTRIES: row(
    integer(0, 100_000_000),
    "8192",
    "number of log entries retained after taking a snapshot, so that lagging followers can catch up",
  ),
  STORAGE_MAP_BYTES: row(
    bytes(16 * mebi, 16_384 * gibi),
    `${16 * gibi}`,
    "maximum size of the snapshots in DATA_DIR; reserves address space, not disk space",
  ),
  THREADS: row(
    oneOf("separate", "shared"),
    "separate",
    "whether each group of actors runs in its own thread, or all share one",
  ),
  IO_THREADS: row(
    integer(0, ioThreadsMax),
    "0",
    "number of gRPC threads; 0 selects half the cores, but at most 4 and one for each 512 MiB of memory, or 1 if the system does not support several; several require Linux and THREADS=separate",
  ),
} as const;

export type Variable = keyof typeof table;
export const variables = Object.keys(table) as Variable[];

/** The parsed value of each variable. */
export type Values = { readonly [Name in Variable]: (typeof table)[Name] extends Row<infer Value> ? Value : never };

/** The values as parsed, before the rules between them are checked. */
export interface Draft {
  readonly values: Values;
  /** Variables with invalid values. */
  readonly wrong: ReadonlySet<Variable>;
  /** Variables that the user has set. */
  readonly set: ReadonlySet<Variable>;
  /** The name for error messages: the flag if the user used it, otherwise the variable. */
  readonly nameOf: (variable: Variable) => string;
}

export const flagOf = (variable: Variable): string => variable.toLowerCase().replaceAll("_", "-");

/** Flags of the earlier system. Each sets host and port, where a variable sets only the port. */
export const addressFlags = {
  "grpc-addr": {
    port: "GRPC_PORT",
    description:
      "gRPC API address as host:port, instead of GRPC_PORT; :9000 listens on all interfaces, which requires ACCESS_FILE or OPEN_ACCESS=true",
  },
  "http-addr": { port: "HTTP_PORT", description: "HTTP API address as host:port, instead of HTTP_PORT" },
  "raft-addr": {
    port: "REGION_PORT",
    description: "address for traffic between nodes as host:port, instead of REGION_PORT",
  },
} as const satisfies Record<string, { port: Variable; description: string }>;

export type AddressFlag = keyof typeof addressFlags;

/** Flags without a variable. */
export const otherFlags = {
  bootstrap: {
    takes: null,
    description:
      "accepted for compatibility; creates no cluster by itself (see CREATE_CLUSTER), but makes npm start count from the clock. Cannot be combined with JOIN",
  },
  check: { takes: null, description: "validate the settings, certificates and access file, and exit" },
  dev: {
    takes: null,
    description: "run a test node: free ports, a temporary directory, no settings from the environment",
  },
  dir: { takes: "directory", description: "node directory, which contains the settings (lockmgr.env) and the data" },
  help: { takes: null, description: "print this help and exit" },
  version: { takes: null, description: "print the version and commit, and exit" },
} as const;

/** The output of `--help`. */
export function helpText(): string {
  const lines = variables.map((variable) => {
    const { defaultValue, description } = table[variable];
    return `  ${`--${flagOf(variable)}`.padEnd(31)}${variable.padEnd(29)}${description}${defaultValue === "" ? "" : ` (${defaultValue})`}`;
  });
  const others = [...Object.entries(addressFlags), ...Object.entries(otherFlags)].map(
    ([flag, { description }]) => `  ${`--${flag}`.padEnd(60)}${description}`,
  );
  return [
    "Runs a lockmgr node until it receives SIGTERM or SIGINT.",
    "",
    "Usage: lockmgr serve [--flag value]…",
    "",
    "Configure it with flags or environment variables. Flags take precedence. Defaults are in parentheses.",
    "Durations and sizes may have units: 30s, 1m30s, 64MB, 1.5Gi.",
    "",
    ...lines,
    "",
    ...others,
  ].join("\n");
}
