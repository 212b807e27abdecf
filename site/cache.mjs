// @ts-check
// The folders of the build, and how it avoids repeating a slow step.

import { createHash } from "node:crypto";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

export const site = dirname(fileURLToPath(import.meta.url));
export const built = join(site, "dist");

/**
 * Lets `make` create the folder, unless it has done so for the same contents of the input files.
 * @param {string} folder
 * @param {readonly string[]} inputs
 * @param {() => void | Promise<void>} make
 */
export async function makeOnce(folder, inputs, make) {
  const hash = createHash("sha256");
  for (const path of inputs) hash.update(path).update(readFileSync(path));
  const stamp = join(folder, `.made-from-${hash.digest("hex")}`);
  if (existsSync(stamp)) return;
  rmSync(folder, { recursive: true, force: true });
  await make();
  writeFileSync(stamp, "");
}
