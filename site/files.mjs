// @ts-check
// The files that the site may show. What git ignores, such as keys and build results, is never among them.

import { existsSync } from "node:fs";
import { outputOf } from "../scripts/release/commands.ts";

/** @type {readonly string[]} */
export const files = outputOf(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], { cwd: "." })
  .split("\0")
  .filter(existsSync);

/** @type {(folder: string) => string[]} */
export const filesIn = (folder) => files.filter((path) => path.startsWith(`${folder}/`));
