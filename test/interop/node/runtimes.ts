// Programs from conda-forge.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { cachedFolder, installOnce } from "../../support/cache.ts";
import { fetchStep, throwIfFailed } from "../../support/fetching.ts";
import { has } from "../../support/needs.ts";

/** The path of the program of a package such as `gradle=9.3.1`; null if it is not cached and micromamba is missing. */
export async function installedRuntime(spec: string): Promise<string | null> {
  const [name = "", version = ""] = spec.split("=");
  const folder = cachedFolder(name, version);
  if (!existsSync(folder) && !has("micromamba")) return null;
  const create = ["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge", spec];
  throwIfFailed(
    await installOnce(folder, (target) => fetchStep("micromamba", [...create, "--prefix", join(target, name)])),
  );
  return join(folder, name, "bin", name);
}
