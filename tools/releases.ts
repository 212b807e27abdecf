// Builds a released commit from the history of this repository, with the dependencies and the build script that it had.
// The migration and the tests of compatibility run these builds. A commit never changes, so each is built once for a
// user, and kept in the cache that all checkouts share.

import { execFile } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

/** The releases, oldest first, by their short names. The first three have the same version. */
export const releases = {
  b606a57: "b606a57dc2434c086156383d20d59d6c3d413e87", // 0.1.0
  "9e4d005c": "9e4d005c5391d43fbf75809b4dc5940dc8563a9f", // 0.1.0
  a8c864a7: "a8c864a7af1f9661a1a58470a45e65b7c29119d6", // 0.1.0
  cfb76f88: "cfb76f88f90e15a18f1c1dd037dd80b52369aa28", // 0.2.0
  "05462bb5": "05462bb545f1fa615ad090e51e4c466a483bb11b", // 0.3.0
  c571f2e0: "c571f2e0a73c95d051e4337eb890546f95aa5791", // 0.4.0
  "3bb8e2fe": "3bb8e2fe047155a92ff66d010a6e237dfe64dddd", // 0.5.0
  "3c98feea": "3c98feea5a73bbe5dd65cb05fff8ee68ba689ee2", // 0.6.0
  "76fdc414": "76fdc41432aabff89d4a3a05793d0443b05c483f", // 0.7.0
  ba032a23: "ba032a2388ed952d5137add666d04a73ac8b21d9", // 0.8.0
  f0a5b2e2: "f0a5b2e278bab8ded523c9bd70ecc38cf9694474", // 0.9.0
  "68170fae": "68170fae8705a74aafa7e84b6385ccd3f1c1dcba", // 0.10.0
  "0d2dee09": "0d2dee09dffd547dca725d5666ee34191aa7b2ce", // 0.11.0
  "70d25347": "70d2534730e17b293835ce7aadb24af419732b39", // 0.12.0
  "63f6fafe": "63f6fafe22e86745195e1fecc7684aaeafa60117", // 0.13.0
} as const;
export type Release = keyof typeof releases;

/** Tests run the programs, clients and charts of this release only, and the data of all. */
export const lastRelease = "63f6fafe" satisfies Release;

/** The releases whose data needs no migration: all after the first. */
export const compatibleReleases = (Object.keys(releases) as Release[]).filter(
  (release): release is Exclude<Release, "b606a57"> => release !== "b606a57",
);

/** The nightly tier sets RELEASES=all: it builds every release to write data, and uses all versions of frameworks. */
export const testsAllReleases: boolean = process.env.RELEASES === "all";
/** Otherwise, only the last release is built. */
export const isTested = (release: string): boolean => testsAllReleases || release === lastRelease;
export const testedReleases = compatibleReleases.filter(isTested);

/** Whether `release` is `first` or a later one. */
export const isSince = (first: Release, release: string): boolean =>
  Object.keys(releases).indexOf(release) >= Object.keys(releases).indexOf(first);

/** The root of the repository. The compiled file is in dist/tools. */
export const root: string = fileURLToPath(new URL("../..", import.meta.url));

/** Downloads and builds that do not depend on the working tree. Removing the folder only costs time. */
export const cacheDirectory: string = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "lockmgr");

/** A release cannot be built. The message names the cause and the remedy. */
export class ReleaseError extends Error {}

/** Returns the folder of a built release. It is laid out like a checkout, without tests, and must not be changed. */
export async function buildRelease(release: Release): Promise<string> {
  const folder = join(cacheDirectory, "releases", release);
  if (existsSync(folder)) return folder;
  const commit = releases[release];
  await run("git", ["cat-file", "-e", `${commit}^{commit}`], root).catch((error: Error) => {
    throw new ReleaseError(
      `release ${release} is not in the history of ${root}: use a git clone with the whole history ` +
        `(in a shallow clone, run \`git fetch --unshallow\`)\n${error.message}`,
    );
  });
  console.error(`building release ${release} in ${folder}`);
  mkdirSync(dirname(folder), { recursive: true });
  const draft = mkdtempSync(`${folder}-`);
  try {
    // tools/stubs.ts imports from the tests, so it does not compile without them.
    const paths = [".", ":!test", ":!bench", ":!tools/stubs.ts"];
    await run("git", ["archive", `--output=${join(draft, "source.tar")}`, commit, ...paths], root);
    await run("tar", ["-xf", "source.tar"], draft);
    rmSync(join(draft, "source.tar"));
    await run(process.execPath, ["--run", "build"], draft);
    renameSync(draft, folder);
  } catch (error) {
    // Another process may have finished the same build first.
    if (!existsSync(folder)) throw new ReleaseError(`cannot build release ${release}: ${(error as Error).message}`);
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
  return folder;
}

/** Returns a file as a release had it. */
export async function releasedFile(release: Release, path: string): Promise<string> {
  return (await promisify(execFile)("git", ["show", `${releases[release]}:${path}`], { cwd: root })).stdout;
}

async function run(program: string, args: readonly string[], cwd: string): Promise<void> {
  await promisify(execFile)(program, args, { cwd });
}
