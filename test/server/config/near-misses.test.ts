// Names that resemble a setting: a variable causes a warning, and a flag an error. Both name the setting.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { nearMisses } from "../../../src/config/near-misses.ts";
import { flagOf, variables } from "../../../src/config/table.ts";
import { type Environment, problemsOf, settingsOf } from "./builders.ts";

const test = suite("config/near-misses");

const meantBy = (name: string, text = "x"): string | undefined =>
  /did you mean (\S+)\?/.exec(nearMisses({ [name]: text }).join())?.[1];

const slips: Readonly<Record<string, (name: string) => string>> = {
  "a missing letter": (name) => name.slice(1),
  "a doubled letter": (name) => name + name.slice(-1),
  "a wrong letter": (name) => `Z${name.slice(1)}`,
  "swapped letters": (name) => `${name[1]}${name[0]}${name.slice(2)}`,
  "a prefix": (name) => `LOCKMGR_${name}`,
  "a prefix and a typo": (name) => `lockmgr_${name.slice(1)}`,
  "a byte order mark": (name) => `\uFEFF${name}`,
  "a byte order mark that was read as Latin-1": (name) => `ï»¿${name}`,
  "a space": (name) => `${name} `,
  "the word export": (name) => `export ${name}`,
  "the suffix _PATH": (name) => `${name}_PATH`,
};

for (const [slip, change] of Object.entries(slips)) {
  test(`every setting is recognized with ${slip}`, () => {
    for (const variable of variables) {
      assert.is(meantBy(change(variable)), variable);
      const [problem = ""] = problemsOf([`--${change(variable)}=x`]);
      assert.ok(problem.endsWith(`did you mean --${flagOf(variable)}?`), problem);
    }
  });
}

test("every variable is recognized in lower case, in camel case, and with dashes", () => {
  for (const variable of variables) {
    const flag = flagOf(variable);
    const camel = flag.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
    for (const name of [variable.toLowerCase(), flag, camel]) assert.is(meantBy(name), variable);
  }
});

test("other words for a setting are recognized, and the nearest setting wins", () => {
  const cases = {
    RAFT_PEER: "RAFT_PEERS",
    PEERS: "RAFT_PEERS",
    RAFT_PEERS_LIST: "RAFT_PEERS",
    RAFT_NODES: "RAFT_PEERS",
    LOCK_MANAGER_JOIN: "JOIN",
    JOIN_URL: "JOIN",
    ACL_FILE: "ACCESS_FILE",
    REGION_PEER: "REGION_PEERS",
    ACCES_FILE: "ACCESS_FILE",
    TLS_CERT_FILE: "TLS_CERT",
    TLS_CA_CERT_FILE: "TLS_CA",
    JOIN_TOKEN: "JOIN_TOKEN_FILE",
    MAX_CONNECTIONS: "CONNECTIONS_MAX",
    QUORUM_TIMEOUT: "QUORUM_TIMEOUT_MS",
    LOCK_MAX_TIMEOUT_SECONDS: "LOCK_MAX_TIMEOUT_MS",
    LOCK_MIN_TIMOUT_MS: "LOCK_MIN_TIMEOUT_MS",
    DATA_DIRECTORY: "DATA_DIR",
    REGION_ADDR: "REGION_ADDRESS",
    GRPC_ADDR: "--grpc-addr",
  };
  assert.equal(Object.fromEntries(Object.keys(cases).map((name) => [name, meantBy(name)])), cases);
});

test("the variables of other programs cause no warning", () => {
  const names =
    `_ PATH HOME USER LOGNAME LOGIN SHELL SHLVL PWD OLDPWD TERM LANG LC_ALL TZ TMPDIR HOST HOSTNAME PORT MAIL
    EDITOR DISPLAY PS1 JOBS DATA DEBUG REGION XDG_DATA_DIRS XDG_DATA_HOME SSH_AUTH_SOCK SSL_CERT_FILE SSL_CERT_DIR
    HTTP_PROXY http_proxy HTTPS_PROXY NO_PROXY GRPC_PROXY GRPC_TRACE GRPC_VERBOSITY LISTEN_PID LISTEN_FDS INVOCATION_ID
    NODE NODE_ENV NODE_PATH NODE_OPTIONS NODE_VERSION NODE_DEBUG NODE_NAME NODE_IP NODE_EXTRA_CA_CERTS NVM_DIR INIT_CWD
    npm_config_loglevel npm_config_audit npm_node_execpath npm_package_name UV_THREADPOOL_SIZE OMP_NUM_THREADS
    CI CI_JOB_ID CI_NODE_INDEX CI_JOB_TOKEN JOB_ID BUILD_ID NODE_LABELS GITHUB_TOKEN RUNNER_TEMP AWS_REGION APPDATA
    POD_IP POD_NAME CLUSTER_NAME CLUSTER_IP LOG_DIR LOG_FILE OTEL_LOG_LEVEL OTEL_SERVICE_NAME LOCK_NAME LOCK_TOKEN
    LOCKMGR LOCKMGR_ENDPOINTS LOCKMGR_HTTP LOCKMGR_TOKEN LOCKMGR_TOKEN_FILE LOCKMGR_CA LOCKMGR_CERT LOCKMGR_KEY
    LOCKMGR_BIND LOCKMGR_VERSION __proto__ constructor`.split(/\s+/);
  assert.equal(nearMisses(Object.fromEntries(names.map((name) => [name, "x"]))), []);
});

test("the variables of Kubernetes' services cause no warning", () => {
  for (const service of ["KUBERNETES", "LOCKMGR", "LOCKMGR_HTTP", "LOCKMGR_GRPC", "LOCKMGR_REGION", "LOCKMGR_PEERS"]) {
    const env = {
      [`${service}_SERVICE_HOST`]: "10.0.0.1",
      [`${service}_SERVICE_PORT`]: "9090",
      [`${service}_SERVICE_PORT_GRPC`]: "9090",
      [`${service}_PORT`]: "tcp://10.0.0.1:9090",
      [`${service}_PORT_80_TCP`]: "tcp://10.0.0.1:80",
      [`${service}_PORT_80_TCP_PORT`]: "80",
      [`${service}_PORT_80_TCP_ADDR`]: "10.0.0.1",
    };
    assert.equal(nearMisses(env), []);
  }
  assert.is(meantBy("LOCKMGR_HTTP_PORT", "8080"), "HTTP_PORT");
});

test("a near miss causes no warning if it is empty, or if the setting has the same value", () => {
  assert.equal(nearMisses({ RAFT_PEER: " ", LOCKMGR_NODE_ID: "a", NODE_ID: "a" }), []);
  assert.is(nearMisses({ OPEN_ACESS: "false", OPEN_ACCESS: "true" }).length, 1);
});

test("a near miss changes no setting, and is also reported behind problems", () => {
  const env = { "\uFEFFRAFT_PEERS": "b:localhost:1" } as Environment;
  const warning =
    '"?RAFT_PEERS": unknown variable, which has no effect; did you mean RAFT_PEERS? Save the file of variables without a byte order mark.';
  assert.equal(settingsOf([], env), { ...settingsOf([]), warnings: [warning] });
  assert.equal(problemsOf(["--tls-key=k"], env), ["--tls-key: TLS_CERT and TLS_KEY need each other", warning]);
});

test("an argument that resembles a setting names its flag", () => {
  assert.equal(problemsOf(["NODE_ID=a", "—data-dir=d"]), [
    "NODE_ID=a: unexpected argument; did you mean --node-id?",
    "—data-dir=d: unexpected argument; did you mean --data-dir?",
  ]);
});

test.run();
