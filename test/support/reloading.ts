// Checks a program under a development server that reloads it. The program leads the election "scheduler", and
// publishes the version of its code.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { blocksOf } from "../docs/page.ts";
import { at, withCluster } from "./nodes/cluster.ts";
import { spawnChild } from "./nodes/node-process.ts";
import { freePort } from "./nodes/ports.ts";
import { until } from "./patience.ts";

interface Server {
  readonly cwd: string;
  /** The files of the project. "localhost:9090" stands for the node. */
  readonly files: Readonly<Record<string, string>>;
  readonly command: (port: number) => readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** The file that the developer saves, and its text. */
  readonly saved: readonly [name: string, text: (version: string) => string];
}

/** The code of the page whose first line is a comment with this file name. */
export function exampleOf(page: string, file: string): string {
  const block = blocksOf(page).find(({ text }) => text.split("\n")[0]?.endsWith(` ${file}`));
  if (block === undefined) throw new Error(`the page shows no ${file}`);
  return block.text;
}

/** Waits until each of three versions leads in its turn. Returns the number of leases that are left. */
export async function leasesAfterReloads({ cwd, files, command, env, saved: [name, textOf] }: Server): Promise<number> {
  let leases = 0;
  await withCluster({ size: 1 }, async ({ sites }) => {
    const [{ grpc, http }, port] = [at(sites, 0), await freePort()];
    const write = (file: string, text: string) => writeFileSync(join(cwd, file), text.replace("localhost:9090", grpc));
    for (const [file, text] of Object.entries({ ...files, [name]: textOf("v") })) write(file, text);
    const server = spawnChild(command(port), { cwd, env: { ...process.env, ...env }, detached: true });
    let output = "";
    for (const stream of [server.stdout, server.stderr]) stream.on("data", (chunk) => (output += chunk));
    const get = async (url: string) => (await fetch(url)).text();
    try {
      // The versions differ in length, because Python may take a file of the same size and second for unchanged.
      for (const version of ["v", "vv", "vvv"]) {
        let savedAt = Number.NEGATIVE_INFINITY;
        await until(`${version} leads`, async () => {
          if (server.exitCode !== null) throw new Error("the server has ended");
          // A server misses a save before it has begun to watch, so the developer saves again.
          if (version !== "v" && performance.now() > savedAt + 10_000) {
            write(name, textOf(version));
            savedAt = performance.now();
          }
          await Promise.all([get(`http://127.0.0.1:${port}`).catch(() => ""), pause(200)]);
          return (await get(`${http}/v1/locks/scheduler`)).includes(`"metadata":"${version}"`);
        });
      }
      leases = JSON.parse(await get(`${http}/v1/leases`)).leases.length;
    } catch (error) {
      throw new Error(`${error}\n${output}`);
    } finally {
      if (server.exitCode === null) process.kill(-Number(server.pid), "SIGKILL");
    }
  });
  return leases;
}
