// Parses the settings from flags and environment. It reports all problems at once instead of guessing, and the result
// is frozen. Everything that depends on the process, such as its environment, is an argument.

import { accessSync, constants, existsSync, statSync } from "node:fs";
import { dirname, resolve, sep } from "node:path";
import { retention } from "../actors/core/config.ts";
import { memberId, millis, type NodeId, regionId, type WallTime } from "../actors/core/scalars.ts";
import { formatLevel } from "../actors/formats/members.ts";
import { counterAt } from "../actors/rules/counters.ts";
import { type ResolvedPath, resolvePath } from "../system/paths.ts";
import { type Addresses, isLoopback, ownAddress, readAddresses } from "./addresses.ts";
import { readFlags } from "./flags.ts";
import { addressIn, addressText, path, unquoted } from "./kinds.ts";
import { nearMisses } from "./near-misses.ts";
import { readTracing } from "./otlp.ts";
import { regionsOf, relations } from "./relations.ts";
import { type Settings, staysAlone, type TlsFiles } from "./settings.ts";
import { familyWarnings, identityWarnings, otherNodes, otherRegions, withoutSelf } from "./shared-lists.ts";
import {
  type Draft,
  type Environment,
  flagOf,
  helpText,
  memoryBytesMin,
  table,
  type Values,
  type Variable,
  variables,
} from "./table.ts";

/** What `--check` examines. */
export interface SettingsToCheck {
  readonly settings: Settings;
  /** The hosts at which other nodes reach this one, as far as the settings name them. */
  readonly ownHosts: readonly string[];
}

/** The settings, everything that is wrong with them, or the output of `--help` or `--version`. */
export type SettingsResult =
  | { readonly settings: Settings }
  | { readonly check: SettingsToCheck }
  | { readonly problems: readonly string[] }
  | { readonly help: string }
  | { readonly version: string };

/** Properties of the running process. */
export interface OwnProcess {
  readonly version: string;
  /** Unique for every start of a node. */
  readonly incarnation: string;
  /** The name of this machine. */
  readonly hostname: string;
  /** When it started. */
  readonly startedAt: WallTime;
  /** A random number of 32 bits. */
  readonly hashSeed: number;
  /** The heap limit of each thread. */
  readonly heapBytes: number;
  readonly machineBytes: number;
  /** The memory limit that Node.js has detected; Infinity if there is none. */
  readonly containerBytes: number;
  /** How many threads the machine can run at the same time. */
  readonly cores: number;
  /** Whether several threads can listen on one port. */
  readonly canSharePort: boolean;
  /** Whether `npm start` in this repository has started it. */
  readonly isNpmStart?: boolean;
  /** Finds `Settings.restoreId` in a data directory. */
  readonly restoreIdIn: (directory: string) => string | null;
}

