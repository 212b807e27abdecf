// How flags and environment variables become settings.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { wallTime } from "../../../src/actors/core/scalars.ts";
import { counterAt } from "../../../src/actors/rules/counters.ts";
import type { Settings } from "../../../src/config/settings.ts";
import { flagOf, type Variable, variables } from "../../../src/config/table.ts";
import { type Environment, problemsOf, readAs, settingsOf } from "./builders.ts";

const test = suite("config/settings");

const defaults = {
  nodeName: "node-1",
  config: {
    cluster: {
      clusterId: "lockmgr",
      regionId: "default",
      regions: ["default"],
      voters: ["node-1"],
      clockRateErrorMax: 0.01,
      clockAllowanceMs: 50,
      retention: { lastingMs: 600_000, briefMs: 60_000, bytesMax: 67_108_864 },
      digestEntries: 4096,
    },
    node: {
      nodeId: "node-1",
      address: null,
      version: "1.2.3",
      level: 7,
      newClusterUid: "i",
      founding: "afterAsking",
      peerAddresses: [],
      incarnation: "i",
      startedAt: 1_800_000_000_000,
      hashSeed: 1,
      counter: counterAt(wallTime(1_800_000_000_000)),
      electionMsMin: 500,
      electionMsMax: 1000,
      heartbeatMs: 50,
      idleHeartbeatMs: 100,
      confirmMs: 5,
      appendEntriesMax: 1024,
      appendsInflightMax: 1024,
      snapshotEntries: 262_144,
      trailingEntries: 8192,
      logBytesMax: 240_000_000,
      sliceRecords: 2_000,
      lockTableBytesMax: 200_000_000,
      inflightMax: 10000,
      inflightBytesMax: 50_000_000,
      waitingBytesMax: 100_000_000,
      retryMs: 500,
      leaderWaitMs: 5000,
      slowRequestMs: 1000,
      history: { ageMsMax: 604_800_000, bytesMax: 268_435_456 },
      leaderRegions: [],
    },
  },
  grpcAddress: { host: "127.0.0.1", port: 9090 },
  httpAddress: { host: "127.0.0.1", port: 8080 },
  regionAddress: { host: "127.0.0.1", port: 9091 },
  httpOrigins: [],
  tls: null,
  peerTls: null,
  backupAgeMaxHours: 0,
  accessFile: null,
  audit: "manage",
  peers: [],
  join: [],
  neverFounds: false,
  joinTokenFile: null,
  dataDir: "./data",
  restoreId: null,
  logLevel: "info",
  tracing: null,
  lockMsDefault: 30000,
  lockMsMin: 1000,
  lockMsMax: 300000,
  leaseMsMax: 86400000,
  requestMsMax: 5000,
  mapBytes: 17179869184,
  requestBytesMax: 65536,
  responseBytesMax: 50_000_000,
  connectionsMax: 20000,
  streamsPerConnectionMax: 1024,
  isRequestIdHeaderUnique: false,
  threads: "separate",
  ioThreads: 1,
  memory: { limitBytes: 16e9, source: "machine", heapBytes: 1e9 },
  version: "1.2.3",
};

test("without flags and variables every setting has its default", () => {
  assert.equal(settingsOf([]), defaults as unknown as Settings);
});

test("an empty variable or flag means the default", () => {
  const env = Object.fromEntries(variables.map((variable) => [variable, " "]));
  const argv = variables.map((variable) => `--${flagOf(variable)}=`);
  assert.equal(settingsOf([], env), defaults as unknown as Settings);
  assert.equal(settingsOf(argv), defaults as unknown as Settings);
});

test("the settings are deeply frozen", () => {
  const settings = settingsOf([], { RAFT_PEERS: "b:h:1", REGION_PEERS: "eu:h:2", OPEN_ACCESS: "true" });
  for (const part of [
    settings,
    settings.config,
    settings.config.node,
    settings.config.cluster.voters,
    settings.config.cluster.regions,
    settings.peers,
  ]) {
    assert.ok(Object.isFrozen(part));
  }
  assert.ok(Object.isFrozen(settings.peers[0]));
});

test("a flag is its variable in kebab case, accepts `--flag value` and `--flag=value`, and takes precedence", () => {
  const env = { GRPC_PORT: "1000", HTTP_PORT: "1001", NODE_ID: "env" };
  const settings = settingsOf(["--grpc-port", "2000", "--node-id=flag"], env);
  assert.is(settings.grpcAddress.port, 2000);
  assert.is(settings.httpAddress.port, 1001);
  assert.is(settings.config.node.nodeId, "flag");
  assert.is(settingsOf(["-node-id", "one-dash"]).config.node.nodeId, "one-dash");
});

