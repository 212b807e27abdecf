// `npm run pack`: runs `npm pack` for both packages. Each tarball is written to the folder of its package.

import { join, relative } from "node:path";
import { root } from "../setup.ts";
import { outputOf } from "./commands.ts";

export interface Tarball {
  readonly name: string;
  /** Absolute. */
  readonly path: string;
}

export const pack = (): Tarball[] =>
  ["lockmgr", "lockmgr-server"].map((name) => {
    const cwd = join(root, "packages", name);
    // `npm run` passes on its own settings, which these flags undo.
    const flags = ["--ignore-scripts=false", "--pack-destination=.", "--dry-run=false"];
    const file = outputOf(["npm", "pack", "--silent", ...flags], { cwd });
    return { name, path: join(cwd, file) };
  });

if (import.meta.main) {
  for (const { path } of pack()) console.log(relative(root, path));
}
