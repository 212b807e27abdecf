// A node writes its log to standard output or standard error. A blocking write would stop the node when the reader
// stalls, and a failed write would end it when the disk is full.
//
// So this file writes without blocking, and drops and counts the lines that cannot be written. Node.js has no public
// call to make its own streams non-blocking, so that step uses their private handle. The main thread opens the log, and
// its workers inherit it.
//
// Lines for a pipe, socket or terminal wait in line-queue.ts. A pipe's reader must take 8 KiB per second to lose none.
// Ctrl-S still blocks a node on Windows, or on another user's terminal that does not control it, as with `su -c`.

import { constants, fstatSync, openSync, readFileSync, realpathSync, writeSync } from "node:fs";
import { isatty } from "node:tty";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import { sleepSync, writeAll } from "../system/descriptors.ts";
import { withoutSecrets } from "../system/secrets.ts";
import { LineQueue, newQueueMemory } from "./line-queue.ts";

const stderr = 2;
const errorWaitMsMax = 200;
const sharedKey = "lockmgr.log";

interface Shared {
  readonly descriptor: number;
  /** Null for a file, which has no reader to wait for. */
  readonly memory: SharedArrayBuffer | null;
  /** The number of dropped lines. */
  readonly dropped: Uint32Array;
}

const inherited = (): Shared | undefined => getEnvironmentData(sharedKey) as Shared | undefined;
let queue: LineQueue | undefined;
let hasFailed = false;

export const droppedLines = (): number => inherited()?.dropped[0] ?? 0;

/** Waits a limited time until the reader has all lines. `process.exit` does this by itself. */
export const flushLog = (): void => queue?.flush();

export const printError = (message: string): void =>
  void writeAll(stderr, `lockmgr: ${withoutSecrets(message)}\n`, errorWaitMsMax);

/** Returns a function that writes a line, and returns false if it was dropped. A process has only one log. */
export function linesTo(standard: number): (line: string) => boolean {
  const { descriptor, memory, dropped } = inherited() ?? open(standard);
  const drop = (): false => {
    Atomics.add(dropped, 0, 1);
    return false;
  };
  const settle = (error: Error | null): boolean => {
    if (error !== null && !hasFailed) printError(`log lines are lost: ${error.message}`);
    hasFailed = error !== null;
    return !hasFailed || drop();
  };
  // A part of the line that failed may have been written.
  if (memory === null) return (line) => settle(writeAll(descriptor, hasFailed ? `\n${line}` : line));
  const write = (bytes: Buffer): number => {
    try {
      return writeSync(descriptor, bytes);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "EAGAIN") return 0;
      settle(error as Error);
      return bytes.length;
    }
  };
  queue ??= new LineQueue(memory, { write, sleep: sleepSync });
  return (line) => queue?.add(Buffer.from(line)) || drop();
}

function open(standard: number): Shared {
  stopBlocking();
  const status = fstatSync(standard);
  const shared: Shared = {
    descriptor: status.isFIFO() || isatty(standard) ? reopened(standard) : standard,
    memory: status.isFile() ? null : newQueueMemory(),
    dropped: new Uint32Array(new SharedArrayBuffer(4)),
  };
  setEnvironmentData(sharedKey, shared);
  process.once("exit", flushLog);
  return shared;
}

/** This also covers the warnings of Node.js, which has no public call for it, and restores the mode at its exit. */
function stopBlocking(): void {
  if (process.platform === "win32") return;
  for (const stream of [process.stdout, process.stderr]) {
    if (stream.isTTY && !isOwnTerminal(stream.fd)) continue;
    (stream as { _handle?: { setBlocking?: (isBlocking: boolean) => void } })._handle?.setBlocking?.(false);
  }
}

/** Node.js has reopened such a terminal. Any other shares its mode with the shell, whose commands need it to block. */
function isOwnTerminal(descriptor: number): boolean {
  const isPseudo =
    process.platform !== "linux" || attempt(() => realpathSync(pathOf(descriptor)))?.startsWith("/dev/pts/");
  return isPseudo === true && [0, fstatSync(descriptor).uid].includes(process.geteuid?.() ?? -1);
}

/**
 * Any process that shares a descriptor can make it block again. Linux can open a private one for the owner of a pipe or
 * terminal, and for a process that the terminal controls.
 */
function reopened(descriptor: number): number {
  const flags = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY;
  const asControlled = (): number | null => {
    const terminal = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)?.split(" ")[4];
    return isatty(descriptor) && Number(terminal) === fstatSync(descriptor).rdev ? openSync("/dev/tty", flags) : null;
  };
  return attempt(() => openSync(pathOf(descriptor), flags)) ?? attempt(asControlled) ?? descriptor;
}

const pathOf = (descriptor: number): string => `/proc/self/fd/${descriptor}`;

function attempt<Result>(run: () => Result): Result | null {
  try {
    return run();
  } catch {
    return null;
  }
}
