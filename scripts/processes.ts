// Child processes of the scripts behind `npm run`. All processes that a script has started end with it, also after a
// signal or if npm is killed.

import { type ChildProcess, type SpawnOptions, spawn } from "node:child_process";
import { constants } from "node:os";
import { dirname, join } from "node:path";

const endSignals = ["SIGHUP", "SIGINT", "SIGTERM"] as const;
const parentMs = 500;
/** Windows has none. There, Node.js ends the children of a process with it, and `detached` would open a window. */
export const hasGroups = process.platform !== "win32";

/** The first process of each running group. */
const groups = new Set<ChildProcess>();

process.on("exit", () => {
  for (const child of groups) killGroup(child);
});

/**
 * Starts a program in its own process group, so that Ctrl-C reaches it only through this process. When the program
 * ends, its remaining child processes are killed. When this process ends, the whole group is killed.
 */
export function spawnGroup(command: string, args: readonly string[], options: SpawnOptions): ChildProcess {
  const child = spawn(command, args, { ...options, detached: hasGroups });
  if (groups.size === 0) exitOnSignals();
  groups.add(child);
  child.on("exit", () => {
    killGroup(child);
    groups.delete(child);
    if (groups.size === 0) dieOnSignals();
  });
  return child;
}

export function killGroup(child: ChildProcess): void {
  if (child.pid === undefined) return;
  try {
    if (hasGroups) process.kill(-child.pid, "SIGKILL");
    else child.kill("SIGKILL");
  } catch {
    // All processes of the group have already ended.
  }
}

/** Ends the process, unless the program has its own signal handlers. */
const exitNow = (signal: NodeJS.Signals) => {
  if (process.listenerCount(signal) === 1) process.exit(128 + constants.signals[signal]);
};

/** From now on, a signal ends this process through its exit handlers, which kill the child processes. */
export function exitOnSignals(): void {
  for (const signal of endSignals) process.on(signal, exitNow);
}

/** From now on, a signal ends this process immediately, even if its event loop is blocked. */
function dieOnSignals(): void {
  for (const signal of endSignals) process.off(signal, exitNow);
}

/** The program and the arguments that run npm without a shell. On Windows, `npm` is a `.cmd` file, which needs one. */
export function npmCommand(args: readonly string[]): [program: string, args: readonly string[]] {
  // The variable contains the path of npm, yarn or another package manager that runs this script.
  const running = process.env.npm_execpath ?? "";
  if (/npm-cli\.c?js$/.test(running)) return [process.execPath, [running, ...args]];
  if (process.platform !== "win32") return ["npm", args];
  return [process.execPath, [join(dirname(process.execPath), "node_modules", "npm", "bin", "npm-cli.js"), ...args]];
}

/** npm forwards SIGINT and SIGTERM. If npm ends for another reason, such as `kill -9`, this process gets a SIGTERM. */
export function endWithNpm(): void {
  // A script that was started from a shell may outlive it.
  if (process.env.npm_lifecycle_event === undefined) return;
  const npm = process.ppid;
  const watch = setInterval(() => {
    if (process.ppid === npm) return;
    clearInterval(watch);
    process.kill(process.pid, "SIGTERM");
  }, parentMs);
  watch.unref();
}
