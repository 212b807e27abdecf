// Decides whether a Node.js suits other machines. The builds of Homebrew, conda and most distributions do not:
// they load libraries such as OpenSSL and ICU from further packages.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fail, outputOf } from "./commands.mjs";

const platforms = {
  linux: {
    lister: ["ldd"],
    // If a newer GCC is installed, the loader prefers its runtime libraries, wherever they are.
    system:
      /^(linux-vdso|(\/usr)?\/lib(64)?\/([\w-]+\/)?(ld-linux[\w-]*|lib(c|m|dl|rt|pthread))|\/.*\/lib(atomic|gcc_s|stdc\+\+))\.so/,
  },
  darwin: { lister: ["otool", "-L"], system: /^\/(usr\/lib|System\/Library)\// },
};

const refuse = (node, reason) =>
  fail(`cannot pack ${node}: ${reason}. Use a Node.js from nodejs.org, on macOS or on Linux with glibc.`);

export function checkLibraries(node, platform = process.platform) {
  const { lister, system } = platforms[platform] ?? refuse(node, `there is no archive for ${platform}`);
  const foreign = outputOf([...lister, node])
    .split("\n")
    .filter((line) => !line.endsWith(":"))
    .map((line) => line.replace(/^.* => (?=\/)| \(.*\)$/g, "").trim())
    .filter((library) => !system.test(library));
  if (foreign.length > 0) refuse(node, `it needs libraries that other machines may lack: ${foreign.join(", ")}`);
}

/** The path of the licence of Node.js, which includes those of its libraries. */
export function licenseFile(node) {
  const places = ["LICENSE", "share/doc/nodejs/LICENSE"].map((path) => join(node, "../..", path));
  const found = places.find((path) => existsSync(path) && readFileSync(path, "utf8").startsWith("Node.js is licensed"));
  return found ?? refuse(node, `its licence is neither in ${places.join(" nor in ")}`);
}

/**
 * A warning if this version gets no more security fixes. Users of an archive cannot update its Node.js.
 * @param {string} version such as 24.1.0
 * @param {Date} now
 * @returns {string | null}
 */
export function endOfLifeWarning(version, now) {
  const end = endOfLife(Number.parseInt(version, 10));
  if (now.toISOString().slice(0, 10) <= end) return null;
  return (
    `warning: the archive and the wheel contain Node.js ${version}, whose security fixes ended on ${end}. ` +
    "For production, run this command with a current LTS version from nodejs.org."
  );
}

/**
 * The schedule of github.com/nodejs/Release. From 27, there is one version a year, and each has long-term support.
 * @param {number} major
 */
function endOfLife(major) {
  if (major >= 27) return `${2003 + major}-04-30`;
  return major % 2 === 0 ? `${2016 + major / 2}-04-30` : `${2014 + (major - 1) / 2}-06-01`;
}
