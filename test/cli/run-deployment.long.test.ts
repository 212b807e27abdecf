// `run` at a deployment: a graceful stop, a replica that waits, and a service that starts later.

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { at, type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { command, endCommands, type Running, startCommand } from "./commands.ts";

const test = suite("cli/run at a deployment");

let cluster: Cluster;
const env = () => ({ LOCKMGR_ENDPOINTS: at(cluster.sites, 0).grpc });
const lockmgr = (line: string) => command(line.split(" "), env());
const untilWaiting = (name: string, count: number) =>
  until(
    "the replica waits",
    async () => JSON.parse((await lockmgr(`check ${name} --json`)).stdout).queue_length === count,
  );

test.before(async () => {
  cluster = await startCluster({ size: 1 });
});
test.after.each(endCommands);
test.after(() => cluster.stop());

/** A job with a step that ends when the file `go` exists, and a helper that outlives the job. It logs all signals. */
const job = `
const { appendFileSync, existsSync } = require("fs");
const [folder, role = "job"] = process.argv.slice(2);
const log = (text) => appendFileSync(folder + "/log", role + " " + text + "\\n");
const start = (name) => require("child_process").spawn(process.execPath, [__filename, folder, name]);
for (const signal of ["SIGTERM", "SIGHUP"]) process.on(signal, () => (log(signal), role === "job" || process.exit(1)));
setInterval(() => role === "step" && existsSync(folder + "/go") && process.exit(0), 20);
if (role === "job") start("helper"), start("step").on("exit", (code) => (log("ends after " + code), process.exit(0)));
else log("works");`;

async function startJob(name: string, options: string) {
  const folder = temporaryDirectory();
  writeFileSync(join(folder, "job.cjs"), job);
  const args = [...`run ${name} --ttl 5m ${options} --`.split(/ +/), process.execPath, join(folder, "job.cjs"), folder];
  const running: Running = startCommand(args, env());
  const file = join(folder, "log");
  const lines = () => (existsSync(file) ? readFileSync(file, "utf8").trimEnd().split("\n") : []);
  const logs = (line: string) => until(`the log has "${line}"`, () => lines().includes(line));
  await Promise.all([logs("step works"), logs("helper works")]);
  return { running, logs, file, later: () => lines().slice(2), endStep: () => writeFileSync(join(folder, "go"), "") };
}

test("with --forward-to command a job finishes its step, its helper is stopped then, and the next replica follows", async () => {
  const { running, logs, later, endStep, file } = await startJob("graceful", "--forward-to command");
  const next = startCommand(["run", "graceful", "--ttl", "5m", "--", "sh", "-c", `echo next >> ${file}`], env());
  await untilWaiting("graceful", 1);
  // A reload is not passed on later, where it would replace the signal that stops.
  for (const signal of ["SIGTERM", "SIGHUP"] as const) {
    running.signal(signal);
    await logs(`job ${signal}`);
  }
  endStep();
  assert.equal([(await running.ended).code, (await next.ended).code], [0, 0]);
  assert.equal(later(), ["job SIGTERM", "job SIGHUP", "job ends after 0", "helper SIGTERM", "next"]);
});

test("by default the signal also reaches the step", async () => {
  const { running, later } = await startJob("default", "");
  running.signal("SIGTERM");
  await running.ended;
  assert.ok(later().includes("step SIGTERM"), later().join());
});

test("with --forward-to command a lost lock stops the step too", async () => {
  const { running, later } = await startJob("lost", "--forward-to command --delay 1m --grace 30s");
  await lockmgr("force-release lost --reason test");
  assert.is((await running.ended).code, 20);
  assert.ok(later().includes("step SIGTERM"), later().join());
});

test("without a terminal, a run says once and late for whom it waits now, and a short wait says nothing", async () => {
  const options = ["--ttl", "5m", "--metadata", "v2"];
  const wait = (owner: string, script: string) =>
    startCommand(["run", "deploy", "--owner", owner, ...options, "--", "sh", "-c", script], env());
  await lockmgr("acquire deploy --owner first --ttl 5m");
  const second = wait("second", "exec sleep 600");
  await untilWaiting("deploy", 1);
  const beganAt = performance.now();
  const third = wait("third", "true");
  await untilWaiting("deploy", 2);
  await lockmgr("force-release deploy --reason test");
  const isEarly = performance.now() - beganAt < 15_000;
  await until("the line is printed", () => third.stderr() !== "");
  assert.ok(performance.now() - beganAt >= 30_000);
  second.signal("SIGTERM");
  const printed = [(await second.ended).stderr, (await third.ended).stderr];
  const line = `lockmgr: waiting for deploy: position 1 in the queue, held by second; holder's metadata: "v2"\n`;
  if (isEarly) assert.equal(printed, ["", line]);
  else assert.match(printed[1] ?? "", /^lockmgr: waiting for deploy: .*\n$/);
});

test("--connect-timeout lets commands wait for a service that starts later, and without it they fail at once", async () => {
  await cluster.kill(0);
  const lines = ["run early --ttl 5m -- true", "history early", "member list"];
  const patient = lines.map((line) => lockmgr(`--connect-timeout 5m ${line}`));
  for (const line of [...lines, "--connect-timeout 1s run early -- true", "--connect-timeout 1s member list"]) {
    assert.is((await lockmgr(line)).code, 70, line);
  }
  await cluster.restart(0);
  for (const { code, stderr } of await Promise.all(patient)) assert.is(code, 0, stderr);
  assert.match((await lockmgr("--connect-timeout 2d ls")).stderr, "--connect-timeout must be at most 1d");
});

test.run();
