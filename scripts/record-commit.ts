// Records in dist/commit.json which commit is built; `src/system/installation.ts` reads it. Every setup runs this. An
// image is built without the repository, so the Dockerfile gives the commit as an argument.

import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const inRoot = (path: string) => join(import.meta.dirname, "..", path);

/** `git archive` replaces this text (see .gitattributes). npm installs from such an archive if the host offers one. */
const archivedCommit = "$Format:%H$";

/** Without its own .git, this folder may lie in the repository of another project. */
const checkedOutCommit = () =>
  existsSync(inRoot(".git"))
    ? spawnSync("git", ["rev-parse", "HEAD"], { cwd: inRoot(""), encoding: "utf8" }).stdout
    : archivedCommit;

/** Does nothing if the commit is unknown or already recorded. */
export function recordCommit(commit: string | null = checkedOutCommit()): void {
  const short = /^[0-9a-f]{7,8}/.exec(commit ?? "")?.[0];
  const [path, text] = [inRoot("dist/commit.json"), JSON.stringify(short)];
  if (short === undefined || (existsSync(path) && readFileSync(path, "utf8") === text)) return;
  // A node may be starting from this folder.
  writeFileSync(`${path}-${process.pid}`, text);
  renameSync(`${path}-${process.pid}`, path);
}

if (import.meta.main) recordCommit(process.argv[2]);