test("a node creates no cluster if its CREATED_FILE exists, which must outlive DATA_DIR", () => {
  const founding = (CREATED_FILE: string) =>
    settingsOf([], { CREATED_FILE, CREATE_CLUSTER: "true", DATA_DIR: "/data" }).config.node.founding;
  assert.equal(["/existing", "/data-created"].map(founding), ["never", "afterAsking"]);
  assert.match(problemsOf([], { CREATED_FILE: "/data/a", DATA_DIR: "/data/" }).join(), "outside of DATA_DIR");
});

test("only npm start for its own machine counts from 1, and FIRST_TOKEN takes precedence", () => {
  const cases: readonly (readonly [argv: string[], env: Environment, isNpmStart: boolean, countsFromOne: boolean])[] = [
    [[], {}, false, false],
    [[], { FIRST_TOKEN: "1" }, false, true],
    [[], {}, true, true],
    [["--data-dir=/other"], {}, true, true],
    [[], { FIRST_TOKEN: "clock" }, true, false],
    [["--first-token=clock"], {}, true, false],
    [["--dev"], {}, true, false],
    [["--bootstrap"], {}, true, false],
    [[], { OPEN_ACCESS: "true" }, true, false],
    [[], { ACCESS_FILE: "access.json" }, true, false],
    [[], { ACCESS_FILE: "access.json", LISTEN_HOST: "127.0.0.1" }, true, false],
    [[], { TLS_CERT: "node.pem", TLS_KEY: "node.key", TLS_CA: "ca.pem" }, true, false],
    [[], { OPEN_ACCESS: "false", LISTEN_HOST: "::1", GRPC_PORT: "19090" }, true, true],
    [["--raft-peers=b:localhost:1"], {}, true, false],
    [[], { REGION_PEERS: "eu:localhost:1" }, true, false],
    [[], { JOIN: "localhost:1" }, true, false],
    [[], { RAFT_PEERS: "b:localhost:1", FIRST_TOKEN: "1" }, true, true],
  ];
  for (const [argv, env, isNpmStart, countsFromOne] of cases) {
    const { counter } = settingsOf(argv, env, { isNpmStart }).config.node;
    assert.is(counter === undefined, countsFromOne, JSON.stringify([argv, env, isNpmStart]));
  }
});

test("a founder with peers needs all of them, except with CREATE_CLUSTER=true or a backup", () => {
  const needsAll = (env: Environment, restoreId: string | null = null) =>
    settingsOf([], env, { restoreIdIn: () => restoreId }).config.node.needsAllFounders === true;
  for (const peers of [{ RAFT_PEERS: "b:localhost:1" }, { REGION_PEERS: "eu:localhost:1" }]) {
    const found = [needsAll(peers), needsAll({ ...peers, CREATE_CLUSTER: "true" }), needsAll(peers, "backup")];
    assert.equal(found, [true, false, false]);
  }
});

test("a CREATED_FILE that cannot be looked up does not count as missing", () => {
  assert.match(problemsOf([], { CREATED_FILE: `/${"x".repeat(300)}` }).join(), "cannot tell whether this file exists");
});

