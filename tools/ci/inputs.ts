// Decides which files are the inputs of a part, and gives them a fingerprint.

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, statSync } from "node:fs";
import { join, posix } from "node:path";
import type { Part } from "./parts.ts";

/** The files of a checkout by their paths, which are relative to its root. */
export type Files = ReadonlyMap<string, { readonly digest: string; readonly imports: readonly string[] }>;

export const digestOf = (content: string | Buffer): string => createHash("sha256").update(content).digest("hex");

/** All files that git does not ignore, as they are on the disk. */
export function readFiles(root: string): Files {
  const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const paths = execFileSync("git", args, { cwd: root, encoding: "utf8" }).split("\0").sort();
  const isFile = (path: string) => existsSync(join(root, path)) && statSync(join(root, path)).isFile();
  return new Map(
    paths.filter(isFile).map((path) => {
      const content = readFileSync(join(root, path));
      const digest = `${digestOf(content)} ${statSync(join(root, path)).mode & 0o100}`;
      return [path, { digest, imports: /^(test|bench|tools)\/.*\.ts$/.test(path) ? importsOf(path, content) : [] }];
    }),
  );
}

/** Also finds the programs that a file starts by their URL. */
function importsOf(path: string, content: Buffer): string[] {
  return [...content.toString().matchAll(/(?:from |import |import\(|new URL\()"([\w./-]+)\.[jt]s"/g)]
    .map(([, relative]) => posix.join(path, "..", `${relative}.ts`))
    .filter((imported) => !imported.startsWith("src/"));
}

function matches(patterns: readonly string[], path: string): boolean {
  if (path.endsWith(".md")) return patterns.includes("*.md") || patterns.includes(path);
  return patterns.some((pattern) => (pattern.endsWith("/") ? path.startsWith(pattern) : path === pattern));
}

const knownPatterns = (table: readonly Part[]): string[] => [
  ...new Set(table.flatMap(({ when, tests, inputs }) => (when === "nightly" ? [] : [...tests, ...inputs]))),
];

/** The result also judges the paths of deleted files. */
function isInputOf(part: Part, table: readonly Part[], files: Files): (path: string) => boolean {
  const [known, own] = [knownPatterns(table), [...part.tests, ...part.inputs]];
  const code = new Set([...files.keys()].filter((path) => matches(part.tests, path)));
  for (const path of code) for (const imported of files.get(path)?.imports ?? []) code.add(imported);
  return (path) => code.has(path) || matches(own, path) || !matches(known, path);
}

/** The files that differ from the point where this branch has left `base`, including uncommitted and new ones. */
export function changedSince(root: string, base: string): string[] {
  const git = (...args: string[]): string => execFileSync("git", args, { cwd: root, encoding: "utf8", stdio: "pipe" });
  const tracked = git("diff", "-z", "--name-only", "--no-renames", "--merge-base", "--end-of-options", base, "--");
  return `${tracked}${git("ls-files", "-z", "--others", "--exclude-standard")}`.split("\0").slice(0, -1);
}

/** The parts outside the nightly tier that have one of these files as an input. */
export const affectedBy = (changed: readonly string[], table: readonly Part[], files: Files): Part[] =>
  table.filter((part) => part.when !== "nightly" && changed.some(isInputOf(part, table, files)));

export const fingerprintOf = (part: Part, table: readonly Part[], files: Files): string =>
  digestOf(
    [...files.keys()]
      .filter(isInputOf(part, table, files))
      .map((path) => `${path} ${files.get(path)?.digest}`)
      .join("\n"),
  );

/** The test files of the other languages, and the places where their runners find them. */
const foreignTests: readonly (readonly [file: RegExp, place: RegExp])[] = [
  // The pattern ./... leaves out testdata, and all that begins with "." or "_".
  [/_test\.go$/, /^clients\/go(?!.*\/([._]|testdata\/))\//],
  [/(Tests?|TestCase|IT)\.java$/, /^(clients\/java\/[\w-]+\/src\/test\/java|test\/interop\/spring\/shop\/tests)\//],
  [/((^|\/)test_[^/]+|_test)\.py$/, /^(clients\/python\/tests\/test_\w+\.py$|packages\/wheel\/test_installed\.py$)/],
];

/** The parts outside the nightly tier that run this medium or long test file. */
export function partsThatRun(path: string, table: readonly Part[]): Part[] {
  const runs = (command: string): boolean => {
    const words = /^npm test -- --medium --long (.+)$/.exec(command)?.[1]?.split(" ") ?? [];
    const excepted = words.flatMap((word) => /^--except=(.+)/.exec(word)?.[1] ?? []);
    return matches(words, path) && !matches(excepted, path);
  };
  return table.filter(({ when, commands }) => when !== "nightly" && commands.some(runs));
}

/** The test files that no part would run. */
export function strayTests(table: readonly Part[], files: Files): string[] {
  const known = knownPatterns(table);
  return [...files.keys()].filter((path) => {
    if (/\.(medium|long)\.test\.ts$/.test(path)) return partsThatRun(path, table).length === 0;
    if (/\.test\.[cm]?[jt]sx?$/.test(path) && !/^test\/.*\.test\.ts$/.test(path)) return true;
    if (foreignTests.some(([file, place]) => file.test(path) && !place.test(path))) return true;
    return path.startsWith("test/") && !matches(known, path);
  });
}
