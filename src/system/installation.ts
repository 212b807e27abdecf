// Finds the files of the server's installation. A module can be part of a bundle in another folder, so all paths begin
// at package.json, which names itself as `#package`.

import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { basename } from "node:path";
import { pathToFileURL } from "node:url";

export const installedFile = (path: string): URL =>
  new URL(path, pathToFileURL(createRequire(import.meta.url).resolve("#package")));

/** The program with this path in `src`, without its extension. A bundle of the server starts bundles. */
export const installedProgram = (path: string): URL =>
  installedFile(import.meta.url.endsWith(".cjs") ? `dist/server/${basename(path)}.cjs` : `dist/src/${path}.js`);

/** The version, with the commit as its build metadata (SemVer §10) if `scripts/record-commit.ts` has found one. */
export function installedVersion(): string {
  const read = (file: URL): unknown => JSON.parse(readFileSync(file, "utf8"));
  const { version } = read(installedFile("package.json")) as { readonly version: string };
  const commit = installedFile("dist/commit.json");
  return existsSync(commit) ? `${version}+${read(commit)}` : version;
}
