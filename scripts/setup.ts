// Prepares a clone for running: installs the dependencies if package-lock.json has changed, and compiles if a source
// has changed. It prints one line per step to standard error, and nothing if there is nothing to do. A lock prevents
// two processes from doing the work at the same time. It needs only Node and npm.

import "../src/check-node.cjs";
import { createHash } from "node:crypto";
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { endWithNpm, npmCommand, spawnGroup } from "./processes.ts";
import { recordCommit } from "./record-commit.ts";

export const root = dirname(import.meta.dirname);
const inRoot = (...path: string[]) => join(root, ...path);

const lock = inRoot("dist", ".setup-lock");
/** A lock older than this is stale, even if a process with the pid of its owner exists. */
const lockMsMax = 60 * 60_000;
/** Errors of npm that are temporary problems of the network or the registry. */
const temporaryErrors =
  /code (E(AI_AGAIN|CONN\w+|INTEGRITY|NOTFOUND|SOCKETTIMEOUT|TIMEDOUT|429|5\d\d)|ERR_SOCKET_TIMEOUT)/;
const builtStamp = inRoot("dist", ".built-from");
const bundlers = [
  "scripts/bundle-console.ts",
  "scripts/bundle-server.ts",
  "scripts/bundle-client.ts",
  "scripts/bundle-cli.ts",
];

const say = (line: string) => process.stderr.write(`${line}\n`);
const hash = (text: string) => createHash("sha256").update(text).digest("hex");
const read = (path: string) => (existsSync(path) ? readFileSync(path, "utf8") : null);
const codeOf = (error: unknown) => (error as NodeJS.ErrnoException).code ?? "";

interface LockedPackage {
  readonly version?: string;
  readonly integrity?: string;
  readonly dev?: boolean;
  readonly optional?: boolean;
  readonly devOptional?: boolean;
  readonly os?: readonly string[];
}
type LockedPackages = Readonly<Record<string, LockedPackage>>;

interface Attempt {
  readonly status: number | null;
  readonly output: string;
  readonly error?: Error;
}

/** The entries of package-lock.json, by their paths. */
export const lockedPackages = (): LockedPackages =>
  JSON.parse(readFileSync(inRoot("package-lock.json"), "utf8")).packages;

/** Installs and compiles if necessary. Ends the process if that fails. Every script calls this first. */
export async function setUp(): Promise<void> {
  endWithNpm();
  if (installNeeded() || buildNeeded()) {
    await takeLock();
    try {
      if (installNeeded()) await install();
      if (buildNeeded()) await build();
    } finally {
      rmSync(lock, { recursive: true, force: true });
    }
  }
  recordCommit();
}

/** Compares the installed packages with package-lock.json. Timestamps would be wrong in a copied directory. */
function installNeeded(): boolean {
  const has = read(inRoot("node_modules", ".package-lock.json"));
  if (has === null) return true;
  const installed: LockedPackages = JSON.parse(has).packages;
  const wanted = lockedPackages();
  return Object.entries(wanted).some(([path, { version, integrity, optional, devOptional }]) => {
    if (path === "") return false;
    const found = installed[path];
    // Optional packages can be for other platforms.
    if (found === undefined) return !optional && !devOptional;
    return found.version !== version || found.integrity !== integrity;
  });
}

async function install(): Promise<void> {
  if (lstatSync(inRoot("node_modules"), { throwIfNoEntry: false })?.isSymbolicLink()) {
    // `npm ci` would empty the linked directory, which other projects may use.
    fail(
      "node_modules is a symbolic link to a directory that does not match package-lock.json. Install there, or remove the link.",
    );
  }
  say("installing dependencies");
  // This may run as the script `prepare` of another installation, whose settings must not apply here.
  const own = [`--prefix=${root}`, "--global=false", "--dry-run=false", "--ignore-scripts"];
  const options = ["ci", "--include=dev", "--no-audit", "--no-fund", ...own];
  const [command, args] = npmCommand(options);
  for (const pauseMs of [5_000, 20_000, null]) {
    const tried = await attempt(command, args);
    if (tried.status === 0) return;
    const temporary = temporaryErrors.exec(tried.output)?.[0];
    if (temporary === undefined || pauseMs === null) giveUp("npm ci", tried);
    say(`npm ci: ${temporary}; retrying in ${pauseMs / 1_000} s`);
    await pause(pauseMs);
  }
}

function buildNeeded(): boolean {
  return read(builtStamp) !== fingerprint();
}