/** Never throws. `exists` is replaced in tests. */
export function readSettings(
  argv: readonly string[],
  env: Environment,
  own: OwnProcess,
  exists: (path: string) => boolean = existsSync,
): SettingsResult {
  const { given, problems: flagProblems } = readFlags(argv);
  if (given.has("help")) return { help: helpText() };
  if (given.has("version")) return { version: own.version };

  const problems = [...flagProblems];
  const warnings = nearMisses(env);
  const draft = readValues(given, env, { heapBytes: own.heapBytes, exists, problems, warnings });
  if (given.has("bootstrap") && draft.set.has("JOIN"))
    problems.push(`--bootstrap: cannot be combined with ${draft.nameOf("JOIN")}`);
  const isTemporary = given.has("dev") && draft.nameOf("DATA_DIR") !== "--data-dir";
  if (isTemporary) problems.push(...needingOthers(draft).map((variable) => `${draft.nameOf(variable)}: ${staysAlone}`));
  const addresses = readAddresses(given, draft, problems);
  for (const { of, holds, description } of relations) {
    const [first] = of;
    if (first === undefined || of.some((variable) => draft.wrong.has(variable)) || holds(draft.values, draft.set))
      continue;
    problems.push(`${draft.nameOf(first)}: ${description(draft.values)}`);
  }
  if (draft.values.IO_THREADS > 1 && !own.canSharePort)
    problems.push(
      `${draft.nameOf("IO_THREADS")}: ${draft.values.IO_THREADS} is not supported on this system; more than one thread needs Linux`,
    );
  problems.push(...createdFileProblems(draft));
  const tracing = readTracing(env, warnings);
  // A misspelt name may be the cause of a problem.
  if (problems.length > 0) return { problems: [...problems, ...warnings] };
  warnings.push(...warningsOf(draft), ...identityWarnings(draft, addresses, own.hostname));
  warnings.push(...familyWarnings(draft.values, addresses));
  const values: Values = {
    ...withoutSelf(withCreatedFile(draft.values, exists), addresses, own.hostname),
    ...(own.isNpmStart && isQuickStart(given, draft, addresses) && { FIRST_TOKEN: "1" }),
  };
  const writesCreatedFile = values.CREATE_CLUSTER === "once" && canCreate(resolve(values.CREATED_FILE));
  if (values.CREATE_CLUSTER === "once" && !writesCreatedFile)
    warnings.push(
      `${draft.nameOf("CREATED_FILE")}: this node cannot write ${values.CREATED_FILE}; create that file yourself as soon as the cluster exists`,
    );
  // A check does not look into the data directory.
  const process = given.has("check") ? { ...own, restoreIdIn: () => null } : own;
  const base = settingsOf(values, addresses, process, given.has("dev"));
  const ownHosts = ownHostsOf(draft.values, base);
  const settings = freeze({
    ...base,
    ...(base.peerTls !== null && { ownHosts }),
    tracing,
    ...(writesCreatedFile && { writesCreatedFile, neverFounds: true }),
    ...(isTemporary && { isTemporary }),
    ...(warnings.length > 0 && { warnings }),
  });
  return given.has("check") ? { check: { settings, ownHosts } } : { settings };
}

/**
 * The quick starts type token 1 and lease 1. Such tokens repeat after a loss of data, so the node must serve only its
 * own machine. Only ACCESS_FILE or OPEN_ACCESS open a client port, and they also announce clients behind a local proxy.
 * `--bootstrap` announces other nodes, and `--dev` serves tests.
 */
function isQuickStart(given: ReadonlyMap<string, string>, draft: Draft, { regionAddress }: Addresses): boolean {
  const { ACCESS_FILE, OPEN_ACCESS } = draft.values;
  const isLocal = ACCESS_FILE === "" && OPEN_ACCESS !== "true" && isLoopback(regionAddress.host);
  const isAlone = !given.has("bootstrap") && needingOthers(draft).length === 0;
  return isLocal && isAlone && !given.has("dev") && !draft.set.has("FIRST_TOKEN");
}

/** A file that cannot be looked up must not count as missing, because the node might create a second cluster. */
function createdFileProblems({ values, wrong, nameOf }: Draft): string[] {
  if (wrong.has("CREATED_FILE") || wrong.has("DATA_DIR")) return [];
  const isKept = () =>
    values.CREATED_FILE !== "" && !resolve(values.CREATED_FILE).startsWith(resolve(values.DATA_DIR) + sep);
  if (values.CREATE_CLUSTER === "once" && !isKept())
    return [`${nameOf("CREATE_CLUSTER")}: once needs a CREATED_FILE outside of DATA_DIR`];
  if (values.CREATED_FILE === "") return [];
  try {
    statSync(values.CREATED_FILE, { throwIfNoEntry: false });
    return [];
  } catch (error) {
    return [
      `${nameOf("CREATED_FILE")}: cannot tell whether this file exists: ${(error as NodeJS.ErrnoException).code}`,
    ];
  }
}

function canCreate(file: string): boolean {
  const folder = dirname(file);
  try {
    accessSync(folder, constants.W_OK);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT" && folder !== file && canCreate(folder);
  }
}

const withCreatedFile = (values: Values, exists: (path: string) => boolean): Values =>
  values.CREATED_FILE !== "" && exists(values.CREATED_FILE) ? { ...values, CREATE_CLUSTER: "false" } : values;

