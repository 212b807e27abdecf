// All settings of a node in one table: environment variable, type of value, default and description. The parser,
// `--help` and docs/operate/CONFIGURATION.md are derived from it. The flag of a variable is its name in kebab case.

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

/** With more threads, the part of each in the smallest RESPONSE_BYTES_MAX would be too small for a large response. */
const ioThreadsMax = 8;

// The timers of Node.js cannot be longer than 24 days.
const spanMax = 24 * 86_400_000;

export const table = {
  NODE_ID: row(id, "node-1", "the name of this node: unique in its region, and never changed"),
  REGION_ID: row(id, "default", "the region of this node"),
  CLUSTER_ID: row(id, "lockmgr", "the name of the cluster: nodes and data directories of another cluster are rejected"),
  GRPC_PORT: row(integer(0, 65_535), "9090", "port of the gRPC API"),
  HTTP_PORT: row(integer(0, 65_535), "8080", "port of the HTTP API, health checks and metrics"),
  HTTP_ORIGINS: row(origins, "", "origins of other web pages that may send requests to this node"),
  REGION_PORT: row(integer(0, 65_535), "9091", "port for traffic between nodes"),
  LISTEN_HOST: row(
    host,
    "",
    "the address that all three ports listen on; empty: all interfaces for ports with authentication or if OPEN_ACCESS=true, otherwise 127.0.0.1",
  ),
  OPEN_ACCESS: row(
    oneOf("false", "true"),
    "false",
    "true: ports without authentication (ACCESS_FILE for clients, TLS_CERT for nodes) may be open to other machines",
  ),
  ACCESS_FILE: row(
    path,
    "",
    "file that defines who may see, hold and manage which locks; empty: everyone may do everything",
  ),
  AUDIT: row(
    oneOf("off", "manage", "writes"),
    "manage",
    "what is logged for audits: nothing, refusals and management, or also all other changes",
  ),
  TLS_CERT: row(path, "", "file with the certificate chain of this node; empty: no TLS"),
  TLS_KEY: row(path, "", "file with the private key of TLS_CERT"),
  TLS_CA: row(
    path,
    "",
    "file with the CAs that sign the certificates of clients and nodes; empty: those that Node.js trusts",
  ),
  PEER_TLS_CERT: row(path, "", "certificate chain for traffic between nodes; empty: TLS_CERT"),
  PEER_TLS_KEY: row(path, "", "private key of PEER_TLS_CERT; empty: TLS_KEY"),
  PEER_TLS_CA: row(path, "", "CAs that sign the certificates of nodes; empty: TLS_CA"),
  PEER_TLS_MODE: row(
    oneOf("required", "optional"),
    "required",
    "optional: a node with a certificate also talks to nodes without TLS, while a cluster turns TLS on",
  ),
  RAFT_PEERS: row(
    peers,
    "",
    "the nodes of this region in a new cluster, with or without this one; empty: a cluster of one node",
  ),
  REGION_PEERS: row(
    regionPeers,
    "",
    "all nodes of all regions in a new cluster, with or without this region; empty: a single region",
  ),
  JOIN: row(addresses, "", "gRPC addresses of members of an existing cluster, which a new node joins"),
  CREATE_CLUSTER: row(
    oneOf("true", "false", "once"),
    "true",
    "false: without data, this node waits for an existing cluster; once: it creates one only with all its peers, and then writes CREATED_FILE",
  ),
  CREATED_FILE: row(
    path,
    "",
    "once this file exists, CREATE_CLUSTER is false; with CREATE_CLUSTER=true, it must be on another disk than DATA_DIR",
  ),
  FIRST_TOKEN: row(
    oneOf("1", "clock"),
    "1",
    "clock: a new cluster counts tokens and lease ids from the time, so it repeats none of a cluster whose data were lost",
  ),
  JOIN_TOKEN_FILE: row(path, "", "file with the token that this node sends to JOIN; empty: only its certificate"),
  REGION_ADDRESS: row(
    peerAddress,
    "",
    "address at which the other nodes reach this one; empty: its host name and REGION_PORT",
  ),
  LEADER_REGIONS: row(
    regionList,
    "",
    "the regions that the leader should be in while one of them is healthy; empty: any region",
  ),
  RAFT_ELECTION_TIMEOUT_MS: row(
    duration(50, 60_000),
    "500",
    "a follower starts an election after 1 to 2 times this long without a leader",
  ),
  RAFT_HEARTBEAT_INTERVAL_MS: row(duration(1, 10_000), "50", "interval between heartbeats of the leader"),
  QUORUM_TIMEOUT_MS: row(duration(100, 300_000), "5000", "how long a request may wait for a leader or a quorum"),
  DATA_DIR: row(path, "./data", "directory of the log, the vote and the snapshots"),
  LOCK_DEFAULT_TIMEOUT_MS: row(
    duration(1, spanMax),
    "30000",
    "time to live if a call of the stateless interface names none",
  ),
  LOCK_MIN_TIMEOUT_MS: row(
    duration(1, spanMax),
    "1000",
    "shortest time to live of a lock that is acquired without a lease",
  ),
  LOCK_MAX_TIMEOUT_MS: row(
    duration(1, spanMax),
    "300000",
    "longest time to live of a lock that is acquired without a lease",
  ),
  LEASE_MAX_TTL_MS: row(duration(1, spanMax), "86400000", "longest time to live of a lease"),
  LOG_LEVEL: row(oneOf(...logLevels), "info", "minimum level of log messages"),
  SLOW_REQUEST_MS: row(
    duration(0, 300_000),
    "1000",
    "requests that take this long, not counting the time in the queues of locks, are logged; 0: none",
  ),
  BACKUP_AGE_MAX_HOURS: row(
    integer(0, 8_760),
    "0",
    "lockmgr health and the alert LockmgrBackupOld warn if the newest backup is older; 0: no alert, and health warns after 7 days",
  ),
  HISTORY_AGE_MAX: row(
    retention(3_650 * 86_400_000),
    "7d",
    "how long this node keeps the history of locks; 0: it keeps none",
  ),
  HISTORY_BYTES_MAX: row(bytes(4 * mebi, 64 * gibi), "256Mi", "maximum size of the history of locks on the disk"),
  CLOCK_RATE_ERROR_MAX: row(
    fraction(0, 0.2),
    "0.01",
    "the largest tolerated rate error of a clock, as a fraction; equal on all nodes",
  ),
  CLOCK_ALLOWANCE_MS: row(duration(0, 10_000), "50", "time added to every lease in addition; equal on all nodes"),
  INFLIGHT_MAX: row(integer(1, 1_000_000), "10000", "maximum number of open requests"),
  INFLIGHT_BYTES_MAX: row(bytesOfHeap(kibi, 16 * gibi), "5%", "maximum memory for open requests"),
  WAITING_BYTES_MAX: row(
    bytesOfHeap(kibi, 64 * gibi),
    "10%",
    "maximum memory for requests that wait for locks at this node",
  ),
  LOCK_TABLE_BYTES_MAX: row(
    bytesOfHeap(kibi, 64 * gibi),
    "20%",
    "maximum memory for leases, locks, waiters and deduplication; the value of the leader applies",
  ),
  LOG_BYTES_MAX: row(
    bytesOfHeap(kibi, 64 * gibi),
    "12%",
    "maximum memory for log entries; a snapshot is taken after a quarter of it",
  ),
  REQUEST_BYTES_MAX: row(bytes(kibi, 16 * mebi), `${64 * kibi}`, "maximum size of a request"),
  RESPONSE_BYTES_MAX: row(
    bytesOfHeap(8 * mebi, 16 * gibi),
    "5%",
    "maximum memory for responses that clients have not read; a single connection cannot use most of it",
  ),
  CONNECTIONS_MAX: row(integer(1, 1_000_000), "20000", "maximum number of client connections"),
  STREAMS_PER_CONNECTION_MAX: row(
    integer(1, 1_000_000),
    "1024",
    "maximum number of waiting calls and streams on a connection",
  ),
  X_REQUEST_ID_UNIQUE: row(
    oneOf("false", "true"),
    "false",
    "true if every call has a unique x-request-id: the older interfaces then use it to deduplicate retries",
  ),
  SNAPSHOT_ENTRIES: row(
    integer(16, 100_000_000),
    "262144",
    "number of log entries between snapshots; a minute after the last one, 16384 are enough",
  ),
  TRAILING_ENTRIES: row(
    integer(0, 100_000_000),
    "8192",
    "number of log entries kept before a snapshot, for nodes that are slightly behind",
  ),
  STORAGE_MAP_BYTES: row(
    bytes(16 * mebi, 16_384 * gibi),
    `${16 * gibi}`,
    "maximum size of the snapshots in DATA_DIR; reserves address space, not disk space",
  ),
  THREADS: row(oneOf("separate", "shared"), "separate", "one thread per group of actors, or one for all actors"),
  IO_THREADS: row(
    integer(0, ioThreadsMax),
    "0",
    "number of threads that serve gRPC; 0: half of the cores, at most 4, or 1 if the system does not support several",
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

/** Settings of a release that have no effect any more, with the reason. A node accepts them, and logs a warning. */
export const retired = {
  REQUESTS_REMEMBERED: "a request can be retried for 10 minutes, whatever the load",
} as const;

export const retiredVariables = Object.keys(retired) as (keyof typeof retired)[];

export const flagOf = (variable: Variable | keyof typeof retired): string =>
  variable.toLowerCase().replaceAll("_", "-");

/** Flags of the earlier system. Each sets host and port, where a variable sets only the port. */
export const addressFlags = {
  "grpc-addr": {
    port: "GRPC_PORT",
    description: "address of the gRPC API as host:port; :9000 listens on all interfaces",
  },
  "http-addr": { port: "HTTP_PORT", description: "address of the HTTP API as host:port" },
  "raft-addr": { port: "REGION_PORT", description: "address for traffic between nodes as host:port" },
} as const satisfies Record<string, { port: Variable; description: string }>;

export type AddressFlag = keyof typeof addressFlags;

/** Flags without a variable. */
export const otherFlags = {
  bootstrap: {
    takes: null,
    description: "accepted for compatibility, and has no effect: see CREATE_CLUSTER. Cannot be combined with JOIN",
  },
  check: { takes: null, description: "check the settings, the certificates and the access file, and exit" },
  dev: {
    takes: null,
    description: "a node for tests: free ports, a temporary directory, no settings from the environment",
  },
  dir: { takes: "folder", description: "the folder of this node, with its settings in lockmgr.env and its data" },
  help: { takes: null, description: "print this and exit" },
  version: { takes: null, description: "print the version and exit" },
} as const;

/** The output of `--help`. */
export function helpText(): string {
  const lines = variables.map((variable) => {
    const { defaultValue, description } = table[variable];
    return `  ${`--${flagOf(variable)}`.padEnd(31)}${variable.padEnd(29)}${description}${defaultValue === "" ? "" : ` (${defaultValue})`}`;
  });
  const withoutEffect = retiredVariables.map(
    (variable) => `  ${`--${flagOf(variable)}`.padEnd(31)}${variable.padEnd(29)}has no effect: ${retired[variable]}`,
  );
  const others = [...Object.entries(addressFlags), ...Object.entries(otherFlags)].map(
    ([flag, { description }]) => `  ${`--${flag}`.padEnd(60)}${description}`,
  );
  return [
    "Runs a node of lockmgr until it receives SIGTERM or SIGINT.",
    "",
    "Usage: lockmgr serve [--flag value]…",
    "",
    "Every setting is a flag or an environment variable. Flags take precedence. Defaults are in parentheses.",
    "Durations and sizes may have units: 30s, 1m30s, 64MB, 1.5Gi.",
    "",
    ...lines,
    ...withoutEffect,
    "",
    ...others,
  ].join("\n");
}
