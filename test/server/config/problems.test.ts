// Error messages for invalid flags and variables, and `--help`.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { wallTime } from "../../../src/actors/core/scalars.ts";
import { readSettings } from "../../../src/config/parse.ts";
import { addressFlags, flagOf, otherFlags, variables } from "../../../src/config/table.ts";
import { fc } from "../../support/fast-check.ts";
import { type Environment, problemsOf, readAs, settingsOf } from "./builders.ts";

const test = suite("config/problems");

/** See addresses.test.ts for what is wrong without it. */
const open = { OPEN_ACCESS: "true" };

test("an address flag is rejected if it is invalid or combined with the flag of its port", () => {
  assert.equal(
    problemsOf(["--grpc-addr", "9000", "--http-addr", ":70000", "--raft-addr", "a:1", "--region-port=2"], open).map(
      (problem) => problem.split(":")[0],
    ),
    ["--grpc-addr", "--http-addr", "--raft-addr"],
  );
});

test("all problems are reported at once, each under the name that the user wrote", () => {
  const problems = problemsOf(["--grpc-port=x", "stray", "--log-level", "loud"], {
    HTTP_PORT: "70000",
    NODE_ID: "a b",
    RAFT_PEERS: "b:host",
    LOCK_MIN_TIMEOUT_MS: "40000",
  });
  assert.equal(problems, [
    "stray: unexpected argument; every setting is a --flag",
    'NODE_ID: "a b" is invalid; it must be 1 to 64 characters of A-Z a-z 0-9 . _ -',
    '--grpc-port: "x" is not a number; it must be a whole number from 0 to 65535',
    'HTTP_PORT: "70000" is out of range; it must be a whole number from 0 to 65535',
    'RAFT_PEERS: "b:host" is not nodeId:host:port; nodeId must be 1 to 64 characters of A-Z a-z 0-9 . _ -, the port from 1 to 65535, and IPv6 hosts need [brackets]',
    '--log-level: "loud" is invalid; it must be one of trace, debug, info, warn, error, fatal, silent',
    "LOCK_MIN_TIMEOUT_MS: 40000 is above LOCK_DEFAULT_TIMEOUT_MS = 30000",
  ]);
});

const one = (env: Environment, starts: string, argv: readonly string[] = []): void => {
  const problems = problemsOf(argv, { ...open, ...env });
  assert.is(problems.length, 1, `${JSON.stringify(env)} ${argv.join(" ")}: ${problems.join("\n") || "no problem"}`);
  assert.ok(problems[0]?.startsWith(starts), problems[0]);
};

test("rules between settings are checked, and values at their limits are accepted", () => {
  one({ RAFT_ELECTION_TIMEOUT_MS: "249" }, "RAFT_ELECTION_TIMEOUT_MS: 249 is too short");
  settingsOf([], { RAFT_ELECTION_TIMEOUT_MS: "250" });
  one({ LOCK_DEFAULT_TIMEOUT_MS: "999" }, "LOCK_MIN_TIMEOUT_MS: 1000 is above LOCK_DEFAULT_TIMEOUT_MS");
  one({ LOCK_DEFAULT_TIMEOUT_MS: "300001" }, "LOCK_DEFAULT_TIMEOUT_MS: 300001 is above LOCK_MAX_TIMEOUT_MS");
  one({ LEASE_MAX_TTL_MS: "999" }, "LOCK_MIN_TIMEOUT_MS: 1000 is above LEASE_MAX_TTL_MS");
  one({ LOCK_MIN_TIMEOUT_MS: "50" }, "LOCK_MIN_TIMEOUT_MS: 50 is too short; it must be above CLOCK_ALLOWANCE_MS");
  settingsOf([], { LOCK_MIN_TIMEOUT_MS: "51" });
  one({ INFLIGHT_BYTES_MAX: "65535" }, "INFLIGHT_BYTES_MAX: 65535 is below REQUEST_BYTES_MAX = 65536");
});

test("INFLIGHT_BYTES_MAX is raised to the size of two requests, with a warning", () => {
  const read = (text: string) => {
    const { config, warnings = [] } = settingsOf([], { INFLIGHT_BYTES_MAX: text });
    return [config.node.inflightBytesMax, ...warnings];
  };
  assert.equal(read("65536"), [131_072, "INFLIGHT_BYTES_MAX: 65536 is raised to 2 × REQUEST_BYTES_MAX = 131072"]);
  assert.equal(read("131072"), [131_072]);
});

test("several I/O threads are rejected where threads cannot share a port", () => {
  const own = { canSharePort: false };
  assert.equal(problemsOf([], { IO_THREADS: "2" }, own), [
    "IO_THREADS: 2 is not supported on this system; more than one thread needs Linux",
  ]);
  assert.is(settingsOf([], { IO_THREADS: "1" }, own).ioThreads, 1);
});