test("every variable has a flag for the same setting", () => {
  const written: Environment = {
    NODE_ID: "n",
    REGION_ID: "r",
    CLUSTER_ID: "c",
    GRPC_PORT: "1",
    HTTP_PORT: "2",
    REGION_PORT: "3",
    LISTEN_HOST: "127.0.0.1",
    OPEN_ACCESS: "true",
    LOOPBACK_FALLBACK: "false",
    ACCESS_FILE: "/access",
    AUDIT: "writes",
    TLS_CERT: "/cert",
    TLS_KEY: "/key",
    TLS_CA: "/ca",
    PEER_TLS_CERT: "/peer-cert",
    PEER_TLS_KEY: "/peer-key",
    PEER_TLS_CA: "/peer-ca",
    JOIN_TOKEN_FILE: "/token",
    CREATED_FILE: "/created",
    CREATE_CLUSTER: "false",
    FIRST_TOKEN: "clock",
    RAFT_PEERS: "b:host-b:4,c:[::1]:5",
    REGION_PEERS: "s:host-s:6,q:[::1]:7,s:host-t:6",
    JOIN: "host-j:9, [::1]:9",
    REGION_ADDRESS: "this.example:10",
    LEADER_REGIONS: "q, s",
    RAFT_ELECTION_TIMEOUT_MS: "600",
    RAFT_HEARTBEAT_INTERVAL_MS: "60",
    QUORUM_TIMEOUT_MS: "700",
    HTTP_ORIGINS: "https://a.example, http://b:8080",
    DATA_DIR: "/d",
    LOCK_DEFAULT_TIMEOUT_MS: "800",
    LOCK_MIN_TIMEOUT_MS: "400",
    LOCK_MAX_TIMEOUT_MS: "900",
    LEASE_MAX_TTL_MS: "1000",
    LOG_LEVEL: "warn",
    SLOW_REQUEST_MS: "250",
    HISTORY_AGE_MAX: "36h",
    HISTORY_BYTES_MAX: "8Mi",
    BACKUP_AGE_MAX_HOURS: "26",
    PEER_TLS_MODE: "optional",
    CLOCK_RATE_ERROR_MAX: "0.02",
    CLOCK_ALLOWANCE_MS: "7",
    INFLIGHT_MAX: "8",
    INFLIGHT_BYTES_MAX: "2Mi",
    WAITING_BYTES_MAX: "7.5 %",
    LOCK_TABLE_BYTES_MAX: "1Mi",
    LOG_BYTES_MAX: "13%",
    REQUEST_BYTES_MAX: "2048",
    RESPONSE_BYTES_MAX: "9Mi",
    CONNECTIONS_MAX: "9",
    STREAMS_PER_CONNECTION_MAX: "10",
    X_REQUEST_ID_UNIQUE: "true",
    SNAPSHOT_ENTRIES: "110",
    TRAILING_ENTRIES: "12",
    STORAGE_MAP_BYTES: "1GiB",
    THREADS: "shared",
    IO_THREADS: "2",
    MEMORY_BYTES_MAX: "4GB",
  };
  assert.equal(Object.keys(written).sort(), [...variables].sort());
  const argv = Object.entries(written).flatMap(([variable, text]) => [`--${flagOf(variable as Variable)}`, text]);
  assert.equal(settingsOf(argv), settingsOf([], written));
  for (const [open, close] of ['""', "''", "“”"]) {
    const inQuotes = Object.entries(written).map(([variable, text]) => [variable, `${open}${text}${close}\r`] as const);
    const flags = inQuotes.map(([variable, text]) => `--${flagOf(variable as Variable)}=${text}`);
    assert.equal(settingsOf([], Object.fromEntries(inQuotes)), settingsOf(argv));
    assert.equal(settingsOf(flags), settingsOf(argv));
  }
  assert.equal(settingsOf(argv), {
    nodeName: "n",
    config: {
      cluster: {
        clusterId: "c",
        regionId: "r",
        // A node that joins a cluster learns its members from the log.
        regions: ["r"],
        voters: [],
        clockRateErrorMax: 0.02,
        clockAllowanceMs: 7,
        retention: defaults.config.cluster.retention,
        digestEntries: 4096,
      },
      node: {
        ...defaults.config.node,
        nodeId: "r/n",
        auditsGrants: true,
        founding: "join",
        peerAddresses: ["host-b:4", "[::1]:5", "host-s:6", "[::1]:7", "host-t:6"],
        peerNames: {
          "host-b:4": "b",
          "[::1]:5": "c",
          "host-s:6": "region s",
          "[::1]:7": "region q",
          "host-t:6": "region s",
        },
        address: "this.example:10",
        electionMsMin: 600,
        electionMsMax: 1200,
        heartbeatMs: 60,
        idleHeartbeatMs: 120,
        snapshotEntries: 110,
        trailingEntries: 12,
        logBytesMax: 130_000_000,
        lockTableBytesMax: 1024 * 1024,
        inflightMax: 8,
        inflightBytesMax: 2 * 1024 * 1024,
        waitingBytesMax: 75_000_000,
        leaderWaitMs: 700,
        slowRequestMs: 250,
        history: { ageMsMax: 129_600_000, bytesMax: 8_388_608 },
        leaderRegions: ["q", "s"],
      },
    },
    grpcAddress: { host: "127.0.0.1", port: 1 },
    httpAddress: { host: "127.0.0.1", port: 2 },
    regionAddress: { host: "127.0.0.1", port: 3 },
    httpOrigins: ["a.example", "b:8080"],
    tls: { cert: "/cert", key: "/key", ca: "/ca" },
    peerTls: { cert: "/peer-cert", key: "/peer-key", ca: "/peer-ca" },
    isPeerTlsOptional: true,
    backupAgeMaxHours: 26,
    ownHosts: ["this.example"],
    accessFile: "/access",
    audit: "writes",
    joinTokenFile: "/token",
    join: [
      { host: "host-j", port: 9 },
      { host: "::1", port: 9 },
    ],
    peers: [
      { regionId: "r", nodeId: "r/b", host: "host-b", port: 4 },
      { regionId: "r", nodeId: "r/c", host: "::1", port: 5 },
      { regionId: "s", nodeId: null, host: "host-s", port: 6 },
      { regionId: "q", nodeId: null, host: "::1", port: 7 },
      { regionId: "s", nodeId: null, host: "host-t", port: 6 },
    ],
    neverFounds: true,
    createdFile: "/created",
    dataDir: "/d",
    restoreId: null,
    logLevel: "warn",
    tracing: null,
    lockMsDefault: 800,
    lockMsMin: 400,
    lockMsMax: 900,
    leaseMsMax: 1000,
    requestMsMax: 700,
    mapBytes: 1024 ** 3,
    requestBytesMax: 2048,
    responseBytesMax: 9 * 1024 * 1024,
    connectionsMax: 9,
    streamsPerConnectionMax: 10,
    isRequestIdHeaderUnique: true,
    threads: "shared",
    ioThreads: 1,
    memory: { limitBytes: 4e9, source: "MEMORY_BYTES_MAX", heapBytes: 1e9 },
    version: "1.2.3",
  } as unknown as Settings);
});