/** The settings according to which there are other nodes. */
function needingOthers({ values, wrong }: Draft): readonly Variable[] {
  const needs: Partial<Record<Variable, () => boolean>> = {
    JOIN: () => values.JOIN.length > 0,
    RAFT_PEERS: () => otherNodes(values).length > 0,
    REGION_PEERS: () => otherRegions(values).length > 0,
    CREATE_CLUSTER: () => values.CREATE_CLUSTER === "false",
    CREATED_FILE: () => values.CREATED_FILE !== "",
  };
  return variables.filter((variable) => !wrong.has(variable) && needs[variable]?.());
}

function ownHostsOf(
  { RAFT_PEERS, NODE_ID }: Values,
  { config: { node } }: Pick<Settings, "config">,
): readonly string[] {
  const listed = RAFT_PEERS.filter(({ nodeName }) => nodeName === NODE_ID).map(({ host }) => host);
  return [...new Set([...listed, ...(node.address === null ? [] : [addressIn(node.address).host])])];
}

/** One connection may use half of the bytes for unfinished requests, and the largest request must fit in. */
const inflightBytesOf = (values: Values): number => Math.max(values.INFLIGHT_BYTES_MAX, 2 * values.REQUEST_BYTES_MAX);

function warningsOf({ values, nameOf }: Draft): readonly string[] {
  const inflightBytes = inflightBytesOf(values);
  if (inflightBytes <= values.INFLIGHT_BYTES_MAX) return [];
  return [
    `${nameOf("INFLIGHT_BYTES_MAX")}: ${values.INFLIGHT_BYTES_MAX} is raised to 2 × REQUEST_BYTES_MAX = ${inflightBytes}`,
  ];
}

interface ValueOptions {
  readonly heapBytes: number;
  readonly exists: (path: string) => boolean;
  readonly problems: string[];
  readonly warnings: string[];
}

/** A flag takes precedence over its variable. An empty text counts as not set. */
function readValues(
  given: ReadonlyMap<string, string>,
  env: Environment,
  { heapBytes, exists, problems, warnings }: ValueOptions,
): Draft {
  const values: Partial<Record<Variable, unknown>> = {};
  const wrong = new Set<Variable>();
  const set = new Set<Variable>();
  const byFlag = new Set<Variable>();
  const nameOf = (variable: Variable): string => (byFlag.has(variable) ? `--${flagOf(variable)}` : variable);
  for (const variable of variables) {
    const { kind, defaultValue } = table[variable];
    const flag = given.get(flagOf(variable))?.trim() ?? "";
    if (unquoted(flag)) byFlag.add(variable);
    const written = byFlag.has(variable) ? flag : (env[variable]?.trim() ?? "");
    if (unquoted(written)) set.add(variable);
    const meant: ResolvedPath = kind === path ? resolvePath(written, env, exists) : { text: unquoted(written) };
    if ("warning" in meant) warnings.push(`${nameOf(variable)}: ${meant.warning}`);
    const heap = heapWithin(heapBytes, Number(values.MEMORY_BYTES_MAX ?? 0));
    const read = "text" in meant ? kind.parse(meant.text || defaultValue, heap) : meant;
    if ("value" in read) {
      values[variable] = read.value;
      const warning = kind.warningFor?.(unquoted(written));
      if (warning) warnings.push(`${nameOf(variable)}: ${warning}`);
    } else {
      wrong.add(variable);
      problems.push(`${nameOf(variable)}: ${read.problem}`);
    }
  }
  return { values: values as Values, wrong, set, nameOf };
}