test("ports must differ, unless the system chooses them or they listen on different interfaces", () => {
  one({ GRPC_PORT: "8080" }, "HTTP_PORT: port 8080 is also used by GRPC_PORT");
  one({}, "--raft-addr: port 9090 is also used by GRPC_PORT", ["--raft-addr=127.0.0.1:9090"]);
  settingsOf([], { GRPC_PORT: "0", HTTP_PORT: "0", REGION_PORT: "0" });
  settingsOf(["--raft-addr=127.0.0.2:9090"], { LISTEN_HOST: "127.0.0.1" });
});

test("a share of the heap is from 1% to 90%", () => {
  for (const share of ["0.9%", "91%"])
    one({ LOG_BYTES_MAX: share }, `LOG_BYTES_MAX: "${share}" is out of range; it must be from 1% to 90%`);
});

test("RAFT_PEERS contains each node once", () => {
  one({ RAFT_PEERS: "b:h:1,b:h:2" }, "RAFT_PEERS: contains b more than once");
  one({ RAFT_PEERS: "b:h:1,c:h:1" }, "RAFT_PEERS: two nodes have the same address, h:1");
  const many = (count: number): string => Array.from({ length: count }, (_, n) => `n${n}:h:${n + 1}`).join(",");
  one({ RAFT_PEERS: many(7) }, "RAFT_PEERS: contains 7 other nodes; at most 6 are allowed");
  assert.is(settingsOf([], { ...open, RAFT_PEERS: many(6) }).config.cluster.voters.length, 7);
  assert.is(settingsOf([], { ...open, RAFT_PEERS: " b:h:1 , c:h:2, " }).peers.length, 2);
});

test("a peer without a valid name and address is rejected", () => {
  for (const peer of ["b", "b:h", "b::1", "b:h:0", "b:h:65536", "b:::1:9", "b:[h]:9", "b c:h:9", "b:h h:9", ":h:9"]) {
    one({ RAFT_PEERS: peer }, `RAFT_PEERS: ${JSON.stringify(peer)} is not nodeId:host:port`);
  }
});

test("REGION_PEERS contains each address once", () => {
  one({ REGION_PEERS: "eu:h:1,us:h:2,eu:h:1" }, "REGION_PEERS: contains the address h:1 more than once");
  one({ REGION_PEERS: "eu:[::1]:1,us:[::1]:1" }, "REGION_PEERS: contains the address [::1]:1 more than once");
  one({ RAFT_PEERS: "b:h:1", REGION_PEERS: "eu:h:1" }, "REGION_PEERS: contains h:1, which is the address of a node");
  one({ REGION_PEERS: "eu:h" }, 'REGION_PEERS: "eu:h" is not regionId:host:port');
  one({ REGION_PEERS: "e u:h:1, ::1:9" }, 'REGION_PEERS: "e u:h:1", "::1:9" are not regionId:host:port');
  const many = (count: number): string => Array.from({ length: count }, (_, n) => `r${n}:h:${n + 1}`).join(",");
  one({ REGION_PEERS: many(16) }, "REGION_PEERS: contains 16 other regions; at most 15 are allowed");
  assert.is(settingsOf([], { ...open, REGION_PEERS: many(15) }).config.cluster.regions.length, 16);
});

test("LEADER_REGIONS contains only configured regions", () => {
  one(
    { LEADER_REGIONS: "eu" },
    "LEADER_REGIONS: contains an unknown region, eu; REGION_ID and REGION_PEERS define default",
  );
  const env = { REGION_PEERS: "eu:h:1,us:h:2" };
  one(
    { ...env, LEADER_REGIONS: "us,asia" },
    "LEADER_REGIONS: contains an unknown region, asia; REGION_ID and REGION_PEERS define default, eu, us",
  );
  one({ ...env, LEADER_REGIONS: "e u" }, 'LEADER_REGIONS: "e u" is invalid; it must be a comma-separated list');
  assert.equal(settingsOf([], { ...open, ...env, LEADER_REGIONS: " us , default," }).config.node.leaderRegions, [
    "us",
    "default",
  ]);
});

test("nodes of all regions compute the same list of regions", () => {
  const regionsOf = (env: Environment) => settingsOf([], { ...open, ...env }).config.cluster.regions;
  const expected = ["a", "b", "c"];
  assert.equal(regionsOf({ REGION_ID: "a", REGION_PEERS: "c:h:1,b:h:2,c:h:3" }), expected);
  assert.equal(regionsOf({ REGION_ID: "b", REGION_PEERS: "a:h:4,c:h:1" }), expected);
  assert.equal(regionsOf({ REGION_ID: "c", REGION_PEERS: "b:h:2 , a:h:4," }), expected);
});

test("a host must be a host name or an IP address", () => {
  for (const host of ["localhost", "10.0.0.1", "::", "[::1]", "a-b.example.com", "my_service"]) {
    settingsOf([], { ...open, LISTEN_HOST: host });
  }
  for (const host of ["a b", "10.0.0.256", "http://x", "-x", "[10.0.0.1]", "x".repeat(254)]) {
    one({ LISTEN_HOST: host }, "LISTEN_HOST: ");
  }
});

