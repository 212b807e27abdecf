// "A hung process keeps its locks" in docs/use/PARTITIONS.md: its work and the command of its liveness probe, as they
// are printed, but in a directory of the test.

import { equal, ok } from "node:assert/strict";
import { readdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { blocksOf } from "../../docs/page.ts";
import { at } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { root, run } from "../../support/run.ts";
import type { Fleet } from "./fleet.ts";
import type { Program } from "./programs.ts";

const ttlMs = 10_000;

/** At SIGHUP, the step of partition 0 never ends. At SIGUSR2, the event loop is blocked. */
const aroundWork = `
import { setTimeout as sleep } from "node:timers/promises";
import { type Assignment, connect } from "lockmgr";

let isStuck = false;
process.on("SIGHUP", () => (isStuck = true));
process.on("SIGUSR2", () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));
async function step(partition: number, token: number): Promise<void> {
  await sleep(50);
  if (!isStuck || partition > 0) return;
  console.error("stuck with token", token);
  await new Promise(() => {});
}
const client = await connect(process.env.LOCKMGR_ENDPOINTS ?? "", { ttlMs: ${ttlMs} });
process.on("SIGTERM", () => client.close());
await client.sharePartitions("orders", Number(process.argv[2]), consume);
`;

/** `typescript` is the example, next to which this puts the page's work. */
export async function playProbe(fleet: Fleet, typescript: Program): Promise<void> {
  const files = temporaryDirectory();
  const page = readFileSync(join(root, "docs/use/PARTITIONS.md"), "utf8").replaceAll("/tmp", files);
  const blocks = blocksOf(at(page.split("## A hung process keeps its locks\n"), 1));
  const [command = "", ...args] = at(blocks, 1).text.match(/(?<=^ +- ).*/gm) ?? [];
  const passes = async () => (await run(command, args)).code === 0;
  const letMinutesPass = (minutes: number) => {
    const then = new Date(Date.now() - minutes * 60_000);
    for (const file of readdirSync(files)) utimesSync(join(files, file), then, then);
  };
  const file = join(dirname(at(typescript, 1)), "hanging.ts");
  writeFileSync(file, at(blocks, 0).text + aroundWork);
  await checkTypes(file, at(typescript, 1));

  const healthy = fleet.spawn([process.execPath, file]);
  await until("both partitions have work", () => readdirSync(files).length === 2);
  letMinutesPass(4);
  await until("the probe passes after the next steps", passes);
  healthy.child.kill("SIGTERM");
  equal(await healthy.ended(), 0, healthy.errors());
  letMinutesPass(4);
  ok(await passes(), "a process without work passes");
  const withoutFind = await run(`/bin/${command}`, args, { env: { PATH: files } });
  ok(withoutFind.code !== 0 && withoutFind.output.includes("find"), "the probe fails if its command is missing");

  const hung = fleet.spawn([process.execPath, file]);
  await until("both partitions have work", () => readdirSync(files).length === 2);
  hung.child.kill("SIGHUP");
  await until("a step is stuck", () => hung.errors().includes("stuck"));
  letMinutesPass(1);
  ok(await passes(), "a slow step passes");
  letMinutesPass(4);
  ok(!(await passes()), "one stuck step fails the probe");

  hung.child.kill("SIGUSR2");
  await pause(1.5 * ttlMs);
  equal(fleet.partitionsOf(hung).length, 2, "the hung process keeps its locks");
  fleet.join(typescript);
  fleet.signal(hung, "SIGKILL");
  equal(await fleet.settle(), 2);
}

async function checkTypes(file: string, example: string): Promise<void> {
  const compilerOptions = { noEmit: true, composite: false, typeRoots: [join(root, "node_modules", "@types")] };
  const project = { extends: join(root, "tsconfig.base.json"), compilerOptions, files: [file, example] };
  writeFileSync(join(dirname(file), "tsconfig.json"), JSON.stringify(project));
  const compiler = join(root, "node_modules", "typescript", "bin", "tsc");
  const { code, output } = await run(process.execPath, [compiler, "--project", dirname(file)]);
  equal(code, 0, output);
}
