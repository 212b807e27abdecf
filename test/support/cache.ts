// Where tools are kept. Downloads go into the cache that all checkouts share, and never change there. Everything that is
// built from the working tree stays in the checkout, and is built again in every run.

import { createHash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { symlink } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { cacheDirectory } from "../../tools/releases.ts";
import { root } from "./run.ts";

/** The folder of a tool in the shared cache. `versions` are all texts that decide its content. */
export function cachedFolder(name: string, ...versions: readonly string[]): string {
  const digest = createHash("sha256").update(JSON.stringify(versions)).digest("hex");
  return join(cacheDirectory, "interop", `${name}-${digest.slice(0, 12)}`);
}

/**
 * Fills a folder of the shared cache, unless it exists. `install` returns null on success, otherwise the error. Other
 * processes see only a complete installation. A Python environment cannot be moved, so `folder` is a link to it.
 */
export async function installOnce(
  folder: string,
  install: (target: string) => Promise<string | null>,
): Promise<string | null> {
  if (existsSync(folder)) return null;
  console.log(`installing ${folder} (this may take minutes)`);
  mkdirSync(dirname(folder), { recursive: true });
  const target = mkdtempSync(`${folder}-`);
  const problem = await install(target);
  // Another process may have finished the same installation first.
  if (problem !== null || existsSync(folder)) {
    rmSync(target, { recursive: true, force: true });
    return problem;
  }
  symlinkSync(basename(target), `${target}.link`);
  renameSync(`${target}.link`, folder);
  return null;
}

/** An empty folder in this checkout. */
export function emptyBuildFolder(name: string): string {
  const folder = join(root, "node_modules", ".cache", "interop", name);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  return folder;
}

/**
 * Parts that run at the same time share one build, because a second one would empty the folder of the first. The parts of
 * `.ci/run` are processes, which pass the result as JSON through the folder SHARED_BUILDS.
 */
export function buildOnce<Built>(name: string, build: () => Promise<Built>): () => Promise<Built> {
  let built: Promise<Built> | null = null;
  const folder = process.env.SHARED_BUILDS;
  return () => {
    built ??= folder === undefined ? build() : shareBuild(join(folder, name), build);
    return built;
  };
}

async function shareBuild<Built>(claim: string, build: () => Promise<Built>): Promise<Built> {
  const result = `${claim}.json`;
  // Creating a link is atomic, and its target names the process that builds.
  const isOwn = await symlink(String(process.pid), claim).then(
    () => true,
    () => false,
  );
  if (isOwn) {
    const outcome = await build().then(
      (built) => ({ built }),
      (error: Error) => ({ error: error.stack }),
    );
    writeFileSync(`${claim}.draft`, JSON.stringify(outcome));
    renameSync(`${claim}.draft`, result);
  }
  while (!existsSync(result)) {
    // Throws if the process has ended without a result.
    process.kill(Number(readlinkSync(claim)), 0);
    await pause(200);
  }
  const { built, error } = JSON.parse(readFileSync(result, "utf8"));
  if (error !== undefined) throw new Error(error);
  return built;
}
