// The C library of Linux, for the system calls that Node.js does not offer. `run` also works without it, with limits.
//
// Without it, `run` sees only the command's session and the descendants of its processes, and exits with 126 for an
// argument or variable that is not UTF-8. The command then gets its own session, and cannot use /dev/tty.

import { createRequire } from "node:module";
import type * as Koffi from "koffi";
import { hasProcessTable } from "./process-table.ts";

export interface Libc {
  /** Returns the function with this C prototype. Its result is an integer or a pointer. */
  readonly func: <Result = number>(prototype: string) => (...args: unknown[]) => Result;
  readonly errno: () => number;
  readonly pointerBytes: number;
}

/** Returns the reason if the library cannot be used. */
export function loadLibc(): Libc | string {
  if (!hasProcessTable()) return "this system has no /proc of Linux";
  try {
    const koffi = createRequire(import.meta.url)("koffi") as typeof Koffi;
    const library = koffi.load(null);
    return {
      func: (prototype) => library.func(prototype),
      errno: () => koffi.errno(),
      pointerBytes: koffi.sizeof("void *"),
    };
  } catch (error) {
    return `the package koffi does not work here: ${(error as Error).message.split("\n")[0]}`;
  }
}
