// The builds of nodejs.org. A release packs one, because the machine's own Node.js may need further libraries, or lack
// its licence file.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support/run.ts";
import { installed } from "./loaders.ts";

export const releaseNodeVersion = "26.15.1";

/** The oldest Node.js on which the server and the command line start. */
export const minimumNodeVersion: string = JSON.parse(
  readFileSync(join(root, "package.json"), "utf8"),
).engines.node.slice(">=".length);

/** Returns the path of the build from nodejs.org, which this package has for Linux. */
export async function releaseNode(version = releaseNodeVersion): Promise<string> {
  const runtime = `node-linux-${process.arch}`;
  return join(await installed(runtime, `${runtime}@${version}`), runtime, "bin/node");
}