function settingsOf(values: Values, addresses: Addresses, own: OwnProcess, isDev: boolean): Omit<Settings, "tracing"> {
  const ownRegion = regionId(values.REGION_ID);
  const memberOf = (name: string): NodeId => memberId(ownRegion, name);
  const founders = [values.NODE_ID, ...values.RAFT_PEERS.map(({ nodeName }) => nodeName)];
  const isJoining = values.JOIN.length > 0;
  const restoreId = own.restoreIdIn(values.DATA_DIR);
  const peers = peersOf(values, memberOf);
  const needsAllFounders = values.CREATE_CLUSTER === "once" || (values.CREATE_CLUSTER === "all" && peers.length > 0);
  return {
    nodeName: values.NODE_ID,
    config: {
      cluster: {
        clusterId: values.CLUSTER_ID,
        regionId: ownRegion,
        regions: isJoining ? [ownRegion] : regionsOf(values),
        voters: isJoining ? [] : founders.map(memberOf).sort(),
        clockRateErrorMax: values.CLOCK_RATE_ERROR_MAX,
        clockAllowanceMs: millis(values.CLOCK_ALLOWANCE_MS),
        retention,
        digestEntries: 4096,
      },
      node: {
        nodeId: memberOf(values.NODE_ID),
        address: ownAddress(values, addresses, own.hostname),
        version: own.version,
        level: formatLevel,
        incarnation: own.incarnation,
        startedAt: own.startedAt,
        newClusterUid: restoreId ?? own.incarnation,
        ...(values.AUDIT === "writes" && { auditsGrants: true }),
        ...(restoreId !== null && { isRestored: true }),
        ...(isDev && { isDev }),
        // A restore asks for a new cluster.
        founding: isJoining
          ? "join"
          : values.CREATE_CLUSTER === "false" && restoreId === null
            ? "never"
            : isDev && peers.length === 0
              ? "atOnce"
              : "afterAsking",
        ...(needsAllFounders && restoreId === null && { needsAllFounders }),
        peerAddresses: peers.map(addressText),
        ...(peers.length > 0 && { peerNames: peerNamesOf(values) }),
        hashSeed: own.hashSeed,
        ...((restoreId !== null || values.FIRST_TOKEN === "clock") && { counter: counterAt(own.startedAt) }),
        electionMsMin: millis(values.RAFT_ELECTION_TIMEOUT_MS),
        electionMsMax: millis(2 * values.RAFT_ELECTION_TIMEOUT_MS),
        heartbeatMs: millis(values.RAFT_HEARTBEAT_INTERVAL_MS),
        idleHeartbeatMs: millis(Math.min(2 * values.RAFT_HEARTBEAT_INTERVAL_MS, values.RAFT_ELECTION_TIMEOUT_MS / 5)),
        confirmMs: millis(5),
        appendEntriesMax: 1024,
        appendsInflightMax: 1024,
        snapshotEntries: values.SNAPSHOT_ENTRIES,
        trailingEntries: values.TRAILING_ENTRIES,
        logBytesMax: values.LOG_BYTES_MAX,
        sliceRecords: 2_000,
        lockTableBytesMax: values.LOCK_TABLE_BYTES_MAX,
        inflightMax: values.INFLIGHT_MAX,
        inflightBytesMax: inflightBytesOf(values),
        waitingBytesMax: values.WAITING_BYTES_MAX,
        retryMs: millis(500),
        leaderWaitMs: millis(values.QUORUM_TIMEOUT_MS),
        ...(values.SLOW_REQUEST_MS > 0 && { slowRequestMs: millis(values.SLOW_REQUEST_MS) }),
        ...(values.HISTORY_AGE_MAX > 0 && {
          history: { ageMsMax: millis(values.HISTORY_AGE_MAX), bytesMax: values.HISTORY_BYTES_MAX },
        }),
        leaderRegions: values.LEADER_REGIONS,
      },
    },
    ...addresses,
    ...securityOf(values),
    peers,
    join: values.JOIN,
    neverFounds: isJoining || values.CREATE_CLUSTER === "false",
    ...(values.CREATED_FILE !== "" && { createdFile: values.CREATED_FILE }),
    dataDir: values.DATA_DIR,
    restoreId,
    logLevel: values.LOG_LEVEL,
    backupAgeMaxHours: values.BACKUP_AGE_MAX_HOURS,
    ...ttlLimitsOf(values),
    requestMsMax: millis(values.QUORUM_TIMEOUT_MS),
    mapBytes: values.STORAGE_MAP_BYTES,
    requestBytesMax: values.REQUEST_BYTES_MAX,
    responseBytesMax: values.RESPONSE_BYTES_MAX,
    connectionsMax: values.CONNECTIONS_MAX,
    streamsPerConnectionMax: values.STREAMS_PER_CONNECTION_MAX,
    isRequestIdHeaderUnique: values.X_REQUEST_ID_UNIQUE === "true",
    threads: values.THREADS,
    ioThreads: ioThreadsOf(values, own),
    memory: memoryOf(values, own),
    version: own.version,
  };
}

