// What some tests need, and a machine may lack. Such tests are reported and counted as skipped, so none passes empty.

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "uvu";
import { root } from "../../tools/releases.ts";

const checks = {
  // Without its own .git, this folder may lie in the repository of another project.
  "a git checkout": () => existsSync(join(root, ".git")) && spawnSync("git", ["rev-parse"], { cwd: root }).status === 0,
  "/proc": () => existsSync("/proc/self/stat"),
  root: () => process.getuid?.() === 0,
  "namespaces as root": () => spawnSync("unshare", ["--net", "--mount", "--pid", "--fork", "true"]).status === 0,
};

export const has = (need: keyof typeof checks): boolean => checks[need]();

/** Returns `test`, or a function that skips each test and says why. */
export function needing<Context>(need: keyof typeof checks, test: Test<Context>): Test<Context>["only"] {
  if (has(need)) return test;
  return (name) => {
    console.log(`\nNOT TESTED without ${need}: ${name}`);
    // biome-ignore lint/suspicious/noSkippedTests: this machine cannot run it
    test.skip(name);
  };
}