test("by default, half of the cores serve gRPC, at most four, and only one thread if threads cannot share a port", () => {
  const ioThreads = (cores: number, env: Environment = {}, canSharePort = true) =>
    settingsOf([], env, { cores, canSharePort }).ioThreads;
  assert.equal(
    [1, 2, 3, 4, 6, 8, 64].map((cores) => ioThreads(cores)),
    [1, 1, 1, 2, 3, 4, 4],
  );
  assert.is(ioThreads(64, {}, false), 1);
  assert.is(ioThreads(1, { IO_THREADS: "3" }), 3);
  assert.is(ioThreads(64, { THREADS: "shared", IO_THREADS: "3" }), 1);
});

test("by default, each I/O thread needs 512 MiB of the memory limit", () => {
  const ioThreads = (mebibytes: number, env: Environment = {}) =>
    settingsOf([], env, { cores: 64, containerBytes: mebibytes * 2 ** 20 }).ioThreads;
  assert.equal(
    [256, 512, 1_023, 1_024, 2_048, 8_192].map((mebibytes) => ioThreads(mebibytes)),
    [1, 1, 1, 2, 4, 4],
  );
  assert.equal([ioThreads(512, { IO_THREADS: "4" }), ioThreads(8_192, { MEMORY_BYTES_MAX: "1Gi" })], [4, 2]);
});

test("the memory limit is the setting, else the container's, else the machine's, and the heap follows the setting", () => {
  const memoryOf = (containerBytes: number, env: Environment = {}) => settingsOf([], env, { containerBytes }).memory;
  assert.equal(memoryOf(2e9), { limitBytes: 2e9, source: "container", heapBytes: 1e9 });
  assert.equal(memoryOf(2 ** 64), { limitBytes: 16e9, source: "machine", heapBytes: 1e9 });
  assert.equal(memoryOf(2e8, { MEMORY_BYTES_MAX: "4G" }), {
    limitBytes: 4e9,
    source: "MEMORY_BYTES_MAX",
    heapBytes: 1e9,
  });
  const small = settingsOf([], { MEMORY_BYTES_MAX: "600MB" });
  const { inflightBytesMax, lockTableBytesMax } = small.config.node;
  assert.equal([small.memory.heapBytes, inflightBytesMax, lockTableBytesMax], [3e8, 15e6, 6e7]);
});

test("a memory limit without a unit is rejected", () => {
  assert.equal(readAs([], { MEMORY_BYTES_MAX: "512" }), {
    problems: ["MEMORY_BYTES_MAX: 512 bytes are too few; give 0, or at least 256Mi"],
  });
});

test("in a restored cluster, a leader raises tokens and lease ids to the time at which it has started", () => {
  const restoreIdIn = (directory: string) => (directory === "/restored" ? "1f" : null);
  const restored = settingsOf([], { DATA_DIR: "/restored", FIRST_TOKEN: "1" }, { restoreIdIn });
  assert.equal([restored.restoreId, restored.config.node.counter], ["1f", counterAt(wallTime(1_800_000_000_000))]);
  assert.not("counter" in settingsOf([], { DATA_DIR: "/new", FIRST_TOKEN: "1" }, { restoreIdIn }).config.node);
});

test("address flags set host and port; without a host they mean all interfaces", () => {
  const argv = ["--raft-addr", "127.0.0.1:7000", "--grpc-addr", ":9000", "--http-addr=[::1]:8081", "--bootstrap"];
  const settings = settingsOf(argv, { GRPC_PORT: "1", OPEN_ACCESS: "true" });
  assert.equal(settings.regionAddress, { host: "127.0.0.1", port: 7000 });
  assert.equal(settings.grpcAddress, { host: "::", port: 9000 });
  assert.equal(settings.httpAddress, { host: "::1", port: 8081 });
});

test("five heartbeats of an idle leader fit into the election timeout", () => {
  const idleMsAt = (RAFT_ELECTION_TIMEOUT_MS: string) =>
    settingsOf([], { RAFT_ELECTION_TIMEOUT_MS }).config.node.idleHeartbeatMs;
  assert.equal(["250", "300", "500", "5000"].map(idleMsAt), [50, 60, 100, 100]);
});

test.run();