const ttlLimitsOf = (values: Values) => ({
  lockMsDefault: millis(values.LOCK_DEFAULT_TIMEOUT_MS),
  lockMsMin: millis(values.LOCK_MIN_TIMEOUT_MS),
  lockMsMax: millis(values.LOCK_MAX_TIMEOUT_MS),
  leaseMsMax: millis(values.LEASE_MAX_TTL_MS),
});

const securityOf = (values: Values) => ({
  httpOrigins: values.HTTP_ORIGINS,
  tls: tlsFiles(values.TLS_CERT, values.TLS_KEY, values.TLS_CA),
  peerTls: tlsFiles(
    values.PEER_TLS_CERT || values.TLS_CERT,
    values.PEER_TLS_KEY || values.TLS_KEY,
    values.PEER_TLS_CA || values.TLS_CA,
  ),
  ...(values.PEER_TLS_MODE === "optional" && { isPeerTlsOptional: true as const }),
  accessFile: values.ACCESS_FILE || null,
  audit: values.AUDIT,
  joinTokenFile: values.JOIN_TOKEN_FILE || null,
});

const tlsFiles = (cert: string, key: string, ca: string): TlsFiles | null =>
  cert === "" ? null : { cert, key, ca: ca || null };

const peersOf = ({ REGION_ID, RAFT_PEERS, REGION_PEERS }: Values, memberOf: (name: string) => NodeId) => [
  ...RAFT_PEERS.map(({ nodeName, host, port }) => ({
    regionId: regionId(REGION_ID),
    nodeId: memberOf(nodeName),
    host,
    port,
  })),
  ...REGION_PEERS.map((peer) => ({ ...peer, nodeId: null })),
];

const peerNamesOf = ({ RAFT_PEERS, REGION_PEERS }: Values): Record<string, string> =>
  Object.fromEntries([
    ...RAFT_PEERS.map((peer) => [addressText(peer), peer.nodeName]),
    ...REGION_PEERS.map((peer) => [addressText(peer), `region ${peer.regionId}`]),
  ]);

/** A heap gets half of a configured memory limit, as it does of a limit that Node.js detects. */
const heapWithin = (heapBytes: number, configuredBytes: number): number =>
  configuredBytes < memoryBytesMin ? heapBytes : Math.min(heapBytes, Math.floor(configuredBytes / 2));

function memoryOf({ MEMORY_BYTES_MAX }: Values, own: OwnProcess): Settings["memory"] {
  const heapBytes = heapWithin(own.heapBytes, MEMORY_BYTES_MAX);
  if (MEMORY_BYTES_MAX > 0) return { limitBytes: MEMORY_BYTES_MAX, source: "MEMORY_BYTES_MAX", heapBytes };
  if (own.containerBytes < own.machineBytes) return { limitBytes: own.containerBytes, source: "container", heapBytes };
  return { limitBytes: own.machineBytes, source: "machine", heapBytes };
}

/** Each further I/O thread takes 32 MiB when idle, and has its own garbage under load. */
const bytesPerIoThread = 512 * 2 ** 20;

/**
 * By default, half of the cores remain for consensus, the lock table and the other actors. All I/O threads need the
 * gateway, which has only one, so more than a few would wait for it.
 */
function ioThreadsOf(values: Values, own: OwnProcess): number {
  if (values.THREADS === "shared" || !own.canSharePort) return 1;
  const affordable = Math.min(4, own.cores / 2, memoryOf(values, own).limitBytes / bytesPerIoThread);
  return values.IO_THREADS || Math.max(1, Math.floor(affordable));
}

function freeze<Value>(value: Value): Value {
  if (typeof value === "object" && value !== null && !Object.isFrozen(value)) {
    Object.freeze(value);
    for (const inside of Object.values(value)) freeze(inside);
  }
  return value;
}
