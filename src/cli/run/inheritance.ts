// Finds out what this process has inherited from its caller, so that the command of `run` can inherit it too. Node.js
// hides both parts when it starts: it marks descriptors as close-on-exec, like its own, and resets ignored signals.
//
// Some state cannot be recovered. SIGHUP stays ignored only if the parent ignores it too, or under a `nohup` that bash
// or zsh has started or that has redirected a terminal. Closed standard streams become /dev/null. An eventfd, or a pipe
// of which only `run` has both ends, may be closed because it looks like a descriptor of Node.js.

import { constants, fstatSync } from "node:fs";
import { basename } from "node:path";
import { hasProcessTable, numbersIn, orElse, readLink, readText } from "./process-table.ts";

export interface Inheritance {
  /** The descriptors above 2. */
  readonly descriptors: readonly number[];
  readonly ignoresHangup: boolean;
}

let noted: Inheritance = { descriptors: [], ignoresHangup: false };

/** Call it before this process opens a file or uses a standard stream. */
export function noteInheritance(): void {
  noted = { descriptors: inheritedDescriptors(), ignoresHangup: isUnderNohup() };
}

export const inheritance = (): Inheritance => noted;

const targetOf = (pid: number, descriptor: number): string => readLink(`/proc/${pid}/fd/${descriptor}`);

/** O_RDONLY, O_WRONLY or O_RDWR. */
const accessOf = (pid: number, descriptor: number): number =>
  Number.parseInt(/^flags:\s*(\d+)/m.exec(readText(`/proc/${pid}/fdinfo/${descriptor}`))?.[1] ?? "0", 8) & 3;

/** So far, Node.js has opened only what its event loops need: anonymous inodes, and pipes with both their ends. */
function inheritedDescriptors(): number[] {
  if (!hasProcessTable()) {
    return numbersIn("/dev/fd").filter((each) => each > 2 && orElse(() => fstatSync(each).isFile(), false));
  }
  const { pid, ppid } = process;
  const open = numbersIn("/proc/self/fd")
    .map((descriptor) => ({ descriptor, target: targetOf(pid, descriptor), access: accessOf(pid, descriptor) }))
    .filter(({ descriptor, target }) => descriptor > 2 && target !== "" && !target.startsWith("anon_inode:"));
  // The jobserver of make is also a pipe with both ends, but the parent has it too.
  const ofParent = new Set(numbersIn(`/proc/${ppid}/fd`).map((descriptor) => targetOf(ppid, descriptor)));
  const hasEnd = (pipe: string, end: number) => open.some(({ target, access }) => target === pipe && access === end);
  const isOwn = (target: string) =>
    target.startsWith("pipe:") &&
    !ofParent.has(target) &&
    hasEnd(target, constants.O_RDONLY) &&
    hasEnd(target, constants.O_WRONLY);
  return open.filter(({ target }) => !isOwn(target)).map(({ descriptor }) => descriptor);
}

/** Whether SIGHUP was ignored. Only the parent, or the traces of nohup(1), can still tell. */
function isUnderNohup(): boolean {
  // SIGHUP is the lowest bit of the mask. Other signals say nothing: shells and system(3) ignore them only themselves.
  if (/^SigIgn:.*[13579bdf]$/m.test(readText(`/proc/${process.ppid}/status`))) return true;
  if (!hasProcessTable()) return isNohup(process.env._);
  // A trace that the parent has too is inherited, from a process that has stopped ignoring the signal.
  return nohupTraces.some((isIn) => isIn(process.pid) && !isIn(process.ppid));
}

const isNohup = (path = ""): boolean => basename(path) === "nohup";

const nohupTraces: readonly ((pid: number) => boolean)[] = [
  // bash and zsh put the program that they start into the variable `_`.
  (pid) => isNohup(/(?:^|\0)_=([^\0]*)/.exec(readText(`/proc/${pid}/environ`))?.[1]),
  // nohup replaces a terminal with an input that cannot be read, and with its own output file.
  (pid) => targetOf(pid, 0) === "/dev/null" && accessOf(pid, 0) === constants.O_WRONLY,
  (pid) => basename(targetOf(pid, 1)) === "nohup.out",
];
