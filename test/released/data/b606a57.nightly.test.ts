// `npm run migrate` on the data of real nodes of release b606a57, which it builds from the history.

import { createHash } from "node:crypto";
import {
  chmodSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { readDirectory } from "../../../tools/migrate/directories.ts";
import { readReplica } from "../../../tools/migrate/replica.ts";
import { buildRelease, root } from "../../../tools/releases.ts";
import { at } from "../../support/nodes/cluster.ts";
import { kill, launch, planSites, temporaryDirectory, untilReady } from "../../support/nodes/node-process.ts";
import { suite } from "../../support/suite.ts";
import {
  acquire,
  assertHas,
  type Contents,
  type Counters,
  checkBehaviour,
  checkContents,
  checkCounters,
  expectationOf,
  type Finished,
  type Http,
  lockmgr,
  lockPath,
  restore,
  run,
  unpack,
  withNode,
  withoutWaiters,
} from "./fixtures.ts";

const test = suite("released/data/b606a57");

interface Grant {
  readonly name: string;
  readonly owner: string;
  readonly lease_id: number;
  readonly token: number;
}

interface Scene extends Counters {
  readonly held: readonly Grant[];
  readonly released_while_down: Grant;
}

const migrate = (cwd: string, ...args: string[]): Promise<Finished> =>
  run(process.execPath, [join(root, "dist", "tools", "migrate", "main.js"), ...args], cwd);

/** Everything below `directory`, with modes, times and hashes. */
const stateOf = (directory: string): string[] =>
  [".", ...readdirSync(directory, { recursive: true, encoding: "utf8" }).sort()].map((name) => {
    const stats = statSync(join(directory, name));
    const hash =
      stats.isFile() &&
      createHash("sha256")
        .update(readFileSync(join(directory, name)))
        .digest("hex");
    return `${name} ${stats.mode} ${name === "." ? "" : stats.mtimeMs} ${hash}`;
  });

function change(file: string, changed: (bytes: Buffer) => Buffer | string): void {
  writeFileSync(file, changed(readFileSync(file)));
}

const changeIdentity = (directory: string, fields: object): void =>
  change(join(directory, "identity.json"), (bytes) => JSON.stringify({ ...JSON.parse(`${bytes}`), ...fields }));

/** The lock is refused to others, and has this one holder. */
async function checkHeld(http: Http, { name, ...holder }: { name: string } & Record<string, unknown>): Promise<void> {
  assertHas(await acquire(http, name), { status: 409, body: { reason: "held" } }, name);
  assertHas(await http(lockPath(name)), { body: { lock: { holders: [holder] } } }, name);
}

/** A grant that has ended still blocks its lock, but under a lease that no client has. */
const checkBlocked = (http: Http, grant: Grant, { last_lease_id }: Counters): Promise<void> =>
  checkHeld(http, { ...grant, lease_id: (id: number) => id > last_lease_id });

test("the node and snapshot save refuse an old directory unchanged, and name the migration", async () => {
  const directory = unpack("data-b606a57");
  const before = stateOf(directory);
  const node = launch(at(await planSites(1, directory), 0), { env: { DATA_DIR: join(directory, "data") } });
  const { code } = await node.ended;
  const saved = await lockmgr(directory, "snapshot", "save", "new.backup", "--data-dir", "data");
  for (const refusal of [{ code, stderr: node.stderr() }, saved]) {
    assert.is(refusal.code, 64);
    assert.match(refusal.stderr, /In a git checkout of lockmgr, run `npm run migrate -- FILE \S+data`/);
  }
  assert.equal(stateOf(directory), before);
});

test("one node: a read-only directory is restored completely, and paths start where npm was run", async () => {
  const directory = unpack("data-b606a57");
  const old = join(directory, "data");
  for (const name of readdirSync(old)) chmodSync(join(old, name), 0o400);
  chmodSync(old, 0o500);
  const before = stateOf(old);
  const scratch = temporaryDirectory();
  const args = ["--prefix", root, "run", "migrate", "--", "new.backup", "data"];
  const { code, stdout, stderr } = await run("npm", args, directory, { TMPDIR: scratch });
  const after = stateOf(old);
  chmodSync(old, 0o700);
  assert.is(code, 0, stderr);
  assert.match(stdout, `saved 19 locks and 11 leases to ${join(directory, "new.backup")}`);
  assert.not.match(stderr, "warning");
  assert.equal(after, before);
  assert.equal(
    readdirSync(scratch).filter((name) => name.startsWith("lockmgr")),
    [],
  );

  const contents = withoutWaiters(expectationOf<Contents>("data-b606a57"));
  await withNode(await restore(directory, "new.backup"), async (http) => {
    await checkContents(http, contents);
    await checkBehaviour(http, contents);
  });
});

test("three nodes: the newest log decides, and a lock that another log shows as held is not free", async () => {
  const directory = unpack("data-b606a57-nodes");
  const scene = expectationOf<Scene & { released_in_tail: Grant }>("data-b606a57-nodes");
  const { code, stderr } = await migrate(directory, "new.backup", "lagging", "leader", "follower");
  assert.is(code, 0, stderr);
  assert.not.match(stderr, "no majority");
  await withNode(await restore(directory, "new.backup"), async (http) => {
    for (const grant of scene.held) await checkHeld(http, { ...grant });
    for (const grant of [scene.released_while_down, scene.released_in_tail]) {
      await checkBlocked(http, grant, scene);
      assert.match(stderr, `warning: lock "${grant.name}"`);
    }
    await checkCounters(http, "free", scene);
  });
});

test("a minority of the nodes gets a warning that names the others", async () => {
  const { code, stderr } = await migrate(unpack("data-b606a57-nodes"), "new.backup", "lagging");
  assert.is(code, 0, stderr);
  assert.match(stderr, /warning: only 1 of the 3 nodes of region default .* directories of node-\d, node-\d too/);
});

test("three regions: every lock that one of them shows as held is held, by one grant of its own", async () => {
  const directory = unpack("data-b606a57-regions");
  const scene = expectationOf<Scene & { same_token: [Grant, Grant]; expired_while_down: Grant }>(
    "data-b606a57-regions",
  );
  const { code, stderr } = await migrate(directory, "new.backup", "us", "asia", "europe");
  assert.is(code, 0, stderr);
  await withNode(await restore(directory, "new.backup"), async (http) => {
    for (const grant of [...scene.held, scene.released_while_down]) await checkHeld(http, { ...grant });
    await checkHeld(http, { name: "only-proposed", owner: "proposer" });
    await checkBlocked(http, scene.expired_while_down, scene);
    assertHas(
      await http(`/v1/leases/${scene.expired_while_down.lease_id}:renew`, {}),
      { body: { reason: "lease-ended" } },
      "renewal",
    );
    await checkCounters(http, "filler", scene);

    const [first, second] = scene.same_token;
    assert.match(stderr, new RegExp(`lock "${second.name}" .* has the token of another grant`));
    const { lease_id, token } = first;
    assertHas(await http(`${lockPath(first.name)}:release`, { lease_id, token }), { status: 200 }, "release");
    assertHas(await acquire(http, first.name), { status: 200 }, first.name);
    await checkHeld(http, { ...second, token: (renumbered: number) => renumbered > scene.last_token });
  });
});

test("a node that runs is refused, and the lock file of a killed one is ignored", async () => {
  const directory = unpack("data-b606a57");
  const program = join(await buildRelease("b606a57"), "dist", "src", "main.js");
  const env = { DATA_DIR: join(directory, "data"), LISTEN_HOST: "127.0.0.1" };
  const node = launch(at(await planSites(1, directory), 0), { program, env });
  try {
    await untilReady(node);
    const { code, stderr } = await migrate(directory, "new.backup", "data");
    assert.is(code, 69);
    assert.match(stderr, "data is in use by a node. Stop all nodes");
  } finally {
    await kill(node);
  }
  const before = stateOf(env.DATA_DIR);
  assertHas(await migrate(directory, "new.backup", "data"), { code: 0 }, "migration");
  assert.equal(stateOf(env.DATA_DIR), before);
});

test("a snapshot with older outcomes than --requests-remembered allows is refused", async () => {
  // The fixture has fewer entries than the lowest value of the flag.
  const options = { build: await buildRelease("b606a57"), requestsRemembered: 2 };
  const result = await readReplica(readDirectory(join(unpack("data-b606a57"), "data")), options).catch(String);
  assert.match(`${result}`, /ran with a REQUESTS_REMEMBERED of at least \d+, not 2\./);
});

test("--help and --prepare need no arguments", async () => {
  const { code, stdout } = await migrate(temporaryDirectory(), "--help");
  assert.is(code, 0);
  assert.match(stdout, "<file> <directory...>");
  const built = `release b606a57 is built in ${await buildRelease("b606a57")}\n`;
  assertHas(await migrate(temporaryDirectory(), "--prepare"), { code: 0, stdout: built }, "--prepare");
});

interface Refusal {
  /** Default: one node, in the directory `data`. */
  readonly fixture?: string;
  readonly prepare?: (inside: (...names: string[]) => string) => void;
  readonly args: string;
  readonly code: number;
  readonly says: RegExp;
}

const nodes = "data-b606a57-nodes";
const regions = "data-b606a57-regions";

const refusals: Readonly<Record<string, Refusal>> = {
  "no directory": { args: "new", code: 64, says: /and at least one directory/ },
  "--prepare with arguments": { args: "--prepare new data", code: 64, says: /--prepare takes no file/ },
  "a missing directory": { args: "new other", code: 64, says: /other is not a directory/ },
  "a directory without data": {
    prepare: (inside) => mkdirSync(inside("empty")),
    args: "new empty",
    code: 64,
    says: /contains no identity.json/,
  },
  "today's format": { fixture: "data-9e4d005c", args: "new data", code: 64, says: /has format 7. Only the formats/ },
  "a file that exists": {
    prepare: (inside) => writeFileSync(inside("new"), "precious"),
    args: "new data",
    code: 64,
    says: /new exists already/,
  },
  "a file in a missing folder": { args: "other/new data", code: 64, says: /other is not a directory/ },
  "a file inside the directory, behind a link": {
    prepare: (inside) => symlinkSync(inside("data"), inside("link")),
    args: "link/new data",
    code: 64,
    says: /is inside \S+data, which must not change/,
  },
  "the same directory twice": { args: "new data ./data", code: 64, says: /are both of node node-1/ },
  "a missing region": { fixture: regions, args: "new asia us", code: 64, says: /no directory of europe is given/ },
  "another cluster id": {
    fixture: regions,
    prepare: (inside) => changeIdentity(inside("us"), { clusterId: "other" }),
    args: "new asia europe us",
    code: 64,
    says: /not belong to the same cluster: clusterId is "lockmgr" and "other"/,
  },
  "another cluster with other nodes": {
    fixture: nodes,
    prepare: (inside) => cpSync(join(unpack("data-b606a57"), "data"), inside("data"), { recursive: true }),
    args: "new leader data",
    code: 64,
    says: /not belong to the same cluster: voters/,
  },
  "an invalid identity": {
    prepare: (inside) => change(inside("data", "identity.json"), (bytes) => bytes.subarray(0, 40)),
    args: "new data",
    code: 65,
    says: /is damaged: identity.json is invalid/,
  },
  "a missing database": {
    prepare: (inside) => rmSync(inside("data", "raft.mdb")),
    args: "new data",
    code: 65,
    says: /is damaged: raft.mdb is missing/,
  },
  "a database that is cut short": {
    prepare: (inside) => change(inside("data", "raft.mdb"), (bytes) => bytes.subarray(0, 16_384)),
    args: "new data",
    code: 65,
    says: /data is damaged/,
  },
  "a database with overwritten pages": {
    prepare: (inside) => change(inside("data", "raft.mdb"), (bytes) => bytes.fill(0xa5, 8_192)),
    args: "new data",
    code: 65,
    says: /data is damaged/,
  },
  "a changed log entry in one of several directories": {
    fixture: nodes,
    prepare: (inside) =>
      change(inside("leader", "raft.mdb"), (bytes) =>
        Buffer.from(bytes.toString("latin1").replaceAll("successor", "Successor"), "latin1"),
      ),
    args: "new follower leader",
    code: 65,
    says: /leader is damaged: entry \d+/,
  },
  "an invalid --requests-remembered": { args: "new data --requests-remembered 5", code: 64, says: /from 1024 to/ },
};

for (const [name, { fixture = "data-b606a57", prepare, args, code, says }] of Object.entries(refusals)) {
  test(`${name} is refused, and nothing is written`, async () => {
    const directory = unpack(fixture);
    prepare?.((...names) => join(directory, ...names));
    const before = stateOf(directory);
    const finished = await migrate(directory, ...args.split(" "));
    assert.match(finished.stderr, says);
    assert.is(finished.code, code, finished.stderr);
    assert.equal(stateOf(directory), before);
  });
}

test.run();
