// `npm run set-version -- 1.2.3`: writes the version to every file that has it, and gives it the unreleased changes of
// the changelog. It commits nothing.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../setup.ts";
import { fail } from "./commands.ts";
import { version, writeVersion } from "./versions.ts";

const next = process.argv.slice(2).join(" ");
const path = join(root, "CHANGELOG.md");
const changelog = readFileSync(path, "utf8");
const unreleased = /^## \[Unreleased\]\n\n(?=### )/m;

// npm and Python write pre-releases differently, so there are none.
if (!/^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}$/.test(next)) fail(`invalid version: "${next}" (expected MAJOR.MINOR.PATCH)`);
if (next.localeCompare(version, "en", { numeric: true }) < 0) fail(`invalid version: ${next} (minimum ${version})`);
if (changelog.includes(`## [${next}]`)) fail(`CHANGELOG.md already has version ${next}; choose a higher one`);
if (!unreleased.test(changelog)) fail("CHANGELOG.md lists no changes under [Unreleased]");

writeVersion(next);
writeFileSync(path, changelog.replace(unreleased, `$&## [${next}] - ${new Date().toISOString().slice(0, 10)}\n\n`));
console.log(`The version is ${next}. Review the changes, and commit them.`);
