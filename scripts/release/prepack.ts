// Fills a folder of `packages` with the compiled files of its package. `npm pack` runs this first. The files keep the
// paths that they have in the repository, so they find each other in the same way.

import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { root, setUp } from "../setup.ts";
import { stageServer } from "./server-tree.ts";

const name = process.argv[2] ?? "";
const fill = { lockmgr: fillClient, "lockmgr-server": stageServer }[name];
if (fill === undefined) throw new Error(`unknown package: ${name} (expected lockmgr or lockmgr-server)`);
const folder = join(root, "packages", name);

const read = (path: string) => readFileSync(join(root, path), "utf8");
const matches = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, found = ""]) => found);

// The settings of `npm pack` must not apply to the installation of the dependencies.
process.env.npm_config_ignore_scripts = "true";
process.env.npm_config_dry_run = "false";
await setUp();
for (const old of ["dist", "proto"]) rmSync(join(folder, old), { recursive: true, force: true });
fill(folder);

/** Copies the exported files and all that they import. */
function fillClient(): void {
  for (const file of ["LICENSE", "dist/THIRD-PARTY-LICENSES"]) cpSync(join(root, file), join(folder, file));
  const files = new Set(matches(read("packages/lockmgr/package.json"), /"\.\/(dist\/.+?)"/g));
  for (const path of files) {
    const text = copyCompiled(path);
    for (const imported of matches(text, /\b(?:from|import|require)[ (]"(\..+?)"/g)) {
      // Type declarations import each other by the names of their sources.
      files.add(join(dirname(path), imported.replace(/\.c?ts$/, ".d$&")));
    }
  }
}

/** Copies a file without the link to its source map, and returns its text. */
function copyCompiled(path: string): string {
  let text = read(path).replace(/^\/\/# sourceMappingURL=.*/m, "");
  // The guards and the test kit are not bundled. Editors take their comments from the declarations.
  if (/(guards|testing).*\.cjs$/.test(path)) text = text.replace(/^ *(\/\*\*.*?\*\/|\/\/[^\n]*)\n/gms, "");
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
  return text;
}
