// The recipe "Another host repeats a failed job": the programs in examples/periodic-job and the shell's lines, as they
// are printed, on three hosts with their default timeouts.

import { deepEqual, equal, match, notEqual } from "node:assert/strict";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { blocksOf } from "../../docs/page.ts";
import { at, type Cluster, leaderOf, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { root, run } from "../../support/run.ts";
import { start } from "../guards/recipes.ts";
import { go } from "./go.ts";
import { clientClasspath } from "./java.ts";
import { quickStart } from "./java-build.ts";
import { languages } from "./languages.ts";
import { pythonCommand } from "./python.ts";
import { patient } from "./scenario.ts";

type Language = keyof typeof languages | "shell";
/** Without an argument, a host has the minimum hold that is printed. */
type Host = (holdSeconds?: number) => readonly string[];

const examples = join(root, "examples", "periodic-job");
const cli = join(root, "dist", "src", "cli", "main.js");
const page = readFileSync(join(root, "examples/periodic-job/README.md"), "utf8");
const [, script, calls, monitoring] = blocksOf(page);

const withArgument =
  (command: readonly string[]): Host =>
  (seconds) =>
    seconds === undefined ? command : [...command, `${seconds}`];

type Edit = (source: string) => string;

function copy(name: string, folder: string, edit: Edit = (source) => source): string {
  writeFileSync(join(folder, name), edit(readFileSync(join(examples, name), "utf8")));
  return join(folder, name);
}

/** These make a program close its client when it gets the lock "stop", as a service does at SIGTERM. */
const closings: Record<keyof typeof languages, Edit> = {
  // Like the other jobs, this one then continues until its line arrives.
  typescript: (source) =>
    source
      .replace("try {", 'client.acquire("stop").then(() => client.close());\n$&')
      .replace("process.stdin, signal", "process.stdin"),
  python: (source) =>
    source.replace(
      'once_per_period(client, "',
      'import threading; threading.Thread(target=lambda: (client.acquire("stop"), client.close())).start(); $&',
    ),
  go: (source) =>
    source.replace("return oncePerPeriod(", 'go func() { client.Acquire(ctx, "stop"); client.Close() }(); $&'),
  java: (source) =>
    source.replace("oncePerPeriod(client,", 'client.acquireAsync("stop").thenRunAsync(client::close); $&'),
};

const builders: Record<Language, (folder: string, edit?: Edit) => Promise<Host>> = {
  typescript: async (folder, edit) => {
    mkdirSync(join(folder, "node_modules"));
    symlinkSync(root, join(folder, "node_modules", "lockmgr"));
    return withArgument([process.execPath, copy("job.mjs", folder, edit)]);
  },
  python: async (folder, edit) => withArgument(pythonCommand(copy("job.py", folder, edit))),
  go: async (folder, edit) => {
    await go("build", ["-o", join(folder, "job"), copy("job.go", folder, edit)]);
    return withArgument([join(folder, "job")]);
  },
  java: async (folder, edit) =>
    withArgument(["java", ...quickStart, "-cp", clientClasspath(), copy("Job.java", folder, edit)]),
  shell: async (folder) => {
    await run("sh", ["-c", script?.text ?? ""], { cwd: folder });
    const [line = ""] = /^.* 12h(?= false)/.exec(calls?.text ?? "") ?? [];
    const job = `sh -c 'echo running; read answer; [ "$answer" = ok ] && echo done'`;
    return (seconds) => {
      const call = seconds === undefined ? line : line.replace("12h", `${seconds}s`);
      return ["sh", "-c", `cd "$0" && exec ${call} ${job}`, folder];
    };
  },
};

const trios: readonly (readonly [Language, Language, Language])[] = [
  ...(Object.keys(builders) as Language[]).map((language) => [language, language, language] as const),
  ["typescript", "python", "go"],
  ["go", "shell", "java"],
  ["shell", "java", "python"],
];

export async function runPeriodicJob(report: Report, word: string): Promise<void> {
  const folder = temporaryDirectory();
  writeFileSync(join(folder, "lockmgr"), `#!/bin/sh\nexec "${process.execPath}" "${cli}" "$@"\n`, { mode: 0o755 });
  const hosts = new Map<Language, Host>();
  for (const [language, build] of Object.entries(builders) as [Language, (typeof builders)[Language]][]) {
    const toolchain = language === "shell" ? null : await languages[language].driver();
    if (toolchain?.command === null) report.skip(`periodic job: ${language}`, toolchain.reason);
    else hosts.set(language, await build(folder));
  }
  for (const [language, host] of hosts) {
    const rule = `periodic job: ${language}: an invalid hold is rejected before the work, and the longest one is not`;
    if (rule.includes(word))
      await report.rule(rule, () => withCluster({ size: 1 }, (cluster) => playHolds(cluster, host, folder)));
  }
  for (const [language, edit] of Object.entries(closings) as [Language, Edit][]) {
    const rule = `periodic job: ${language}: a host that closes its client keeps its turn until the job ends`;
    if (!rule.includes(word) || !hosts.has(language)) continue;
    await report.rule(rule, async () => {
      const host = await builders[language](temporaryDirectory(), edit);
      await withCluster({ size: 1 }, (cluster) => playClosing(cluster, host));
    });
  }
  for (const trio of trios) {
    const rule = `periodic job: ${trio.join(", ")}: a failure and a crash are repeated, and a success is not`;
    if (!rule.includes(word) || !trio.every((language) => hosts.has(language))) continue;
    const three = trio.map((language) => hosts.get(language) as Host);
    await report.rule(rule, () => withCluster({ size: 3 }, (cluster) => playTwoPeriods(cluster, three, folder)));
  }
}

async function playHolds({ sites }: Cluster, host: Host, bin: string): Promise<void> {
  const env = { PATH: `${bin}:${process.env.PATH}`, LOCKMGR_ENDPOINTS: at(sites, 0).grpc };
  const runWith = (seconds: number) => run("sh", ["-c", 'echo ok | "$@"', "sh", ...host(seconds)], { env });
  const daySeconds = 86_400;
  for (const seconds of [0, daySeconds + 1]) {
    const { code, output, stdout } = await runWith(seconds);
    equal(stdout, "");
    notEqual(code, 0);
    match(output, /the hold must be from 1 second to 24 hours/);
  }
  const { code, output, stdout } = await runWith(daySeconds);
  deepEqual([code, stdout], [0, "running\ndone\n"], output);
}

async function playClosing({ sites }: Cluster, host: Host): Promise<void> {
  await using client = await connect(at(sites, 0).grpc, patient);
  const stop = await client.acquire("stop");
  const closing = start(host(), { LOCKMGR_ENDPOINTS: at(sites, 0).grpc });
  try {
    await closing.prints("running");
    await until("the host waits for its signal", async () => (await client.check("stop")).queueLength === 1);
    await stop.release();
    // Closing releases a lock without a block immediately.
    await client.acquire("stop");
    equal((await client.check("billing/turn")).holders.length, 1);
    closing.child.stdin.end("ok\n");
    await client.acquire("billing/turn");
  } finally {
    closing.kill();
  }
}

async function playTwoPeriods(cluster: Cluster, hosts: readonly Host[], bin: string): Promise<void> {
  const endpoints = cluster.sites.map(({ grpc }) => grpc).join();
  const env = { PATH: `${bin}:${process.env.PATH}`, LOCKMGR_ENDPOINTS: endpoints };
  await using client = await connect(endpoints, patient);
  const started: ReturnType<typeof start>[] = [];
  const startHost = (host: number, seconds?: number) =>
    at(started, started.push(start(at(hosts, host)(seconds), env)) - 1);
  const untilWaiting = (count: number) =>
    until(`${count} hosts wait`, async () => (await client.check("billing/turn")).queueLength === count);
  try {
    const yesterday = startHost(0, 1);
    yesterday.child.stdin.end("ok\n");
    equal(await yesterday.succeeds(), "running\ndone\n");
    await until("the next period begins", async () => (await client.check("billing/done")).delays.length === 0);

    const failing = startHost(0);
    await failing.prints("running");
    const crashing = startHost(1);
    await untilWaiting(1);
    const succeeding = startHost(2);
    await untilWaiting(2);
    const leader = await leaderOf(cluster);
    const graph = await (await fetch(`${at(cluster.sites, leader).http}/v1/waits`)).json();
    const areCandidates = (graph as { waits: { election: boolean }[] }).waits.map(({ election }) => election);
    deepEqual([...new Set(areCandidates)], [true], "no wait counts for LockmgrLongWait");
    deepEqual([crashing.output(), succeeding.output()], ["", ""]);

    failing.child.stdin.end("no\n");
    await crashing.prints("running");
    await until("the failed host has ended", () => failing.child.exitCode !== null);
    notEqual(failing.child.exitCode, 0);
    const waiting = startHost(0);
    await untilWaiting(2);
    equal(succeeding.output(), "");

    crashing.kill();
    await succeeding.prints("running");
    await cluster.kill(leader);
    await leaderOf(cluster, [leader]);
    succeeding.child.stdin.end("ok\n");
    equal(await succeeding.succeeds(), "running\ndone\n");
    equal(await waiting.succeeds(), "skipped\n");
    equal(await startHost(1).succeeds(), "skipped\n", "a late host");

    const { code, output } = await run("sh", ["-c", monitoring?.text ?? "false"], { env });
    equal(code, 0, output);
  } finally {
    for (const host of started) host.kill();
  }
}
