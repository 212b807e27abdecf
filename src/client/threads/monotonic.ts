// The clock of the SDK, in milliseconds. It never goes back, and does not depend on the time of day. On Linux it counts
// the time in which the machine is suspended, which the monotonic clock and the timers of Node.js leave out.

import { readFileSync } from "node:fs";
import { uptime } from "node:os";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";

const isLinux = process.platform === "linux";

// Under Bun and Deno, the uptime of a worker begins at 0. That is after its creation, so the clock of the keeper is
// never ahead of the program's, which would make deadlines late.
const creationKey = "lockmgr.threadCreatedAt";
const createdAt = (getEnvironmentData(creationKey) ?? 0) as number;
const originMs = process.uptime() * 1_000 < createdAt ? createdAt : 0;

/** The fake timers of test frameworks replace `process.hrtime`, but not this function. */
const runningMs = (): number => originMs + process.uptime() * 1_000;

/** Call it directly before a worker thread is created. */
export const passClockOn = (): void => setEnvironmentData(creationKey, runningMs());

/** Bun and Deno round `uptime` up to whole seconds. */
const bootSeconds: () => number =
  "bun" in process.versions || "deno" in process.versions
    ? () => Number.parseFloat(readFileSync("/proc/uptime", "latin1"))
    : () => uptime();

/** A clock that all processes share: CLOCK_BOOTTIME on Linux, and the monotonic clock elsewhere. */
const machineMs = (): number => (isLinux ? bootSeconds() * 1_000 : Number(process.hrtime.bigint()) / 1e6);

/** How far the clock of the machine is ahead. Never too high: `uptime` is rounded down, and is read first. */
const readOffsetMs = (): number => Math.floor(machineMs() - runningMs());

/** The steps of `uptime` must not look like a suspension. */
const stepMs = 10;
const suspensionMsMin = 2 * stepMs;
/** `uptime` reads a file. Suspending and resuming take longer than this on the monotonic clock. */
const readIntervalMs = 1;

/** How soon after a resume the timers are corrected. */
export const resumeCheckMs = 250;

// A worker thread inherits this memory, so all threads have the same time.
const key = "lockmgr.clockOffset";
const inherited = getEnvironmentData(key) as BigInt64Array | undefined;
const offset = inherited ?? new BigInt64Array(new SharedArrayBuffer(8)).fill(BigInt(readOffsetMs()));
setEnvironmentData(key, offset);
/** What this thread may read more than the first one, because its origin is not exact. Never too low. */
const excessMs =
  inherited === undefined ? 0 : Math.ceil(-Number(Atomics.load(offset, 0)) - runningMs() + machineMs()) + stepMs;
let readAt = Number.NEGATIVE_INFINITY;

function offsetMs(running: number): number {
  if (isLinux && running - readAt >= readIntervalMs) {
    readAt = running;
    const known = Atomics.load(offset, 0);
    try {
      const read = readOffsetMs() - excessMs;
      if (read >= Number(known) + suspensionMsMin) Atomics.compareExchange(offset, 0, known, BigInt(read));
    } catch {
      // For example, the process is out of descriptors. Deadlines must pass anyway; a later reading finds a suspension.
    }
  }
  return Number(Atomics.load(offset, 0));
}

export function nowMs(): number {
  const running = runningMs();
  return running + offsetMs(running);
}

/** Calls `listener` after each suspension of the machine, for as long as this thread runs. */
export function onResume(listener: () => void): void {
  let last = offsetMs(runningMs());
  const check = () => {
    const before = last;
    last = offsetMs(runningMs());
    if (last !== before) listener();
  };
  setInterval(check, resumeCheckMs).unref();
}

/** The duration within the range of Node's timers. After a shorter timer the caller has to check the time again. */
export const timerMs = (durationMs: number): number => Math.max(0, Math.min(Math.ceil(durationMs), 2 ** 31 - 1));
