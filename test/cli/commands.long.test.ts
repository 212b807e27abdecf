import * as assert from "uvu/assert";
import { type Client, connect } from "../../src/client/index.ts";
import { type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { command, endCommands, startCommand } from "./commands.ts";

let cluster: Cluster;
let client: Client;
let env: Readonly<Record<string, string>>;
let names = 0;
const fresh = () => `lock-${++names}`;

const lockmgr = (...args: string[]) => command(args, env);
/** The JSON output of a command that must succeed. */
async function jsonOf(...args: string[]): Promise<unknown> {
  const { code, stdout, stderr } = await lockmgr(...args, "--json");
  assert.is(stderr, "");
  assert.is(code, 0);
  return JSON.parse(stdout);
}
const linesOf = (text: string) => text.split("\n").filter((line) => line !== "");
const documents = (text: string) => linesOf(text).map((line) => JSON.parse(line) as Record<string, unknown>);

const test = suite("cli/commands");

test.before(async () => {
  cluster = await startCluster({ size: 1 });
  const endpoint = cluster.sites[0]?.grpc ?? "";
  env = { LOCKMGR_ENDPOINTS: endpoint };
  client = await connect(endpoint, { owner: "test", ttlMs: 60_000 });
});
test.after.each(endCommands);
test.after(async () => {
  await client.close();
  await cluster.stop();
});

test("acquire takes a lock without renewing it, and release needs its name, lease and token", async () => {
  const name = fresh();
  const grant = (await jsonOf("acquire", name, "--ttl", "1m", "--owner", "script")) as {
    token: number;
    lease_id: number;
  };
  const [holder] = (await client.check(name)).holders;
  assert.equal([holder?.owner, holder?.token, holder?.ttlMs], ["script", grant.token, 60_000]);
  const byGrant = ["--lease", String(grant.lease_id), "--token", String(grant.token)];
  const wrong = await lockmgr("release", fresh(), ...byGrant);
  assert.equal([wrong.code, wrong.stdout], [20, ""]);
  assert.match(wrong.stderr, /lock .* is not held/);
  assert.is((await client.check(name)).holders.length, 1);
  const release = () => lockmgr("release", name, ...byGrant);
  assert.equal(await release(), { code: 0, stdout: `${name} released\n`, stderr: "" });
  assert.equal((await client.check(name)).holders, []);
  const again = await lockmgr("release", name, "--lease", String(grant.lease_id), "--token", String(grant.token + 1));
  assert.is(again.code, 20);
});

test("acquire prints token and lease", async () => {
  const name = fresh();
  const { stdout } = await lockmgr("acquire", name, "--ttl", "1m");
  const [holder] = (await client.check(name)).holders;
  assert.is(stdout, `token ${holder?.token}\nlease ${holder?.leaseId}\n`);
});

test("acquire takes all of several locks, or none and exits with 11", async () => {
  const [one, other] = [fresh(), fresh()];
  await using _ = await client.acquire(other);
  const { code, stderr } = await lockmgr("acquire", one, other, "--ttl", "1m");
  assert.is(code, 11);
  assert.match(stderr, `"${other}" is held by test`);
  assert.equal((await client.check(one)).holders, []);
});

test("with --json the error of acquire contains the holder", async () => {
  const name = fresh();
  await using lock = await client.acquire(name);
  const { stderr } = await lockmgr("acquire", name, "--json");
  const { error } = JSON.parse(stderr) as { error: { code: string; details: { holder: { token: number } } } };
  assert.equal([error.code, error.details.holder.token], ["LOCKED", lock.token]);
});

test("check shows the holder of a lock", async () => {
  const name = fresh();
  assert.is((await lockmgr("check", name)).stdout, `${name} is free\n`);
  await using lock = await client.acquire(name, { metadata: "at work" });
  const { stdout } = await lockmgr("check", name);
  assert.match(stdout, new RegExp(`^${name} is held\\n  by test, exclusive, token ${lock.token}, .*"at work"`));
  const { holders } = (await jsonOf("check", name)) as { holders: { lease_id: number; granted_at: string }[] };
  assert.is(holders[0]?.lease_id, lock.leaseId);
  assert.is(Number.isNaN(Date.parse(holders[0]?.granted_at ?? "")), false);
});

test("check and ls show a lock delay", async () => {
  const name = fresh();
  await client.acquire(name, { lockDelayMs: 60_000 });
  await client.forceRelease(name, { reason: "test" });
  assert.match((await lockmgr("check", name)).stdout, new RegExp(`^${name} is delayed\\n  unavailable for `));
  assert.match((await lockmgr("ls", name)).stdout, "(delayed)");
});

test("verify exits with 0 for a current token, and with 11 for any other", async () => {
  const name = fresh();
  await using lock = await client.acquire(name);
  assert.is((await lockmgr("verify", name, String(lock.token))).code, 0);
  assert.is((await lockmgr("verify", name, String(lock.token - 1))).code, 11);
  assert.is((await lockmgr("verify", name, "x")).code, 64);
});

test("ls lists by prefix, owner and age", async () => {
  const prefix = `${fresh()}/`;
  await using _ = await client.acquireMany([`${prefix}a`, `${prefix}b`]);
  const listed = async (...more: string[]) =>
    ((await jsonOf("ls", prefix, ...more)) as { name: string }[]).map(({ name }) => name);
  assert.equal(await listed(), [`${prefix}a`, `${prefix}b`]);
  assert.equal(await listed("--owner", "test", "--limit", "2"), [`${prefix}a`, `${prefix}b`]);
  assert.equal(await listed("--owner", "nobody"), []);
  assert.equal(await listed("--min-age", "1h"), []);
  const [head, first] = linesOf((await lockmgr("ls", prefix)).stdout);
  assert.match(head ?? "", /^NAME\s+HOLDER\s+MODE\s+TOKEN\s+HELD FOR\s+EXPIRES IN\s+WAITING$/);
  assert.match(first ?? "", new RegExp(`^${prefix}a +test +exclusive +\\d+ +\\S+ +\\S+$`));
});

test("a list that is cut says so on standard error, and keeps its format", async () => {
  const prefix = `${fresh()}/`;
  await using _ = await client.acquireMany([`${prefix}a`, `${prefix}b`]);
  const message = "there are more locks; the list is cut at 1 (see --limit)";
  const text = await lockmgr("ls", prefix, "--limit", "1");
  assert.equal([text.code, linesOf(text.stdout).length, text.stderr], [0, 2, `lockmgr: ${message}\n`]);
  const json = await lockmgr("ls", prefix, "--owner", "test", "--limit", "1", "--json");
  assert.equal(
    JSON.parse(json.stdout).map(({ name }: { name: string }) => name),
    [`${prefix}a`],
  );
  assert.equal(JSON.parse(json.stderr), { warning: { code: "TRUNCATED", message } });
});

for (const [count, metadata] of [
  [1_001, ""],
  [120, "x".repeat(4_096)],
] as const) {
  test(`check says that the service has cut ${count} holders with ${metadata.length} bytes of metadata`, async () => {
    const name = fresh();
    await Promise.all(Array.from({ length: count }, () => client.acquire(name, { mode: "shared", metadata })));
    const { stdout, stderr } = await lockmgr("check", name);
    assert.ok(linesOf(stdout).length - 1 < count);
    assert.match(stderr, `${name} may have more holders`);
    const forced = await lockmgr("force-release", name, "--reason", "test");
    assert.is(forced.stderr.includes("the list is cut at 1000 tokens"), count > 1_000);
  });
}

test("control characters in names are escaped", async () => {
  const name = `${fresh()}\u001b[31m\n锁`;
  await using _ = await client.acquire(name);
  const { stdout } = await lockmgr("ls", name);
  assert.match(stdout, "\\u{1b}[31m\\n锁");
  assert.not.match(stdout, "\u001b");
  assert.is(((await jsonOf("ls", name)) as { name: string }[])[0]?.name, name);
  const refusal = await lockmgr("acquire", name);
  assert.match(refusal.stderr, '\\u001b[31m\\n锁" is held by test');
});

test("waiters lists requests in queue order, and cancel ends one", async () => {
  const name = fresh();
  await using _ = await client.acquire(name);
  const giveUp = new AbortController();
  const waiting: Promise<unknown>[] = [];
  for (const owner of ["one", "two"]) {
    const other = client.acquire(name, { metadata: owner, signal: giveUp.signal, context: owner });
    waiting.push(other.catch((error: Error) => error.message));
    await until(`${owner} waits`, async () => (await client.waiters(name)).length === waiting.length);
  }
  const listed = (await jsonOf("waiters", name)) as { position: number; metadata: string }[];
  assert.equal(
    listed.map(({ position, metadata }) => [position, metadata]),
    [
      [1, "one"],
      [2, "two"],
    ],
  );
  const table = (await lockmgr("waiters", name)).stdout;
  assert.is(linesOf(table).length, 3);
  const [, first = ""] = linesOf(table);
  const { code } = await lockmgr("cancel", first.split(/\s+/).at(-1) ?? "");
  assert.is(code, 0);
  assert.match(String(await waiting[0]), "was cancelled");
  assert.equal(
    (await client.waiters(name)).map(({ metadata }) => metadata),
    ["two"],
  );
  giveUp.abort();
  await Promise.all(waiting);
});

test("watch shows current holders first, resumes after a revision, and exits with 0 on a signal", async () => {
  const prefix = `${fresh()}/`;
  const held = await client.acquire(`${prefix}held`);
  const watching = startCommand(["watch", "--prefix", prefix, "--json"], env);
  const kinds = () => documents(watching.stdout()).map(({ kind, lock }) => [kind, lock]);
  await until("the current holder is shown", () => kinds().length === 1);
  const lock = await client.acquire(`${prefix}a`);
  await lock.release();
  await until("the release is shown", () => kinds().length === 3);
  watching.signal("SIGINT");
  assert.is((await watching.ended).code, 0);
  assert.equal(kinds(), [
    ["present", `${prefix}held`],
    ["granted", `${prefix}a`],
    ["released", `${prefix}a`],
  ]);
  const [, granted] = documents(watching.stdout());
  const resumed = startCommand(["watch", `${prefix}a`, "--after", String(granted?.resume_after)], env);
  await until("the next event is shown", () => linesOf(resumed.stdout()).length > 0);
  assert.match(linesOf(resumed.stdout())[0] ?? "", /released\s+lock-\d+\/a/);
  resumed.signal("SIGTERM");
  assert.is((await resumed.ended).code, 0);
  await held.release();
});

test("a stream ends without an error when its reader has closed the pipe", async () => {
  const watching = startCommand(["watch", "--json"], env);
  await using _ = await client.acquire(fresh());
  await until("an event is shown", () => watching.stdout() !== "");
  watching.stopReading();
  await until("it has ended", async () => {
    await (await client.acquire(fresh())).release();
    return !watching.isRunning();
  });
  assert.is((await watching.ended).stderr, "");
});

test("elect leads until it gets a signal, and -l shows the leaders", async () => {
  const name = fresh();
  const listening = startCommand(["elect", "-l", name, "--json"], env);
  const first = startCommand(["elect", name, "10.0.0.1", "--json"], env);
  await until("the first leads", () => first.stdout() !== "");
  const leaders = () =>
    documents(listening.stdout()).map(({ leader }) => (leader as { value: string } | null)?.value ?? null);
  await until("the listener knows the first", () => leaders().includes("10.0.0.1"));
  const [leading] = documents(first.stdout());
  assert.equal([leading?.leading, leading?.value], [true, "10.0.0.1"]);
  const second = startCommand(["elect", name, "10.0.0.2"], env);
  await until("the second waits", async () => (await client.waiters(name)).length === 1);
  assert.is(second.stdout(), "");
  first.signal("SIGTERM");
  assert.is((await first.ended).code, 0);
  await until("the second leads", () => second.stdout() !== "");
  assert.match(second.stdout(), /^leading lock-\d+ with token \d+\n$/);
  await client.forceRelease(name, { reason: "test" });
  const { code, stderr } = await second.ended;
  assert.is(code, 20);
  assert.match(stderr, "no longer leading");
  await until("there is no leader in the end", () => leaders().includes("10.0.0.2") && leaders().at(-1) === null);
  assert.equal(
    leaders().filter((value) => value !== null),
    ["10.0.0.1", "10.0.0.2"],
  );
  listening.signal("SIGINT");
  assert.is((await listening.ended).code, 0);
});

test("elect without a value leads, and publishes an empty one", async () => {
  const name = fresh();
  const leader = startCommand(["elect", name], env);
  await until("it leads", async () => (await client.check(name)).holders.length === 1);
  assert.is((await client.check(name)).holders[0]?.metadata, "");
  leader.signal("SIGINT");
  assert.is((await leader.ended).code, 0);
});

test("a signal ends elect while it waits, and cancels its request", async () => {
  const name = fresh();
  await using _ = await client.acquire(name);
  const waiting = startCommand(["elect", name, "x"], env);
  await until("it waits", async () => (await client.waiters(name)).length === 1);
  waiting.signal("SIGINT");
  assert.is((await waiting.ended).code, 0);
  assert.equal(await client.waiters(name), []);
  assert.is((await lockmgr("elect", name, "x", "--wait", "100ms")).code, 11);
});

test("lease ls lists leases, and lease revoke ends one with its locks", async () => {
  const name = fresh();
  const { lease_id: id } = (await jsonOf("acquire", name, "--ttl", "1m", "--owner", `owner-of-${name}`)) as {
    lease_id: number;
  };
  const listed = async () =>
    ((await jsonOf("lease", "ls", "--owner", `owner-of-${name}`)) as { lease_id: number; locks: number }[]).map(
      ({ lease_id, locks }) => [lease_id, locks],
    );
  assert.equal(await listed(), [[id, 1]]);
  assert.equal(await jsonOf("lease", "revoke", String(id)), { revoked: true, locks: 1 });
  assert.equal(await listed(), []);
  assert.is((await lockmgr("lease", "revoke", "4000000000")).code, 11);
});

test("force-release and yield need a reason, and return the tokens of the holders", async () => {
  const name = fresh();
  assert.is((await lockmgr("force-release", name)).code, 64);
  assert.is((await lockmgr("force-release", name, "--reason", "x")).code, 11);
  const lock = await client.acquire(name);
  const asks: string[] = [];
  lock.on("yield", ({ reason }) => asks.push(reason));
  assert.equal(await jsonOf("yield", name, "--reason", "please", "--grace", "1m"), { tokens: [lock.token] });
  await until("the holder has been asked", () => asks.length === 1);
  assert.equal(asks, ["please"]);
  assert.equal(await jsonOf("force-release", name, "--reason", "now"), { tokens: [lock.token] });
  await until("the holder has lost it", () => lock.lossReason === "forced");
});

test("yield --force force-releases the lock after the grace", async () => {
  const name = fresh();
  const lock = await client.acquire(name);
  await lockmgr("yield", name, "--reason", "please", "--grace", "300ms", "--force");
  await until("the holder has lost it", () => lock.lossReason === "forced");
});

test("yield tells an unclaimed ticket from a holder beside it, and keeps its exit code and JSON", async () => {
  const name = fresh();
  await lockmgr("acquire", name, "--shared", "--detach", "5m");
  const token = (await client.check(name)).holders[0]?.token;
  const ask = (...more: string[]) => lockmgr("yield", name, "--reason", "please", ...more);
  const ofTicket = `an unclaimed ticket has no holder to ask (token ${token}): the request is kept for the job that claims it`;
  const unforced = `${ofTicket}; use force-release to free the lock now\n`;
  assert.equal(await ask(), { code: 0, stdout: unforced, stderr: "" });
  assert.equal(await jsonOf("yield", name, "--reason", "please"), { tokens: [token] });
  const reader = await client.acquire(name, { mode: "shared" });
  assert.is((await ask()).stdout, `asked the holder to release it (token ${reader.token})\n${unforced}`);
  await reader.release();
  assert.is((await ask("--force")).stdout, `${ofTicket}; the lock is force-released after the grace period\n`);
});

test("yield asks a holder with a minimum hold, and names that hold once the holder has gone", async () => {
  const name = fresh();
  const ask = () => lockmgr("yield", name, "--reason", "please");
  assert.equal(await ask(), { code: 11, stdout: "", stderr: `lockmgr: ${name} is not held\n` });
  const lock = await client.acquire(name, { holdAtLeastMs: 600_000, waitMs: 0 });
  assert.is((await ask()).stdout, `asked the holder to release it (token ${lock.token})\n`);
  await lock.release();
  const { code, stdout, stderr } = await ask();
  assert.equal([code, stdout], [11, ""]);
  assert.match(stderr, /no holder to ask; its minimum hold lasts another .*force-release/);
});

test("check, waiters and top name the other locks of a request that keeps a free lock's queue waiting", async () => {
  const prefix = `${fresh()}/`;
  const [a, b] = [`${prefix}a`, `${prefix}b`];
  const textOf = async (...args: string[]) => (await lockmgr(...args)).stdout;
  const lock = await client.acquire(a);
  const waiting: Promise<void>[] = [];
  for (const [names, queue, length] of [
    [[a], a, 1],
    [[a, b], b, 1],
    [[b], b, 2],
  ] as const) {
    waiting.push(client.withLock(names, () => undefined));
    await until("it waits", async () => (await client.check(queue)).queueLength === length);
  }
  try {
    assert.is(await textOf("check", b), `${b} is free\n  2 waiting\n  the first request also needs ${a}\n`);
    assert.not.match(await textOf("check", a), "also needs");
    const [head = "", first = "", second = ""] = linesOf(await textOf("waiters", b));
    assert.match(head, /REQUEST +ALSO NEEDS$/);
    assert.equal([first.includes(a), first.includes(b), second.includes(prefix)], [true, false, false]);
    assert.not.match(await textOf("waiters", a, "--limit", "1"), "ALSO NEEDS");
    assert.match(await textOf("top", b), `${b}  (first request also needs ${a})\n`);
  } finally {
    await lock.release();
    await Promise.all(waiting);
  }
});

test("status shows every endpoint, and fails only if none responds", async () => {
  const closedPort = `127.0.0.1:${await freePort()}`;
  const some = await command(["status", "--json", "--endpoints", `${env.LOCKMGR_ENDPOINTS},${closedPort}`]);
  assert.is(some.code, 0);
  const [node, missing] = JSON.parse(some.stdout) as Record<string, unknown>[];
  assert.equal([node?.node_id, node?.is_leader, node?.cluster_size], ["node-1", true, 1]);
  assert.is(missing?.error, "connection refused");
  assert.match((await lockmgr("status")).stdout, /^ENDPOINT\s+NODE\s+STATE.*\n\S+\s+node-1\s+Leader/);
  assert.is((await command(["status", "--endpoints", closedPort])).code, 70);
});

test("top prints the table once if its output is not a terminal", async () => {
  const prefix = `${fresh()}/`;
  await using _ = await client.acquireMany([`${prefix}a`, `${prefix}b`]);
  const giveUp = new AbortController();
  const waiting = client.acquire(`${prefix}b`, { signal: giveUp.signal, context: "other" }).catch(() => undefined);
  await until("a request waits", async () => (await client.waiters(`${prefix}b`)).length === 1);
  const rows = (await jsonOf("top", prefix)) as { name: string; queue_length: number }[];
  assert.equal(
    rows.map(({ name, queue_length }) => [name, queue_length]),
    [
      [`${prefix}b`, 1],
      [`${prefix}a`, 0],
    ],
  );
  assert.match((await lockmgr("top", prefix)).stdout, /^2 locks, 2 held, 1 waiting\n/);
  giveUp.abort();
  await waiting;
});

test("serve --check validates the settings, and starts no node", async () => {
  const check = (...flags: string[]) => command(["serve", "--check", ...flags]);
  const valid = await check();
  assert.match(valid.stdout, /the configuration is valid\n$/);
  const invalid = await check(`--access-file=${temporaryDirectory()}/missing`);
  assert.match(invalid.stderr, "missing");
  assert.equal([valid.code, invalid.code], [0, 64]);
});

test("serve runs a node until it gets a signal", async () => {
  const ports = ["--grpc-port", "--http-port", "--region-port"];
  const flags = await Promise.all(ports.map(async (flag) => `${flag}=${await freePort()}`));
  const data = temporaryDirectory();
  const serving = startCommand(["serve", ...flags, `--data-dir=${data}`, "--listen-host=127.0.0.1"]);
  const endpoint = `127.0.0.1:${flags[0]?.split("=")[1]}`;
  await until("it serves", async () => (await command(["check", "x", "--endpoints", endpoint])).code === 0);
  serving.signal("SIGTERM");
  assert.is((await serving.ended).code, 0);
  const wrong = await command(["serve", "--no-such-flag"]);
  assert.is(wrong.code, 64);
});

test.run();