test("numbers are decimal and in range", () => {
  for (const text of ["1e3", "0x10", "12.5", "1 000", "NaN", "Infinity", "-", "９"]) {
    one({ GRPC_PORT: text }, `GRPC_PORT: ${JSON.stringify(text)} is not a number`);
  }
  one({ GRPC_PORT: "-1" }, 'GRPC_PORT: "-1" is out of range');
  one({}, '--grpc-port: "-1" is out of range', ["--grpc-port", "-1"]);
  one({ CLOCK_RATE_ERROR_MAX: "0.21" }, 'CLOCK_RATE_ERROR_MAX: "0.21" is out of range');
});

test("--bootstrap cannot be combined with --join", () => {
  one({}, "--bootstrap: cannot be combined with --join", ["--bootstrap", "--join=h:1"]);
  one({ JOIN: "h:1" }, "--bootstrap: cannot be combined with JOIN", ["--bootstrap"]);
  settingsOf(["--bootstrap=false"]);
  one({}, "--bootstrap: takes no value", ["--bootstrap=maybe"]);
  one({ JOIN: "h" }, 'JOIN: "h" is invalid; it must be a comma-separated list of host:port');
  one({ REGION_ADDRESS: "h:0" }, 'REGION_ADDRESS: "h:0" is invalid; it must be host:port');
});

test("an unknown flag is reported once with a suggestion, and its value is not reported", () => {
  one({}, "--grpc-prot: unknown flag; did you mean --grpc-port?", ["--grpc-prot", "9"]);
  one({}, "--GRPC_PORT: unknown flag; did you mean --grpc-port?", ["--GRPC_PORT=9"]);
  one({}, "-grpc-prot: unknown flag; did you mean --grpc-port?", ["-grpc-prot", "9"]);
  one({}, "-x: unknown flag; --help lists all flags", ["-x", "9"]);
  one({}, "--colour: unknown flag; --help lists all flags", ["--colour"]);
  one({}, "--__proto__: unknown flag", ["--__proto__=9"]);
  one({}, "9: unexpected argument", ["--", "9"]);
});

test("a flag without a value, or set more than once, is rejected", () => {
  one({}, "--node-id: needs a value", ["--node-id"]);
  one({}, "--node-id: needs a value", ["--node-id", "--bootstrap"]);
  one({}, "--node-id: set more than once", ["--node-id=a", "--node-id=b"]);
});

test("--help and --version take precedence over invalid flags", () => {
  assert.equal(readAs(["--version", "--grpc-port=x"]), { version: "1.2.3" });
  for (const flag of ["--help", "-h"]) {
    const result = readAs(["--grpc-port=x", flag]);
    assert.ok("help" in result);
    for (const variable of variables) assert.ok(result.help.includes(`--${flagOf(variable)} `), variable);
    for (const flag of [...Object.keys(addressFlags), ...Object.keys(otherFlags)]) {
      assert.ok(result.help.includes(`--${flag} `), flag);
    }
  }
});

test("parsing never throws, and every problem is one line that starts with a name", async () => {
  const word = fc.oneof(
    fc.string(),
    fc.string({ unit: "binary" }),
    fc.constantFrom("", "-1", "1e999", "a:b:1", "[::]:1"),
  );
  const flag = fc.constantFrom(...variables.map(flagOf), ...Object.keys(addressFlags), ...Object.keys(otherFlags));
  const argument = fc.oneof(
    word,
    flag.map((name) => `--${name}`),
    fc.tuple(flag, word).map(([name, value]) => `--${name}=${value}`),
  );
  const env = fc.dictionary(fc.constantFrom(...variables, "__proto__", "PATH"), word);
  await fc.assert(
    fc.property(fc.array(argument, { maxLength: 6 }), env, (argv, given) => {
      const result = readSettings(argv, given, {
        version: "v",
        incarnation: "i",
        hostname: "this-host",
        startedAt: wallTime(0),
        hashSeed: 1,
        heapBytes: 1e9,
        machineBytes: 16e9,
        containerBytes: Number.POSITIVE_INFINITY,
        cores: 2,
        canSharePort: false,
        restoreIdIn: () => null,
      });
      assert.is(Object.keys(result).length, 1);
      if ("problems" in result) {
        assert.ok(result.problems.length > 0);
        for (const problem of result.problems) assert.ok(problem.includes(": ") && !/[\n\r]/.test(problem), problem);
      }
    }),
    { numRuns: 500 },
  );
});

test("--dev rejects every setting that needs other nodes, unless the node keeps its directory", () => {
  for (const flag of [
    "--join=localhost:1",
    "--raft-peers=b:localhost:1",
    "--region-peers=b:localhost:1",
    "--create-cluster=no",
  ]) {
    for (const empty of [[], ["--data-dir="]]) {
      const problems = problemsOf(["--dev", flag, ...empty], { DATA_DIR: "/temporary" });
      assert.match(problems.join(), `${flag.split("=")[0]}: a node with --dev deletes its data`);
    }
    assert.equal(problemsOf(["--dev", flag, "--data-dir=/kept"]), []);
  }
  assert.equal(problemsOf(["--dev", "--join=", "--create-cluster=yes"]), []);
});

test.run();
