// Runs the two recipes for jobs in a queue with real Celery and real BullMQ on Redis.

import { equal } from "node:assert/strict";
import { join } from "node:path";
import { findOrInstall, redis } from "../../support/debian.ts";
import type { Report } from "../../support/report.ts";
import { root } from "../../support/run.ts";
import { installExamples, pythonEnvironment } from "../../support/toolchains.ts";
import { buildPythonDriver, develop, mypyCache } from "../clients/python.ts";
import { start } from "../guards/recipes.ts";
import { checkGracefulStop } from "./replicas.ts";
import { atLeastOnce, atMostOnce, producerScenes, type Scenes } from "./scenes.ts";
import { type Stage, withStage } from "./stage.ts";

const examples = join(root, "examples", "unique-job");
const drivers = join(root, "test", "interop", "queues");
const sources = join(root, "clients/python/src");
const rule = "each job in a queue does its work, or is listed as failed";

const recipes = [
  { file: "reports", ...atLeastOnce, lockOf: (name: string) => `reports/queued/${name}` },
  { file: "mails", ...atMostOnce, lockOf: (name: string) => `mails/${name}` },
];

/** `word` selects the programs whose file name contains it. */
export async function runQueues(report: Report, word: string): Promise<void> {
  const programs = await findOrInstall(redis);
  const celery = await pythonEnvironment("python-celery", ["celery[redis]==5.7.0", "grpcio", "protobuf", "psutil"]);
  if (programs.folder === null) return report.skip(rule, programs.reason);
  if (celery.folder === null) return report.skip(rule, celery.reason);
  await installExamples();
  await buildPythonDriver();
  const python = join(celery.folder, "python");
  const env = { PYTHONPATH: sources, PYTHONDONTWRITEBYTECODE: "1" };
  const redisFolder = programs.folder;
  const plays = recipes.flatMap(({ file, ofQueue, ofService, lockOf }) =>
    Object.entries({ py: python, mjs: process.execPath }).map(async ([ending, interpreter]) => {
      const name = `${file}.${ending}`;
      if (!name.includes(word)) return;
      const program = join(examples, name);
      const driver = [interpreter, join(drivers, `driver.${ending}`), program];
      await withStage({ driver, env, redis: redisFolder }, async (stage) => {
        const play = async (some: Scenes) => {
          for (const [title, scene] of Object.entries(some)) await report.rule(`${name}: ${title}`, () => scene(stage));
        };
        await Promise.all([play(ofQueue), play(producerScenes(lockOf))]);
        await play(ofService);
        await report.rule(`${name}: runs as a command`, () => checkCommand(stage, [interpreter, program]));
      });
    }),
  );
  await Promise.all(plays);
  const { folder: bin } = celery;
  if ("replicas".includes(word)) {
    await report.rule("a Celery worker under run finishes its task before the next replica starts", () =>
      checkGracefulStop(bin, redisFolder),
    );
  }
  await report.rule("ruff and mypy find nothing in the programs for Celery", async () => {
    const files = ["--no-cache", "--config", "pyproject.toml", examples, drivers];
    await develop("ruff", ["format", "--diff", ...files]);
    await develop("ruff", ["check", ...files]);
    // Celery has no types.
    const flags = ["--disable-error-code=import-untyped", "--allow-untyped-decorators", "--follow-imports=silent"];
    const cache = `--cache-dir=${mypyCache("queues")}`;
    await develop("mypy", [cache, ...flags, "--python-executable", python, examples, drivers], { MYPYPATH: sources });
  });
}

/** The program with its own work, as the recipe shows it. */
async function checkCommand(stage: Stage, command: readonly string[]): Promise<void> {
  const env = { ...stage.env, REDIS_URL: `${stage.env.REDIS_URL}/2` };
  const worker = start(command, env);
  try {
    equal(await start([...command, "march", "0"], env).succeeds(), "queued\n");
    await worker.prints("march with token");
  } finally {
    worker.kill();
  }
}
