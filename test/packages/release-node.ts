// The Node.js that a release packs. The machine's own may need further libraries, or lack its licence file.

import { join } from "node:path";
import { installed } from "./loaders.ts";

export const releaseNodeVersion = "24.24.0";

/** Returns the path of the build from nodejs.org, which this package has for Linux. */
export async function releaseNode(): Promise<string> {
  const runtime = `node-linux-${process.arch}`;
  return join(await installed(runtime, `${runtime}@${releaseNodeVersion}`), runtime, "bin/node");
}
