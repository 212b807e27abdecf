// The public address of the repository. A checkout has none, so the release script writes it into a copy of the commit.

import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { outputOf } from "./commands.ts";

/** Accepts only what can begin the path of a Go module, and needs no escaping in XML. */
export function checkAddress(address: string): void {
  if (!/^https:\/\/[a-z0-9][a-z0-9-]*(\.[a-z0-9-]+)+(\/\w([\w.-]*[\w-])?)+$/.test(address)) {
    throw new Error(`invalid --repository: ${address} (expected https://HOST/PATH, without a user or a port)`);
  }
}

export const homepageOf = (address: string) => address.replace(/\.git$/, "");

/**
 * A temporary folder with the files of a commit. Its `git` has an index of its own, so the checkout never changes.
 * `edit` replaces the text of each file that matches a pattern of git.
 */
export function copyOf(commit: string) {
  const scratch = mkdtempSync(join(tmpdir(), "lockmgr-release-"));
  process.once("exit", () => rmSync(scratch, { recursive: true, force: true }));
  const folder = join(scratch, "files");
  mkdirSync(folder);
  const env = {
    ...process.env,
    GIT_DIR: outputOf(["git", "rev-parse", "--absolute-git-dir"]),
    GIT_WORK_TREE: folder,
    GIT_INDEX_FILE: join(scratch, "index"),
  };
  const git = (...args: string[]) => outputOf(["git", ...args], { cwd: folder, env });
  git("read-tree", "--reset", "-u", commit);
  const edit = (pattern: string, change: (text: string) => string) => {
    for (const file of git("ls-files", "-z", pattern).split("\0").filter(Boolean)) {
      writeFileSync(join(folder, file), change(readFileSync(join(folder, file), "utf8")));
    }
  };
  return { folder, git, edit };
}
