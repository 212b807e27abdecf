// `npm run archive [-- FOLDER]`: packs the server with its libraries and with the Node.js that runs this script, for
// machines of the same platform that have no Node.js. It writes an archive and a wheel, to dist/release by default.
// With `--repository URL`, the page of the wheel on PyPI links to that address.

import { createHash } from "node:crypto";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, relative, resolve } from "node:path";
import { parseArgs } from "node:util";
import { root, setUp } from "../setup.ts";
import { fail, outputOf } from "./commands.ts";
import { stageManual } from "./manual.ts";
import { checkLibraries, endOfLifeWarning, licenseFile } from "./node-runtime.ts";
import { checkAddress } from "./repository.ts";
import { runtimeLibraries, stageServer } from "./server-tree.ts";
import { writeWheel } from "./wheel.ts";

/** Paths in a library that the packed Node.js never loads. Nested libraries have their own entries in the lock file. */
const unused = /^(node_modules|tests?|docs?|examples?|benchmarks?|\.github|build\/esnext)$|\.(map|[cm]?ts)$|musl/;

const { target, address } = readOptions();
checkLibraries(process.execPath);
const nodeLicense = licenseFile(process.execPath);
await setUp();

const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const scratch = mkdtempSync(join(tmpdir(), "lockmgr-archive-"));
process.once("exit", () => rmSync(scratch, { recursive: true }));
const tree = join(scratch, `lockmgr-${version}-${process.platform}-${process.arch}`);
stage(tree);
const wheel = writeWheel(tree, scratch, address);
stageManual(tree);
mkdirSync(target, { recursive: true });
publish(writeTarball(tree));
publish(wheel);
const warning = endOfLifeWarning(process.versions.node, new Date());
if (warning !== null) console.error(warning);

function readOptions(): { target: string; address: string | undefined } {
  try {
    const { values, positionals } = parseArgs({ options: { repository: { type: "string" } }, allowPositionals: true });
    if (positionals.length > 1) throw new Error(`unexpected argument: ${positionals[1]}`);
    if (values.repository !== undefined) checkAddress(values.repository);
    return { target: positionals[0] ?? join(root, "dist/release"), address: values.repository };
  } catch (error) {
    fail(`${(error as Error).message}\nusage: npm run archive -- [FOLDER] [--repository URL]`);
  }
}

function stage(folder: string): void {
  const copy = (from: string, to: string, filter: (file: string) => boolean = () => true) =>
    cpSync(resolve(root, from), join(folder, to), { recursive: true, dereference: true, filter });
  stageServer(folder);
  copy("packages/lockmgr-server/package.json", "package.json");
  copy("scripts/release/launcher.sh", "bin/lockmgr");
  copy("deploy/systemd", "deploy/systemd");
  copy(process.execPath, "libexec/node");
  copy(nodeLicense, "libexec/LICENSE");
  // Adds the bytecode of the command line. That of the checkout may be for another Node.js.
  outputOf([process.execPath, "scripts/bundle-cli.ts", folder]);
  for (const { path } of runtimeLibraries()) copy(path, path, (file) => !unused.test(relative(join(root, path), file)));
}

function writeTarball(folder: string): string {
  outputOf(["chmod", "-R", "u+w,go-w,a+rX", folder]);
  // When root unpacks the archive, the files get the owner that it names.
  const owner = process.platform === "darwin" ? ["--uid=0", "--gid=0"] : ["--owner=0", "--group=0"];
  outputOf(["tar", "-czf", `${folder}.tar.gz`, ...owner, "--numeric-owner", "--no-xattrs", basename(folder)], {
    cwd: dirname(folder),
    env: { ...process.env, COPYFILE_DISABLE: "1" },
  });
  return `${folder}.tar.gz`;
}

/** Copies a finished file to the target, with a checksum for `sha256sum -c`. */
function publish(file: string): void {
  const path = join(target, basename(file));
  cpSync(file, path);
  const checksum = createHash("sha256").update(readFileSync(file)).digest("hex");
  writeFileSync(`${path}.sha256`, `${checksum}  ${basename(file)}\n`);
  console.log(path);
}
