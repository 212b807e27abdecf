// What the programs in examples/unique-job of c571f2e0 do, with real Celery and real BullMQ. The expectations are fixed
// here, because test/interop/queues follows today's programs.

import assert from "node:assert/strict";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { patient } from "../../interop/clients/scenario.ts";
import { type Environment, load } from "../../interop/guards/packages.ts";
import { start } from "../../interop/guards/recipes.ts";
import { Missing } from "../../support/needs.ts";
import { until } from "../../support/nodes/cluster.ts";
import type { Report } from "../../support/report.ts";
import { root } from "../../support/run.ts";
import { pythonEnvironment } from "../../support/toolchains.ts";

const rule = "a job is queued once, and runs once although it is delivered twice and its worker is killed";
const celeryPackages = ["celery[redis]==5.7.0", "grpcio", "protobuf", "psutil"];

/** Scripts for Redis that copy the one waiting job, as a producer does that repeats a message. */
const copyJob = {
  celery: `local job = redis.call("LINDEX", "celery", 0):gsub('"delivery_tag": *"', "%0copy-")
    redis.call("LPUSH", "celery", job)`,
  bullmq: 'redis.call("COPY", "bull:reports:1", "bull:reports:copy") redis.call("LPUSH", "bull:reports:wait", "copy")',
};

/** `folder` has the examples of the release. `env` names Redis and the node. */
export async function uniqueJobs(report: Report, folder: string, env: Environment): Promise<void> {
  const programs = join(folder, "unique-job");
  await report.rule(`bullmq: ${rule}`, () => check("bullmq", [process.execPath, join(programs, "reports.mjs")], env));
  await report.rule(`celery: ${rule}`, async () => {
    const celery = await pythonEnvironment("python-celery", celeryPackages);
    if (celery.folder === null) throw new Missing(celery.reason);
    const python = join(celery.folder, "python");
    const client = { PYTHONPATH: join(root, "clients/python/src"), PYTHONDONTWRITEBYTECODE: "1" };
    await check("celery", [python, join(programs, "reports.py")], { ...env, ...client });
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