async function build(): Promise<void> {
  const from = fingerprint();
  say("compiling");
  rmSync(builtStamp, { force: true });
  // tsc reads only files that are newer than its records. A file that was saved during the last build is not.
  for (const name of readdirSync(inRoot("dist"))) {
    if (name.startsWith(".tsbuildinfo")) utimesSync(inRoot("dist", name), 1, 1);
  }
  const tried = await attempt(process.execPath, [inRoot("node_modules", "typescript", "bin", "tsc"), "-b"]);
  if (tried.status !== 0) giveUp("tsc -b", tried);
  for (const bundler of bundlers) {
    const bundled = await attempt(process.execPath, [inRoot(bundler)]);
    if (bundled.status !== 0) giveUp(bundler, bundled);
  }
  // npx makes a program executable only when it uses a package path for the first time.
  const { bin } = JSON.parse(readFileSync(inRoot("package.json"), "utf8"));
  for (const program of Object.values<string>(bin)) chmodSync(inRoot(program), 0o755);
  writeFileSync(builtStamp, from);
}

/** A hash that changes if any input of the compiler changes. */
function fingerprint(): string {
  const inputs = ["src", "test", "bench", "tools"].flatMap((folder) =>
    filesUnder(folder).filter((path) => /\.(c?ts|cjs|tsx|json|css|html|svg)$/.test(path)),
  );
  inputs.push("tsconfig.json", "tsconfig.base.json", "package-lock.json", ...bundlers);
  const facts = inputs.sort().map((path) => {
    const { size, mtimeMs } = statSync(inRoot(path));
    return `${path} ${size} ${mtimeMs}`;
  });
  return hash(facts.join("\n"));
}

/** The files under a folder of the repository, relative to its root, with `/` on every system. */
export function filesUnder(folder: string): string[] {
  if (!existsSync(inRoot(folder))) return [];
  return readdirSync(inRoot(folder), { withFileTypes: true, recursive: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(root, join(entry.parentPath, entry.name)).replaceAll(sep, "/"));
}

/** Runs a program until it ends. Resolves with its exit code and output, or with the error if it cannot be started. */
function attempt(command: string, args: readonly string[]): Promise<Attempt> {
  return new Promise((resolve) => {
    const child = spawnGroup(command, args, { cwd: root, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream?.setEncoding("utf8").on("data", (chunk) => {
        output += chunk;
      });
    }
    child.on("error", (error) => resolve({ status: null, output, error }));
    child.on("close", (status) => resolve({ status, output: output.trimEnd() }));
  });
}

function giveUp(name: string, { output, error }: Attempt): never {
  say(output);
  fail(`${name} failed${error === undefined ? "" : `: ${error.message}`}`);
}

function fail(problem: string): never {
  say(problem);
  rmSync(lock, { recursive: true, force: true });
  process.exit(1);
}

/** Takes the lock. Waits while another process has it, and takes over the lock of a process that has ended. */
async function takeLock(): Promise<void> {
  mkdirSync(inRoot("dist"), { recursive: true });
  const mine = `${lock}-${process.pid}`;
  mkdirSync(mine, { recursive: true });
  writeFileSync(join(mine, "owner"), String(process.pid));
  for (;;) {
    try {
      // Renaming is atomic, so the lock always contains its owner.
      renameSync(mine, lock);
      return;
    } catch (error) {
      if (!["ENOTEMPTY", "EEXIST", "EPERM"].includes(codeOf(error))) throw error;
    }
    if (isStale(lock)) breakLock();
    await pause(100);
  }
}

/** Removes a stale lock. If another process has replaced it in the meantime, its lock is restored. */
function breakLock(): void {
  const aside = `${lock}-stale-${process.pid}`;
  try {
    renameSync(lock, aside);
    if (isStale(aside)) rmSync(aside, { recursive: true, force: true });
    else renameSync(aside, lock);
  } catch {
    // Another process has removed or taken the lock. The caller tries again.
  }
}

function isStale(path: string): boolean {
  const owner = Number(read(join(path, "owner")) ?? 0);
  if (owner > 0 && !isAlive(owner)) return true;
  const since = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Date.now();
  return Date.now() - since > lockMsMax;
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    // A killed process remains as a zombie until its parent has collected its exit code.
    return !/\) [ZX] /.test(read(`/proc/${pid}/stat`) ?? "");
  } catch (error) {
    return codeOf(error) === "EPERM";
  }
}

if (import.meta.main) await setUp();
