// The commit of this build, which `scripts/record-commit.mjs` has recorded. package.json names the file, so that every
// bundle finds it.

import { createRequire } from "node:module";

/** The version with the commit as its build metadata (SemVer §10). A build that knows no commit has the bare version. */
export function withCommit(version: string): string {
  try {
    return `${version}+${createRequire(import.meta.url)("#commit")}`;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "MODULE_NOT_FOUND") return version;
    throw error;
  }
}
