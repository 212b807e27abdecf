// A `run` inside a `run`, and a `run` with several locks.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { type Client, connect } from "../../src/client/index.ts";
import { type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { removeDirectory, temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { newCommandLog, runs } from "./command-log.ts";
import { endCommands, lockmgr, type Running, startCommand } from "./commands.ts";

const directory = temporaryDirectory();
let cluster: Cluster;
let client: Client;
let env: Readonly<Record<string, string>>;

/** The arguments of a run. Its ttl is long enough for renewals on a busy machine, unless `options` has another one. */
const under = (options: string, ...words: readonly string[]): string[] => [
  ..."run --ttl 5m".split(" "),
  ...options.split(" "),
  "--",
  ...words,
];
const inner = (options: string, ...words: readonly string[]): string[] => [...lockmgr, ...under(options, ...words)];
const start = (args: readonly string[], more: Readonly<Record<string, string>> = {}): Running =>
  startCommand(args, { ...env, ...more });

/** Words that wait until the file exists, and then run the words after them. */
const after = (file: string): string[] => [
  "sh",
  "-c",
  'until [ -e "$0" ]; do sleep 0.05; done; exec "$@"',
  join(directory, file),
];
const open = (file: string): void => writeFileSync(join(directory, file), "");

const untilHeld = (name: string): Promise<void> =>
  until(`${name} is held`, async () => (await client.check(name)).holders.length > 0);
const untilQueued = (name: string, count: number): Promise<void> =>
  until(`${count} wait for ${name}`, async () => (await client.check(name)).queueLength === count);

const test = suite("cli/run, nested");

test.before(async () => {
  cluster = await startCluster({ size: 1 });
  const endpoint = cluster.sites[0]?.grpc ?? "";
  env = { LOCKMGR_ENDPOINTS: endpoint };
  client = await connect(endpoint, { owner: "test", ttlMs: 300_000 });
});
test.after.each(endCommands);
test.after(async () => {
  await client.close();
  await cluster.stop();
  removeDirectory(directory);
});

test("a run inside a run of the same lock exits with 11, at any depth, and the service lists the cycle", async () => {
  const args = under("same --owner top", ...inner("between --owner other", ...inner("same", "echo", "ran")));
  const { code, stdout, stderr } = await start(args).ended;
  assert.equal([code, stdout], [11, ""]);
  assert.match(stderr, /deadlock: .* a cycle: top \(task #1\) waits for "same"\n$/);
  const listed = await (await fetch(`${cluster.sites[0]?.http}/v1/deadlocks`)).text();
  assert.match(listed, '"lock":"same"');
});

test("of two scripts that nest two locks in opposite orders, the later one exits with 11", async () => {
  const one = start(under("left --owner one", ...after("one"), ...inner("right", "true")));
  const two = start(under("right --owner two", ...after("two"), ...inner("left", "true")));
  await Promise.all([untilHeld("left"), untilHeld("right")]);
  open("one");
  await untilQueued("right", 1);
  open("two");
  const { code, stderr } = await two.ended;
  assert.equal([code, (await one.ended).code], [11, 0]);
  assert.match(stderr, /two \(task #1\) waits for "left", one \(task #1\) waits for "right"/);
});

test("parallel inner runs of one lock wait for each other", async () => {
  const job = inner("job", ...after("jobs"), "echo");
  const running = start(under("build", "sh", "-c", 'printf "1\\n2\\n3\\n" | xargs -n 1 -P 3 "$@"', "sh", ...job));
  await untilQueued("job", 2);
  open("jobs");
  const { code, stdout, stderr } = await running.ended;
  assert.equal([code, stdout.trim().split("\n").sort(), stderr], [0, ["1", "2", "3"], ""]);
});

test("an inner run shares the lock of the outer one, under a lease of its own that can end before it", async () => {
  const log = newCommandLog(directory, "shared");
  const child = inner("read --shared --ttl 4m --owner inner", ...log.command());
  const running = start(under("read --shared --owner outer", "sh", "-c", '"$@"; exec sleep 600', "sh", ...child));
  await log.untilStarted();
  const owners = async () => (await client.check("read")).holders.map(({ owner }) => owner);
  assert.equal(await owners(), ["outer", "inner"]);
  const [lease] = await client.leases({ owner: "inner" });
  assert.is(lease?.ttlMs, 240_000);
  await client.revokeLease(lease?.leaseId ?? 0);
  await until("the inner command has ended", () => !runs(log.pid()));
  assert.equal(await owners(), ["outer"]);
  running.signal("SIGTERM");
  await running.ended;
});

test("an outer run of another cluster is no party, even if its lease has the same id", async () => {
  const elsewhere = ["sh", "-c", 'LOCK_PARENTS="$LOCK_PARENTS-other" exec "$@"', "sh"];
  const { code, stderr } = await start(under("foreign", ...elsewhere, ...inner("foreign -w 1", "true"))).ended;
  assert.is(code, 11);
  assert.match(stderr, "timed out");
});

test("a run that has only a copy of the variables waits for the lock", async () => {
  const holder = start(
    under("copied", "sh", "-c", 'echo "$LOCK_PARENTS"; exec "$@"', "sh", ...after("copied"), "true"),
  );
  await until("the variable is printed", () => holder.stdout().endsWith("\n"));
  const copy = start(under("copied", "true"), { LOCK_PARENTS: `${holder.stdout().trim()},other text` });
  await untilQueued("copied", 1);
  open("copied");
  assert.equal([(await holder.ended).code, (await copy.ended).code], [0, 0]);
});

test("the command of an inner run is stopped when the outer run is killed, whatever its own grace", async () => {
  const log = newCommandLog(directory, "orphan");
  const args = under("gone --grace 100ms", ...inner("gone/inner --ttl 1h --grace 20m", ...log.command()));
  const running = start(args, { IGNORES: "SIGTERM" });
  await log.untilStarted();
  running.signal("SIGKILL");
  await until("the inner command has ended", () => !runs(log.pid()));
});

test("--lock takes further locks with the same token, and holds none of them while it waits", async () => {
  const log = newCommandLog(directory, "several");
  const blocker = await client.acquire("third");
  const running = start(under("first --lock second --lock third", ...log.command()));
  await untilQueued("third", 1);
  assert.equal((await client.check("first")).holders, []);
  await blocker.release();
  await log.untilStarted();
  assert.is(log.lockName(), "first");
  for (const name of ["first", "second", "third"]) assert.ok((await client.verify(name, log.token())).current);
  await client.askYield("second", { reason: "maintenance" });
  const { code, stderr } = await running.ended;
  assert.is(code, 20);
  assert.match(stderr, "the release of second was requested");
});

test("the words after the name are the command, also before a --", async () => {
  const [found, missing] = await Promise.all([
    start(["run", "plain", "--ttl", "5m", "echo", "a", "--", "-b"]).ended,
    start(under("plain no-such-command", "true")).ended,
  ]);
  assert.equal([found.code, found.stdout, missing.code], [0, "a -b\n", 127]);
  assert.match(missing.stderr, "for a further lock, use --lock NAME");
});

test.run();
