// Stages the files of an installed server, from which the npm package, the archive and the wheel are made. The files
// keep the paths that they have in the repository, so they find each other in the same way. The build must have run.

import { appendFileSync, cpSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { lockedPackages, root } from "../setup.ts";

const read = (...path: string[]) => readFileSync(join(root, ...path), "utf8");

/** Writes all that is the same on every platform, except for package.json and node_modules. */
export function stageServer(folder: string): void {
  const entryPoints = ["src/main.js", "src/cli/main.js", "src/check-node.cjs"];
  const built = ["server", "console", ...entryPoints, "src/commonjs", "THIRD-PARTY-LICENSES"];
  if (existsSync(join(root, "dist/commit.json"))) built.push("commit.json");
  for (const path of ["LICENSE", "proto", ...built.map((name) => `dist/${name}`)]) {
    // Bytecode suits only the Node.js of this machine.
    cpSync(join(root, path), join(folder, path), { recursive: true, filter: (file) => !file.endsWith(".bytecode") });
  }
  const listed = read("dist/THIRD-PARTY-LICENSES");
  for (const { path, os } of runtimeLibraries()) {
    const [title, ...texts] = licenseOf(path);
    // A package for one platform has the licence of its library.
    if (os !== undefined || listed.includes(title)) continue;
    appendFileSync(join(folder, "dist/THIRD-PARTY-LICENSES"), ["", title, ...texts].join("\n"));
  }
}

/** The installed packages that are not only for development, as entries of the lock file with their `path`. */
export const runtimeLibraries = () =>
  Object.entries(lockedPackages())
    .map(([path, entry]) => ({ ...entry, path }))
    .filter(({ path, dev, optional }) => path !== "" && !dev && (!optional || existsSync(join(root, path))));

/** A title and the licence files. Some libraries have none, and only name their licence and their author. */
function licenseOf(library: string): [title: string, ...texts: string[]] {
  const { name, version, license, author } = JSON.parse(read(library, "package.json"));
  const files = readdirSync(join(root, library)).filter((file) => /^(licen[cs]e|notice)/i.test(file));
  if (files.length === 0 && license === undefined) throw new Error(`cannot pack ${name}: it has no licence`);
  const credit = files.length === 0 && author ? [`Author: ${author.name ?? author}\n`] : [];
  return [`=== ${name} ${version}: ${license}\n`, ...credit, ...files.map((file) => read(library, file))];
}
