// `history` and `top --since` against a real cluster, as an operator uses them after an incident.

import * as assert from "uvu/assert";
import { at, type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { command, endCommands, startCommand } from "./commands.ts";

const test = suite("cli/history");
let cluster: Cluster;

async function lockmgr(line: string, exitCode = 0): Promise<string> {
  const env = { TZ: "Asia/Kolkata", LOCKMGR_ENDPOINTS: cluster.sites.map(({ grpc }) => grpc).join() };
  const { code, stdout, stderr } = await command(line.split(" "), env);
  assert.is(code, exitCode, `${line}: ${stderr}`);
  return stdout;
}

/** `history` asks further nodes, but a ranking comes from the first one alone. */
const untilFirstNodeHas = (lock: string, text: string) =>
  until(`the first node has recorded "${text}"`, async () =>
    (await lockmgr(`history ${lock} --endpoints ${at(cluster.sites, 0).grpc}`)).includes(text),
  );

test.before(async () => {
  cluster = await startCluster({ size: 3, env: { LOCK_MAX_TIMEOUT_MS: "3600000" } });
  await lockmgr("acquire jobs/nightly --ttl 1h --owner stuck");
  for (const _ of [1, 2]) await lockmgr("run jobs/nightly -w 0 --ttl 5m --owner cron -- true", 11);
  await lockmgr("force-release jobs/nightly --reason hangs");
  for (const node of [0, 1, 2]) {
    at(cluster.nodes, node).signal("SIGTERM");
    await at(cluster.nodes, node).ended;
    await cluster.restart(node);
    await lockmgr("health --timeout 2m");
  }
  await lockmgr("acquire jobs/other --ttl 1h --owner lasting");
  await lockmgr("run jobs/other -w 1 --ttl 5m --owner patient -- true", 11);
  await untilFirstNodeHas("jobs/other", "patient");
});
test.after.each(endCommands);
test.after(() => cluster.stop());

test("after a rolling restart, one command shows which run kept a cron job from its lock", async () => {
  const text = await lockmgr("history jobs/nightly --since 1h");
  assert.match(text, /\+05:30 +cron +exclusive +refused 2 times: held by stuck \(token 1\)\n/, text);
  assert.match(text, /stuck +exclusive +1 +forced after \w+: hangs\n/, text);
});

test("--prefix includes a hold that lasts, and --at takes a time of the JSON output", async () => {
  assert.match(await lockmgr("history --prefix jobs/"), /\njobs\/other .* lasting .* still held\n.*\njobs\/nightly/s);
  const [lasting] = JSON.parse(await lockmgr("history jobs/other --json")).records;
  assert.equal([lasting.owner, lasting.ended_at, lasting.hold.how], ["lasting", null, null]);
  assert.equal(JSON.parse(await lockmgr(`history jobs/other --json --at ${lasting.began_at}`)).records, [lasting]);
  assert.match(await lockmgr(`history jobs/nightly --at ${lasting.began_at}`), "nobody held this lock");
});

test("the time before the history began is a gap", async () => {
  assert.match(await lockmgr("history jobs/nightly --at 2d"), "no records, but some may be missing\nincomplete");
});

test("top --since ranks by the time waited, or by the figure of --by", async () => {
  const text = await lockmgr("top --since 24h");
  assert.match(text, /\njobs\/other +\w+ +1 +0\njobs\/nightly +0ms +2 +1\n/, text);
  const { locks, truncated } = JSON.parse(await lockmgr("top jobs/ --since 24h --by refusals --limit 1 --json"));
  assert.equal([locks, truncated], [[{ lock: "jobs/nightly", waited_ms: 0, refusals: 2, losses: 1 }], true]);
});

test("a past moment shows the job that has waited behind a hung run, before and after its grant", async () => {
  await lockmgr("acquire backup --ttl 1h --owner hung");
  const env = { LOCKMGR_ENDPOINTS: at(cluster.sites, 0).grpc };
  const running = startCommand("run backup --ttl 5m --owner cron -- true".split(" "), env);
  await untilFirstNodeHas("backup", "still waiting: held by hung");
  const [, waiting] = JSON.parse(await lockmgr("history backup --json")).records;
  assert.equal([waiting.owner, waiting.ended_at, waiting.attempts.how], ["cron", null, null]);
  const atRequest = `history backup --at ${waiting.began_at}`;
  assert.match(await lockmgr(atRequest), /cron +exclusive +\w+ +still waiting: held by hung \(token \d+\)\n/);
  await lockmgr("force-release backup --reason hangs");
  assert.is((await running.ended).code, 0);
  await untilFirstNodeHas("backup", "exit code 0");
  assert.match(await lockmgr(atRequest), /cron +exclusive +\d+ +\w+ +released after \w+: exit code 0\n.* hung /);
});

test.run();
