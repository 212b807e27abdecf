// Six nights of a cron job on three hosts. Each ends differently, and one command explains it.

import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { at, type Cluster, leaderOf, startCluster } from "../support/nodes/cluster.ts";
import { suite } from "../support/suite.ts";
import { command } from "./commands.ts";

const test = suite("cli/history-nights");
let cluster: Cluster;
let evening: string;

const lockmgr = (line: string, ...rest: string[]) =>
  command([...line.split(" "), ...rest], { LOCKMGR_ENDPOINTS: at(cluster.sites, 0).grpc });
const job = (options: string, script: string) => lockmgr(`run job -w 0 --ttl 5m ${options} -- sh -c`, script);

async function explains(exitCode: number, line: RegExp, since = evening): Promise<void> {
  const { code, stdout, stderr } = await lockmgr(`history job --expect-success ${since}`);
  assert.match(stdout, RegExp(`^job: ${line.source}\n$`), stdout + stderr);
  assert.is(code, exitCode);
}

test.before(async () => {
  cluster = await startCluster({ size: 1, env: { THREADS: "shared", LOCK_MAX_TIMEOUT_MS: "3600000" } });
  await leaderOf(cluster);
  await lockmgr("acquire other --ttl 1h");
});
test.before.each(() => {
  evening = new Date().toISOString();
});
test.after(() => cluster.stop());

test("no host has tried, which is certain only without a gap", async () => {
  await explains(2, /no success: (never tried|outage .*)/);
  await explains(3, /unknown: the history has a gap .*/, "25h");
});

test("the job has succeeded, whatever the gaps", async () => {
  await job("--owner host-1", "true");
  await explains(0, /succeeded on host-1 at .*/, "25h");
});

test("the job has failed, with a code or a signal, or was stopped", async () => {
  assert.is((await job("--owner host-2 --metadata mine", "exit 3")).code, 3);
  await explains(2, /no success: failed on host-2 .*: exit code 3.*/);
  await job("--owner host-3", "kill -9 $$");
  await explains(2, /no success: failed on host-3 .*: SIGKILL.*/);
  await job("--owner host-1 --hold-at-most 300ms", "trap 'exit 0' TERM; sleep 600 & wait");
  await explains(2, /no success: failed on host-1 .*/);
});

test("a result that cannot be recorded changes no exit code, and metadata is not taken for it", async () => {
  const metadata = "lockmgr run: exit code 0".padStart(4096);
  assert.is((await lockmgr("run job --ttl 5m --metadata", metadata, "--", "false")).code, 1);
  await explains(3, /unknown: no exit code was recorded .*/);
});

test("the service was down", async () => {
  await lockmgr("history job");
  await cluster.kill(0);
  await sleep(5_000);
  await cluster.restart(0);
  await lockmgr("health --timeout 2m");
  await explains(2, /no success: outage from .* to .*: the service was down.*/);
});

test("the job still runs, and the reason of an operator is no exit code", async () => {
  await lockmgr("acquire job --ttl 1h --owner host-2");
  await explains(2, /no success: still running on host-2 since .*/);
  await lockmgr("force-release job --reason", "exit code 0");
  await explains(2, /no success: failed on host-2 .*forced.*/);
});

test("the job was refused", async () => {
  await job("--owner host-1 --hold-at-least 5m", "true");
  await explains(0, /succeeded on host-1 .*/);
  evening = new Date().toISOString();
  await job("--owner host-3", "true");
  await explains(2, /no success: tried on host-3 .*refused: minimum hold or lock-delay of host-1.*/);
});

test.run();
