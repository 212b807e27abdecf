// Writes the log to standard output or standard error. Neither a stalled reader nor a full disk may stop the node, so
// lines that cannot be written are dropped and counted. The main thread opens the log, and its workers inherit it.

import { constants, fstatSync, openSync, writeSync } from "node:fs";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import { sleepSync, writeAll } from "../system/descriptors.ts";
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

export const printError = (message: string): void => void writeAll(stderr, `lockmgr: ${message}\n`, errorWaitMsMax);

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
    descriptor: status.isFIFO() ? reopened(standard) : standard,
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
    (stream as { _handle?: { setBlocking?: (isBlocking: boolean) => void } })._handle?.setBlocking?.(false);
  }
}

/** Any process that shares a descriptor can make it block again. Linux lets the owner of a pipe open a private one. */
function reopened(pipe: number): number {
  try {
    return openSync(`/proc/self/fd/${pipe}`, constants.O_WRONLY | constants.O_NONBLOCK);
  } catch {
    return pipe;
  }
}
