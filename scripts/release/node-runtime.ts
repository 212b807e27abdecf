// Decides whether a Node.js suits other machines. The builds of Homebrew, conda and most distributions do not:
// they load libraries such as OpenSSL and ICU from further packages.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type Command, fail, outputOf } from "./commands.ts";

const platforms: Partial<Record<NodeJS.Platform, { lister: Command; system: RegExp }>> = {
  linux: {
    lister: ["ldd"],
    // If a newer GCC is installed, the loader prefers its runtime libraries, wherever they are.
    system:
      /^(linux-vdso|(\/usr)?\/lib(64)?\/([\w-]+\/)?(ld-linux[\w-]*|lib(c|m|dl|rt|pthread))|\/.*\/lib(atomic|gcc_s|stdc\+\+))\.so/,
  },
  darwin: { lister: ["otool", "-L"], system: /^\/(usr\/lib|System\/Library)\// },
};

const refuse = (node: string, reason: string) =>
  fail(`cannot pack ${node}: ${reason}. Use a Node.js from nodejs.org, on macOS or on Linux with glibc.`);

export function checkLibraries(node: string, platform = process.platform): void {
  const { lister, system } = platforms[platform] ?? refuse(node, `there is no archive for ${platform}`);
  const foreign = outputOf([...lister, node])
    .split("\n")
    .filter((line) => !line.endsWith(":"))
    .map((line) => line.replace(/^.* => (?=\/)| \(.*\)$/g, "").trim())
    .filter((library) => !system.test(library));
  if (foreign.length > 0) refuse(node, `it needs libraries that other machines may lack: ${foreign.join(", ")}`);
}

/** The path of the licence of Node.js, which includes those of its libraries. */
export function licenseFile(node: string): string {
  const places = ["LICENSE", "share/doc/nodejs/LICENSE"].map((path) => join(node, "../..", path));
  const found = places.find((path) => existsSync(path) && readFileSync(path, "utf8").startsWith("Node.js is licensed"));
  return found ?? refuse(node, `its licence is neither in ${places.join(" nor in ")}`);
}

/** A warning if this version gets no more security fixes. Users of an archive cannot update its Node.js. */
export function endOfLifeWarning(version: string, now: Date): string | null {
  const end = endOfLife(Number.parseInt(version, 10));
  if (now.toISOString().slice(0, 10) <= end) return null;
  return (
    `warning: the archive and the wheel contain Node.js ${version}, whose security fixes ended on ${end}. ` +
    "For production, run this command with a current LTS version from nodejs.org."
  );
}

/** The schedule of github.com/nodejs/Release: one version a year, each with long-term support. */
const endOfLife = (major: number) => `${2003 + major}-04-30`;
