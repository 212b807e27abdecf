// Prevents two processes from using the same data directory. The lock is the kernel's `flock`, which ends with its
// process. Node.js does not offer it, so it is called in the C library. Windows has no `flock`; there the lock is a
// file that is open without sharing, which also ends with its process.
//
// Two processes would both vote for the same node. The directory is locked, so that removing a file lets no second
// node in, and so is `lockmgr.lock`, because NFS shares only the locks of files. The call goes through `koffi`, which
// has a binary wherever `lmdb` has one; `fs-native-extensions` has none for musl or 32-bit ARM.

import {
  closeSync,
  constants as flags,
  fstatSync,
  ftruncateSync,
  futimesSync,
  openSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { createRequire } from "node:module";
import { constants } from "node:os";
import { join } from "node:path";
import type * as Koffi from "koffi";
import { exitCodes, StartError } from "../host/io-actor.ts";
import { holderIn, inUse, lockFile, touchMs, waitForEnd } from "./lock-file.ts";

/**
 * Locks `directory` and returns a function that releases it, or throws a `StartError`. `onLost` is called if the lock
 * file is removed or replaced later, which only a process that ignores the kernel's lock does. A process that
 * only reads gets the lock on a full disk, too.
 */
export async function lockDirectory(
  directory: string,
  onLost: (error: Error) => void,
  { onlyReads = false } = {},
): Promise<() => void> {
  const file = join(directory, lockFile);
  const opened: number[] = [];
  const open = (path: string, mode: number): number => {
    const descriptor = openSync(path, mode);
    opened.unshift(descriptor);
    return descriptor;
  };
  const unlock = (): void => {
    for (const descriptor of opened.splice(0)) closeSync(descriptor);
  };
  try {
    const descriptor = await (process.platform === "win32" ? lockOnWindows : lockWithFlock)(directory, open);
    checkRoom(file, descriptor);
    ftruncateSync(descriptor);
    writeSync(descriptor, `${JSON.stringify({ pid: process.pid })}\n`, 0);
    // On NFS, the last holder can have removed the file while this process waited for its lock.
    if (isReplaced(file, descriptor)) throw inUse(directory);
    const touching = setInterval(() => {
      if (!isReplaced(file, descriptor)) return touch(descriptor);
      clearInterval(touching);
      onLost(new Error(`DATA_DIR ${directory} was taken over by ${holderIn(directory)}`));
    }, touchMs).unref();
    return () => {
      clearInterval(touching);
      if (opened.length > 0 && !isReplaced(file, descriptor)) rmSync(file, { force: true });
      unlock();
    };
  } catch (error) {
    // The kernel's lock of the directory is enough: a node that ignores it cannot write on this disk either.
    if (onlyReads && ["ENOSPC", "EDQUOT"].includes((error as NodeJS.ErrnoException).code ?? "")) return unlock;
    unlock();
    if (error instanceof StartError) throw error;
    throw new StartError(`cannot write to DATA_DIR ${directory}: ${(error as Error).message}`, exitCodes.cannotCreate);
  }
}

/** Throws on a full disk. A node would start there with the block of an old lock file, and stop at its first write. */
function checkRoom(file: string, descriptor: number): void {
  try {
    writeFileSync(descriptor, " ".repeat(fstatSync(descriptor).size + 4096));
  } catch (error) {
    if (fstatSync(descriptor).size === 0) rmSync(file, { force: true });
    throw error;
  }
}

/** Opens a file until the directory is released. */
type Open = (path: string, mode: number) => number;

/** Without O_APPEND, because Windows cannot truncate such a file. */
const readWrite = flags.O_RDWR | flags.O_CREAT;

/** Returns the open lock file. */
async function lockWithFlock(directory: string, open: Open): Promise<number> {
  const lock = async (descriptor: number): Promise<number> => {
    await waitForEnd(directory, () => tryLock(directory, descriptor));
    return descriptor;
  };
  // The lock of the directory survives the removal of the file. Only that of the file reaches other clients of NFS.
  await lock(open(directory, flags.O_RDONLY));
  return lock(open(join(directory, lockFile), readWrite));
}

/** From libuv's <uv/win.h>: no other handle can open or delete the file. */
const UV_FS_O_EXLOCK = 0x1000_0000;

/** Returns the open lock file. Others must be able to read it, so the lock is on a second file, which stays. */
async function lockOnWindows(directory: string, open: Open): Promise<number> {
  await waitForEnd(directory, () => {
    try {
      open(join(directory, `${lockFile}.exclusive`), readWrite | UV_FS_O_EXLOCK);
      return true;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "EBUSY") return false;
      throw error;
    }
  });
  return open(join(directory, lockFile), readWrite);
}

// From <sys/file.h>, on Linux and on macOS.
const [LOCK_EX, LOCK_NB] = [2, 4];

/** Locks an open file until it is closed. Returns false if it is locked already. */
function tryLock(directory: string, descriptor: number): boolean {
  let cause: string;
  try {
    const koffi = createRequire(import.meta.url)("koffi") as typeof Koffi;
    const flock = koffi.load(null).func("int flock(int descriptor, int operation)");
    if (flock(descriptor, LOCK_EX | LOCK_NB) === 0) return true;
    const errno = koffi.errno();
    if (errno === constants.errno.EWOULDBLOCK) return false;
    const name = Object.entries(constants.errno).find(([, number]) => number === errno)?.[0] ?? errno;
    cause = `flock failed with ${name}. Use a file system with locks, such as that of a local disk.`;
  } catch (error) {
    cause = `the package koffi cannot call flock here: ${(error as Error).message.split("\n")[0]}`;
  }
  throw new StartError(`cannot lock DATA_DIR ${directory}: ${cause}`, exitCodes.cannotCreate);
}

/** Whether `file` is known to be gone, or another file than the open one. */
function isReplaced(file: string, descriptor: number): boolean {
  try {
    return statSync(file, { bigint: true }).ino !== fstatSync(descriptor, { bigint: true }).ino;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT";
  }
}

function touch(descriptor: number): void {
  try {
    futimesSync(descriptor, new Date(), new Date());
  } catch {
    // The file system has become read-only. The next commit fails and reports it.
  }
}
