// The file that names the holder of a data directory. For released nodes, which take no lock of the kernel, this file
// is the lock: they leave the directory alone while its holder can be looked up in /proc, or touches the file. So every
// holder describes itself as they expect, and a released holder is judged by the same rules.
//
// A node whose file is replaced stops.

import { randomUUID } from "node:crypto";
import { readFileSync, readlinkSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { exitCodes, StartError } from "../host/io-actor.ts";

/** The name of the file. Released nodes also use it as the prefix of temporary files. */
export const lockFile = "lockmgr.lock";

export const touchMs = 1_000;
/** A file that was not touched for this long has no running holder. */
const untouchedMs = 4 * touchMs;
/** How often a starting process checks whether the holder has ended. */
const checkMs = 100;

interface Holder {
  /** Unique for every process that has ever held a lock. */
  readonly nonce: string;
  readonly pid: number;
  /** The start time of the process in ticks since boot; null on systems without /proc. */
  readonly startedAt: string | null;
  readonly bootId: string | null;
  readonly pidNamespace: string | null;
  /** Missing in the files of released nodes. */
  readonly hasKernelLock?: true;
}

export const describeSelf = (): Holder => ({
  nonce: randomUUID(),
  pid: process.pid,
  startedAt: statOf(process.pid)?.[19] ?? null,
  bootId: orNull(() => readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim()),
  pidNamespace: orNull(() => readlinkSync("/proc/self/ns/pid")),
  hasKernelLock: true,
});

/**
 * Returns when the holder has ended, which can take a moment after a kill. Throws a `StartError` if it is running.
 * `hasEnded` returns null if it cannot tell. Checks are counted instead of time, because a suspended machine also
 * suspends a running holder.
 */
export async function waitForEnd(directory: string, hasEnded: () => boolean | null): Promise<void> {
  const lastTouch = () => statSync(join(directory, lockFile), { throwIfNoEntry: false })?.mtimeMs;
  const touchedAt = lastTouch();
  let ended = hasEnded();
  for (let checks = untouchedMs / checkMs; checks > 0 && ended !== true; checks -= 1) {
    if (lastTouch() !== touchedAt) throw inUse(directory);
    await sleep(checkMs);
    ended = hasEnded();
  }
  // A process that exists but does not touch the file is suspended.
  if (ended === false) throw inUse(directory);
}

/** Throws a `StartError` if a released node runs with the directory. Writes nothing. `file` may be open already. */
export async function waitForReleasedNode(directory: string, file: string | number = join(directory, lockFile)) {
  const holder = read(file);
  if (holder !== null && !holder.hasKernelLock) await waitForEnd(directory, () => hasEnded(holder, describeSelf()));
}

/** Null if the process cannot be looked up: it is in another container or on another machine, or there is no /proc. */
function hasEnded(holder: Holder, self: Holder): boolean | null {
  if (self.bootId !== holder.bootId || self.pidNamespace !== holder.pidNamespace) return null;
  try {
    process.kill(holder.pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EPERM") return true;
  }
  const stat = statOf(holder.pid);
  if (stat === null) return null;
  // A zombie only waits for its parent. But if it still has other threads, one of them may write to the directory.
  const isZombie = /[ZX]/.test(stat[0] ?? "") && Number(stat[17]) <= 1;
  return stat[19] !== holder.startedAt || isZombie;
}

/** The fields of /proc/PID/stat from the third on. The second is the name, which can contain spaces and parentheses. */
const statOf = (pid: number): readonly string[] | null =>
  orNull(() => {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    return stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  });

/** Null if there is no file, or it is invalid. */
const read = (file: string | number): Holder | null =>
  orNull(() => {
    const holder = JSON.parse(readFileSync(file, "utf8")) as Holder;
    return typeof holder.nonce === "string" && typeof holder.pid === "number" ? holder : null;
  });

function orNull<Value>(read: () => Value): Value | null {
  try {
    return read();
  } catch {
    return null;
  }
}

export function holderIn(directory: string): string {
  const holder = read(join(directory, lockFile));
  return holder === null ? "another process" : `process ${holder.pid}`;
}

export const inUse = (directory: string): StartError =>
  new StartError(
    `DATA_DIR ${directory} is in use by ${holderIn(directory)}. Every node needs its own directory.`,
    exitCodes.unavailable,
  );
