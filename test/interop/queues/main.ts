// Runs the recipe "one job of a kind in the queue" with real Celery and real BullMQ on Redis.

import assert from "node:assert/strict";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { findOrInstall, redis } from "../../support/debian.ts";
import { until } from "../../support/nodes/cluster.ts";
import type { Report } from "../../support/report.ts";
import { root } from "../../support/run.ts";
import { startRedis } from "../../support/servers.ts";
import { installExamples, pythonEnvironment } from "../../support/toolchains.ts";
import { buildPythonDriver, develop, mypyCache } from "../clients/python.ts";
import { patient } from "../clients/scenario.ts";
import { type Environment, load } from "../guards/packages.ts";
import { start } from "../guards/recipes.ts";

const examples = join(root, "examples", "unique-job");
const sources = join(root, "clients/python/src");
const rule = "a job is queued once, and runs once although it is delivered twice and its worker is killed";

/** Scripts for Redis that copy the one waiting job, as a producer does that repeats a message. */
const copyJob = {
  celery: `local job = redis.call("LINDEX", "celery", 0):gsub('"delivery_tag": *"', "%0copy-")
    redis.call("LPUSH", "celery", job)`,
  bullmq: 'redis.call("COPY", "bull:reports:1", "bull:reports:copy") redis.call("LPUSH", "bull:reports:wait", "copy")',
};

export async function runQueues(report: Report, endpoint: string): Promise<void> {
  const programs = await findOrInstall(redis);
  const celery = await pythonEnvironment("python-celery", ["celery[redis]==5.7.0", "grpcio", "protobuf", "psutil"]);
  if (programs.folder === null) return report.skip(rule, programs.reason);
  if (celery.folder === null) return report.skip(rule, celery.reason);
  await installExamples();
  await buildPythonDriver();
  const python = join(celery.folder, "python");
  const server = await startRedis(programs.folder);
  const env = { ...server.env, LOCKMGR_ENDPOINTS: endpoint, PYTHONPATH: sources, PYTHONDONTWRITEBYTECODE: "1" };
  await Promise.all([
    report.rule(`celery: ${rule}`, () => check("celery", [python, join(examples, "reports.py")], env)),
    report.rule(`bullmq: ${rule}`, () => check("bullmq", [process.execPath, join(examples, "reports.mjs")], env)),
  ]);
  await server.stop();
  await report.rule("ruff and mypy find nothing in the program for Celery", async () => {
    const files = ["--no-cache", "--config", "pyproject.toml", examples];
    await develop("ruff", ["format", "--diff", ...files]);
    await develop("ruff", ["check", ...files]);
    // Celery has no types.
    const flags = ["--disable-error-code=import-untyped", "--allow-untyped-decorators", "--follow-imports=silent"];
    const cache = `--cache-dir=${mypyCache("queues")}`;
    await develop("mypy", [cache, ...flags, "--python-executable", python, examples], { MYPYPATH: sources });
  });
}

async function check(name: keyof typeof copyJob, command: readonly string[], env: Environment): Promise<void> {
  await using client = await connect(String(env.LOCKMGR_ENDPOINTS), patient);
  const enqueue = async (seconds: number) => (await start([...command, name, `${seconds}`], env).succeeds()).trim();
  const untilFree = () =>
    until("the lock is free", async () => (await client.check(`reports/${name}`)).holders.length === 0);
  assert.deepEqual([await enqueue(3600), await enqueue(0)], ["queued", "already queued or running"]);
  const store = new (load("ioredis").Redis)(String(env.REDIS_URL), { keyPrefix: "" });
  await store.eval(copyJob[name], 0).finally(() => store.quit());

  const workers = [start(command, env), start(command, env)];
  const printed = (line: RegExp) => workers.flatMap(({ output }) => [...output().matchAll(line)]);
  const builds = () => printed(/process (\d+) builds \w+ with token (\d+)\n/g);
  const skips = () => printed(/its ticket is spent/g).length;
  try {
    await until("one worker builds, and the other skips", () => builds().length > 0 && skips() > 0);
    assert.equal(await enqueue(0), "already queued or running");
    process.kill(Number(builds()[0]?.[1]), "SIGKILL");
    await until("the queue delivers the job again", () => skips() > 1);
    await untilFree();
    assert.equal(builds().length, 1);
    assert.equal(await enqueue(0), "queued");
    await until("the next job runs", () => builds().length === 2);
    await untilFree();
  } finally {
    // The pool of Celery ends with its parent.
    for (const worker of workers) worker.kill();
  }
}
