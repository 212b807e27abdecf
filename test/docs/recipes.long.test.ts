// Recipes of RECIPES.md as printed, in the situations that the page itself cannot show: crashes and parallel callers.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/client/index.ts";
import { program, secureCluster } from "../deploy/secure-cluster.ts";
import { start } from "../interop/guards/recipes.ts";
import { patient } from "../sdk/time.ts";
import { at, withCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";
import { until } from "../support/patience.ts";
import { root, run } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { blocksOf } from "./page.ts";
import { compilePrograms } from "./programs.ts";

const test = suite("docs/recipes");

const blocksUnder = (heading: string) =>
  blocksOf(at(readFileSync(join(root, "docs/use/RECIPES.md"), "utf8").split(`## ${heading}\n`), 1));

const blocksOfExample = (name: string) => blocksOf(readFileSync(join(root, "examples", name, "README.md"), "utf8"));

const untilLine = 'await new Promise((resolve) => process.stdin.once("data", resolve));';

/** Compiles the recipe for a pool with these statements as its job, and returns the command. */
function poolWorker(endpoint: string, job: string, before = ""): string[] {
  const folder = temporaryDirectory();
  mkdirSync(join(folder, "node_modules"));
  symlinkSync(root, join(folder, "node_modules/lockmgr"));
  symlinkSync(join(root, "node_modules/@types"), join(folder, "node_modules/@types"));
  const block = at(blocksOfExample("resource-pool"), 0);
  const text = before + block.text.replace("console.log(gpu, lock.state)", `{ ${job} }`);
  compilePrograms([{ ...block, text }], folder, (source) => source.replace("localhost:9090", endpoint));
  return [process.execPath, join(folder, `programs/line-${block.line}.mjs`)];
}

test("a pool gives each worker its own resource, that of a crashed one to the next, and none that is held", () =>
  withCluster({ size: 1 }, async ({ sites }) => {
    const command = poolWorker(at(sites, 0).grpc, `console.log(gpu); ${untilLine}`);
    await using client = await connect(at(sites, 0).grpc, patient);
    const workers: ReturnType<typeof start>[] = [];
    const add = () => at(workers, workers.push(start(command, {})) - 1);
    try {
      const maintenance = await client.acquire("gpu/2");
      const [first, second] = [add(), add()];
      await Promise.all([first.prints("gpu/"), second.prints("gpu/")]);
      deepEqual([first.output(), second.output()].sort(), ["gpu/0\n", "gpu/1\n"]);
      const third = add();
      await until("the third has a permit", async () => (await client.check("gpu")).holders.length === 3);
      const fourth = add();
      await until("the fourth waits", async () => (await client.check("gpu")).queueLength === 1);
      equal(third.output(), "");
      await maintenance.release();
      await third.prints("gpu/2");
      first.kill();
      await fourth.prints(first.output());
      for (const worker of [second, third, fourth]) {
        worker.child.stdin.end("done\n");
        await worker.succeeds();
      }
    } finally {
      for (const worker of workers) worker.kill();
    }
  }));

test("a worker that closes its client keeps its resource of the pool until the work ends", () =>
  withCluster({ size: 1 }, async ({ sites }) => {
    // Closing releases "plain" immediately, which shows that it has begun.
    const before = 'await client.acquire("plain"); process.on("SIGTERM", () => client.close());';
    const worker = start(poolWorker(at(sites, 0).grpc, `console.log(lock.token); ${untilLine}`, before), {});
    await using client = await connect(at(sites, 0).grpc, patient);
    try {
      await worker.prints("\n");
      worker.child.kill("SIGTERM");
      await client.acquire("plain");
      ok((await client.verify("gpu/0", Number(worker.output()))).current);
      worker.child.stdin.end("done\n");
      await until("the resource is free", async () => (await client.check("gpu/0")).holders.length === 0);
    } finally {
      worker.kill();
    }
  }));

test("after a pause, the work in a pool sees its loss immediately, but a combined signal does not", () =>
  withCluster({ size: 1 }, async ({ sites }) => {
    const job = `const combined = AbortSignal.any([signal]);
      await new Promise((resolve) => process.stdout.write("pauses\\n", resolve));
      process.kill(process.pid, "SIGSTOP");
      console.log(combined.aborted, signal.aborted, lock.state, "resumed");`;
    const worker = start(poolWorker(at(sites, 0).grpc, job), {});
    await using client = await connect(at(sites, 0).grpc, patient);
    try {
      await worker.prints("pauses");
      await client.acquire("gpu/0");
      worker.child.kill("SIGCONT");
      await worker.prints("resumed");
      equal(worker.output(), "pauses\nfalse true lost resumed\n");
    } finally {
      worker.kill();
    }
  }));

test("in the shell, an error of the test for a success does not run the job, and a skip is no success", () =>
  withCluster({ size: 1 }, async ({ sites }) => {
    const cwd = temporaryDirectory();
    const script = `[ "$3" = --shared ] && set -- $FOR_TEST "$@"\nexec "${process.execPath}" "${program}" "$@"`;
    writeFileSync(join(cwd, "lockmgr"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    const env = { PATH: `${cwd}:${process.env.PATH}`, LOCKMGR_ENDPOINTS: at(sites, 0).grpc };
    const shell = (line: string) => run("sh", ["-c", line], { cwd, env });
    const blocks = blocksOfExample("periodic-job");
    await shell(at(blocks, 1).text);
    const [line] = /^.* 12h(?= false)/.exec(at(blocks, 2).text) ?? [];
    const [monitor = ""] = at(blocks, 3).text.split("\n");
    const bill = `${line} sh -c 'echo billed >> log'`;

    equal((await shell(`FOR_TEST="--endpoints 127.0.0.1:${await freePort()}" ${bill}`)).code, 70);
    ok(!existsSync(join(cwd, "log")));
    equal((await shell(`${line} sh -c 'exit 3'`)).code, 3);
    match((await shell(monitor)).stdout, /^billing\/done: (unknown|no success)/);
    const hosts = await Promise.all([bill, bill, bill].map(shell));
    for (const { code, output } of hosts) equal(code, 0, output);
    equal(readFileSync(join(cwd, "log"), "utf8"), "billed\n");
    equal((await shell(monitor)).code, 0);
  }));

test("the principal of an environment may hold only names with its prefix", async () => {
  await using cluster = secureCluster();
  await cluster.type("lockmgr init cluster --nodes n1=n1.example");
  await cluster.type(at(blocksUnder("A name prefix per environment"), 1).text.slice("$ ".length));
  await cluster.type("lockmgr serve --dir cluster/n1");
  await cluster.untilServing("n1");
  const acquire = (name: string) =>
    run(process.execPath, [program, "--profile", cluster.path("staging"), "acquire", name]);
  equal((await acquire("staging/order/7")).code, 0);
  for (const name of ["order/7", "production/order/7", "staging2/order/7"]) {
    const { code, output } = await acquire(name);
    equal(code, 77);
    match(output, /staging/);
  }
});

test.run();
