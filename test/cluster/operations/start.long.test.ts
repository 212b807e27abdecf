// Starts that must fail. Each ends with its exit code and prints one line per problem to stderr, and the data on disk
// stays unchanged.

import { createHash } from "node:crypto";
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { basename, join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { at } from "../../support/nodes/cluster.ts";
import {
  type Ended,
  kill,
  type LaunchOptions,
  launch,
  planSites,
  removeDirectory,
  type Site,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import { statelessClient } from "../clients/clients.ts";

const test = suite("cluster/start");
const usage = 64;
const damagedData = 65;
const unavailable = 69;

let directory: string;
let site: Site;

test.before.each(async () => {
  directory = temporaryDirectory();
  site = at(await planSites(1, directory), 0);
});
test.after.each(() => removeDirectory(directory));

interface FailedStart extends Ended {
  readonly lines: readonly string[];
}

/** Starts a node that must exit with an error. */
async function startFailing(options: LaunchOptions = {}): Promise<FailedStart> {
  const node = launch(site, options);
  const watchdog = setTimeout(() => node.signal("SIGKILL"), patienceMs);
  const ended = await node.ended;
  clearTimeout(watchdog);
  return { ...ended, lines: node.stderr().split("\n").slice(0, -1) };
}

/** Starts a node that must become ready, calls `use` and stops the node cleanly. */
async function startAndStop(use: () => Promise<void> = async () => {}): Promise<void> {
  const node = await untilReady(launch(site));
  await use();
  node.signal("SIGTERM");
  assert.equal(await node.ended, { code: 0, signal: null });
}

/** A digest of every file in the data directory, except the lock files of processes. */
const contents = () =>
  readdirSync(site.dataDir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !/lock/.test(entry.name))
    .map((entry) => {
      const file = join(entry.parentPath, entry.name);
      return `${file} ${createHash("sha256").update(readFileSync(file)).digest("hex")}`;
    })
    .sort();

const assertOneLine = ({ lines }: FailedStart, what: RegExp) => {
  assert.is(lines.length, 1, `one line, not ${JSON.stringify(lines)}`);
  assert.match(lines[0] ?? "", what);
};

test("all configuration errors are reported together, each with its variable, with exit code 64", async () => {
  const failed = await startFailing({
    env: { GRPC_PORT: "ninety", RAFT_PEERS: "node-2:127.0.0.1", RAFT_HEARTBEAT_INTERVAL_MS: "-1", LOG_LEVEL: "loud" },
  });
  assert.is(failed.code, usage);
  assert.is(failed.lines.length, 4, JSON.stringify(failed.lines));
  for (const name of ["GRPC_PORT", "RAFT_PEERS", "RAFT_HEARTBEAT_INTERVAL_MS", "LOG_LEVEL"]) {
    assert.ok(
      failed.lines.some((line) => line.includes(name)),
      name,
    );
  }
  assert.not(existsSync(site.dataDir), "nothing was created");
});

test("an unknown flag is a configuration error", async () => {
  const failed = await startFailing({ args: ["--no-such-flag"] });
  assert.is(failed.code, usage);
  assertOneLine(failed, /no-such-flag/);
});

test("--help and --version exit with code 0 and start nothing", async () => {
  for (const flag of ["--help", "--version"]) {
    const node = launch(site, { args: [flag] });
    assert.equal(await node.ended, { code: 0, signal: null });
    assert.match(node.stdout(), flag === "--help" ? /GRPC_PORT/ : /^\d+\.\d+\.\d+/);
    assert.is(node.stderr(), "");
  }
  assert.not(existsSync(site.dataDir));
});

test("the error for a port in use names the port, and no data changes", async () => {
  await startAndStop();
  const before = contents();
  for (const port of ["grpcPort", "httpPort", "regionPort"] as const) {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen({ port: site[port] }, resolve));
    try {
      const failed = await startFailing();
      assert.is(failed.code, unavailable, port);
      assertOneLine(failed, new RegExp(`${site[port]}`));
      assert.equal(contents(), before);
    } finally {
      server.close();
    }
  }
});

test("the data directory of another node or region is rejected and not changed", async () => {
  await startAndStop();
  const before = contents();
  const otherNode = await startFailing({ env: { NODE_ID: "node-9" } });
  assert.is(otherNode.code, usage);
  assertOneLine(otherNode, /node-1.*node-9|node-9.*node-1/);
  const otherRegion = await startFailing({ env: { REGION_ID: "elsewhere" } });
  assert.is(otherRegion.code, usage);
  assertOneLine(otherRegion, /elsewhere/);
  assert.equal(contents(), before);
});

test("RAFT_PEERS does not change the members of an existing cluster", async () => {
  const env = { RAFT_PEERS: "node-2:127.0.0.1:1,node-3:127.0.0.1:2" };
  const lock = "a-lock-that-outlives-the-refusal";
  const acquire = async (client: string) => {
    const stub = statelessClient(site.grpc);
    const result = await stub.acquire({ lock, client, timeoutMs: 300_000 });
    stub.close();
    return result;
  };
  await startAndStop(async () => assert.is((await acquire("one")).status, "OK"));
  const node = await untilReady(launch(site, { env }));
  assert.is.not((await acquire("two")).status, "OK", "the lock is still held");
  assert.match(node.stdout(), /"peers":\["node-2","node-3"\].*RAFT_PEERS lists nodes that are not members/);
  node.signal("SIGTERM");
  await node.ended;
});

test("a node with a corrupted log does not start", async () => {
  const lock = "a-lock-whose-name-is-easy-to-find";
  await startAndStop(async () => {
    const client = statelessClient(site.grpc);
    assert.is((await client.acquire({ lock, client: "one", timeoutMs: 300_000 })).status, "OK");
    client.close();
  });
  assert.ok(flipBits(lock) > 0, "the log contains the name of the lock");
  const before = contents();
  const failed = await startFailing();
  assert.is(failed.code, damagedData);
  assertOneLine(failed, /entry|log|checksum/i);
  assert.equal(contents(), before);
});

/** Flips a bit in every copy of `text` in the data directory. Returns the number of copies. */
function flipBits(text: string): number {
  let flipped = 0;
  for (const entry of readdirSync(site.dataDir, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const file = join(entry.parentPath, entry.name);
    const bytes = readFileSync(file);
    let offset = bytes.indexOf(text);
    if (offset < 0) continue;
    for (; offset >= 0; offset = bytes.indexOf(text)) {
      bytes[offset] = (bytes[offset] ?? 0) ^ 1;
      flipped += 1;
    }
    writeFileSync(file, bytes);
  }
  return flipped;
}

test("the error for a data directory below a file names it", async () => {
  const file = join(directory, "a-file");
  writeFileSync(file, "not a directory");
  const failed = await startFailing({ env: { DATA_DIR: join(file, "data") } });
  assert.ok(failed.code !== 0 && failed.code !== null, `ended with ${failed.code ?? failed.signal}`);
  assertOneLine(failed, /a-file/);
  assert.is(readFileSync(file, "utf8"), "not a directory");
});

test("the error for a data directory that cannot be created names it", async () => {
  const failed = await startFailing({ env: { DATA_DIR: "/proc/no-such-directory" } });
  assert.ok(failed.code !== 0 && failed.code !== null, `ended with ${failed.code ?? failed.signal}`);
  assertOneLine(failed, /no-such-directory/);
});

test("a second process on the same data directory exits with an error, and the first continues", async () => {
  const first = await untilReady(launch(site));
  try {
    const other = at(await planSites(1, join(directory, "other")), 0);
    mkdirSync(join(directory, "other"), { recursive: true });
    const failed = await startFailing({ env: { ...other.env, DATA_DIR: site.dataDir } });
    assert.ok(failed.code !== 0 && failed.code !== null, `ended with ${failed.code ?? failed.signal}`);
    assertOneLine(failed, /another process|in use|locked/i);
    assert.ok(first.isRunning());
    const client = statelessClient(site.grpc);
    assert.is((await client.acquire({ lock: "a", client: "one", timeoutMs: 0 })).status, "OK");
    client.close();
  } finally {
    await kill(first);
  }
});

test("DATA_DIR is created with access for its owner only, and wider permissions are logged with the fix", async () => {
  await startAndStop();
  const modeOf = (path: string) => `${(statSync(path).mode & 0o777).toString(8)} ${basename(path)}`;
  const files = readdirSync(site.dataDir).map((name) => join(site.dataDir, name));
  assert.ok(files.length > 0);
  assert.equal([site.dataDir, ...files].map(modeOf), [
    `700 ${basename(site.dataDir)}`,
    ...files.map((file) => `${statSync(file).isDirectory() ? 700 : 600} ${basename(file)}`),
  ]);
  chmodSync(site.dataDir, 0o755);
  const node = await untilReady(launch(site));
  await kill(node);
  assert.match(node.stdout(), `chmod -R go= ${site.dataDir}`);
});

test("a node that was killed can restart immediately with its data directory", async () => {
  const first = await untilReady(launch(site));
  await kill(first);
  await startAndStop();
});

test.run();
