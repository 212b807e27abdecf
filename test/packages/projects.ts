// Folders in which the tests of the packages work: empty projects of users, and fresh clones of this repository.

import { cpSync, existsSync, lstatSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { patienceMs } from "../support/patience.ts";
import { root, run } from "../support/run.ts";

// `npm test` passes on the settings of this repository, which the shell of a user does not have.
for (const setting of ["ignore_scripts", "pack_destination"]) delete process.env[`npm_config_${setting}`];

/** Runs a shell command, which may install and compile. */
export const attempt = (cwd: string, command: string, env: Readonly<Record<string, string>> = {}) =>
  run("sh", ["-c", command], { cwd, env, withinMs: 8 * patienceMs });

/** Runs a shell command that must succeed, and returns its standard output. */
export async function must(...args: Parameters<typeof attempt>): Promise<string> {
  const { code, output, stdout } = await attempt(...args);
  assert.is(code, 0, `${args[1]}\n${output}`);
  return stdout.trim();
}

/** An empty project after `npm install` with these arguments. */
export async function projectWith(args: string): Promise<string> {
  const project = temporaryDirectory();
  writeFileSync(join(project, "package.json"), "{}");
  await must(project, `npm install --no-audit --prefer-offline ${args}`);
  return project;
}

/** A repository with one commit, which has the current files of this one. Nothing is installed or built. */
export async function freshClone(): Promise<string> {
  const clone = temporaryDirectory();
  for (const path of (await must(root, "git ls-files --cached --others --exclude-standard")).split("\n")) {
    if (existsSync(join(root, path))) cpSync(join(root, path), join(clone, path));
  }
  // Directly after a release, the real changelog has no unreleased changes.
  writeFileSync(join(clone, "CHANGELOG.md"), "## [Unreleased]\n\n### Added\n\n- Locks.\n");
  await commitAll(clone);
  return clone;
}

/** Turns a folder into a repository with one commit. */
export async function commitAll(folder: string): Promise<void> {
  await must(folder, "git init && git config user.name test && git config user.email test@example.com");
  await must(folder, "git config commit.gpgSign false && git config tag.gpgSign false");
  await must(folder, "git add . && git commit -m first");
}

export const bytesUnder = (folder: string): number =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .reduce((sum, entry) => sum + lstatSync(join(entry.parentPath, entry.name)).size, 0);

const use = `
    import { connect, LockError } from "lockmgr";
    export { fencedRedisCommands } from "lockmgr/guards";
    import { startTestNode } from "lockmgr/testing";
    export async function lose(): Promise<void> {
      await using node = await startTestNode({ ttlMs: 1_000 });
      // @ts-expect-error: a lock is given by its name
      await node.takeAway(await node.client.acquire("name"));
    }
    export async function use(): Promise<number> {
      await using client = await connect(["a:1"], { ttlMs: 5_000 });
      const attempt = await client.tryAcquire("name", { mode: "shared" });
      // @ts-expect-error: it may not have been acquired
      attempt.lock;
      // @ts-expect-error: there is no such option
      await client.acquire("name", { timeout: 5 });
      // @ts-expect-error: a semaphore needs a limit
      await client.acquire("name", { mode: "semaphore" });
      // @ts-expect-error: permits are those of a semaphore
      await client.acquire("name", { mode: "shared", permits: 2 });
      // @ts-expect-error: one thing is watched
      client.watch({ prefix: "a", lock: "b" });
      await using _slot = await client.acquire("name", { limit: 3, permits: 2 });
      if (!attempt.acquired) throw new LockError("LOCKED", attempt.holder?.owner ?? "");
      return client.withLock("other", { waitMs: 10 }, async ({ token, signal }) => (signal.aborted ? 0 : token));
    }`;

/** Checks a program and the declarations of the client, with the compiler that is installed in the folder `tools`. */
export async function checkTypes(project: string, tools: string): Promise<void> {
  for (const name of ["module.mts", "script.cts"]) writeFileSync(join(project, name), use);
  const compiler = `node "${tools}/node_modules/typescript/bin/tsc" --typeRoots "${tools}/node_modules/@types"`;
  const options = "--types node --target es2022 --lib es2022,esnext.disposable --strict --noEmit";
  await must(project, `${compiler} ${options} --module nodenext module.mts script.cts`);
  await must(project, `${compiler} ${options} --module esnext --moduleResolution bundler module.mts`);
}
