// The Node.js that runs the measured nodes: that of the archive, because the speed depends much on the version.

import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { installed } from "../test/packages/loaders.ts";
import { cachedFolder } from "../test/support/cache.ts";
import { machine } from "./machine.ts";

export const archiveVersion = "26.15.1";
/** This package has the build of nodejs.org. */
const name = `node-linux-${process.arch}`;
const wanted = `${name}@${archiveVersion}`;
const other = process.env.BENCH_NODE || (process.platform === "linux" ? null : process.execPath);

/** It exists after `prepareRuntime`. */
export const executable: string = other ?? join(cachedFolder(name, wanted), "node_modules", name, "bin", "node");

/** Downloads Node.js if it is missing, and prints what the nodes run on. */
export async function prepareRuntime(): Promise<void> {
  if (other === null) await installed(name, wanted);
  const version = execFileSync(executable, ["--version"], { encoding: "utf8" }).trim();
  const { cores, cpu, load } = machine();
  console.log(`${cores} cores (${cpu}), load average ${load.toFixed(1)}`);
  console.log(`Nodes run on Node.js ${version} (${other ?? "as in the archive"})`);
}
