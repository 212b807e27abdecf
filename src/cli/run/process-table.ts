// Reads the processes of Linux from /proc. A process can end at any moment, so a missing file is not an error.

import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";

export interface ProcessEntry {
  readonly pid: number;
  readonly name: string;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  readonly hasTerminal: boolean;
  /** When the process started. It tells a process from a later one with the same pid. */
  readonly startTicks: number;
  /** False for a zombie, which only waits for its parent to reap it. */
  readonly isRunning: boolean;
  /** Whether its main thread has begun to exit. A large process then takes a while to return its memory. */
  readonly isExiting: boolean;
}

/** From <linux/sched.h>. */
const PF_EXITING = 0x4;

/** Whether /proc exists and shows the pids that this process uses. It can belong to another pid namespace. */
export const hasProcessTable = (): boolean =>
  process.platform === "linux" && readLink("/proc/self") === String(process.pid);

/** Null if the process does not exist, or if /proc hides it. */
export function readProcess(pid: number): ProcessEntry | null {
  // The format is "pid (name) state parent group session …", and the name can contain any character. See proc(5).
  const stat = readText(`/proc/${pid}/stat`);
  if (stat === "") return null;
  const nameEnd = stat.lastIndexOf(")");
  const fields = stat.slice(nameEnd + 2).split(" ");
  const [state, parent, group, session, terminal] = fields;
  return {
    pid,
    name: stat.slice(stat.indexOf("(") + 1, nameEnd),
    parent: Number(parent),
    group: Number(group),
    session: Number(session),
    hasTerminal: terminal !== "0",
    startTicks: Number(fields[19]),
    // A process whose main thread has ended looks like a zombie while its other threads run.
    isRunning: (state !== "Z" && state !== "X") || Number(fields[17]) > 1,
    isExiting: state === "Z" || (Number(fields[6]) & PF_EXITING) !== 0,
  };
}

export const argumentsOf = (pid: number): string[] => readText(`/proc/${pid}/cmdline`).split("\0");

export const allProcesses = (): ProcessEntry[] => numbersIn("/proc").flatMap((pid) => readProcess(pid) ?? []);

/** The descendants of a process, parents first. A process that `isSkipped` is left out with its own descendants. */
export function descendantsOf(root: number, isSkipped: (entry: ProcessEntry) => boolean = () => false): ProcessEntry[] {
  // The lists of children are optional in the kernel. With them, the work does not grow with unrelated processes.
  const all = existsSync(`/proc/self/task/${process.pid}/children`) ? null : allProcesses();
  const found = new Map<number, ProcessEntry>();
  const visit = () => {
    const parents = [root];
    for (const parent of parents) {
      for (const child of all?.filter((entry) => entry.parent === parent) ?? listedChildrenOf(parent)) {
        // The pid of a listed child may belong to an unrelated process by now.
        const isDescendant = child.parent === root || found.has(child.parent);
        if (!isDescendant || found.has(child.pid) || isSkipped(child)) continue;
        found.set(child.pid, child);
        parents.push(child.pid);
      }
    }
  };
  visit();
  // A process whose parent has ended in the meantime has moved to the root, if that is a subreaper.
  visit();
  return [...found.values()];
}

const childPidsOf = (pid: number): number[] =>
  numbersIn(`/proc/${pid}/task`)
    .flatMap((thread) => readText(`/proc/${pid}/task/${thread}/children`).match(/\d+/g) ?? [])
    .map(Number);

const listedChildrenOf = (pid: number): ProcessEntry[] => childPidsOf(pid).flatMap((child) => readProcess(child) ?? []);

/** The children of this process, with null for each that /proc hides. */
export const ownChildren = (): (ProcessEntry | null)[] => childPidsOf(process.pid).map(readProcess);

export const numbersIn = (directory: string): number[] =>
  orElse(() => readdirSync(directory), [])
    .map(Number)
    .filter(Number.isInteger);

export const readLink = (path: string): string => orElse(() => readlinkSync(path), "");

export const readText = (path: string): string => orElse(() => readFileSync(path, "utf8"), "");

export function orElse<Value>(read: () => Value, missing: Value): Value {
  try {
    return read();
  } catch {
    return missing;
  }
}
