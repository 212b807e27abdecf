// Makes this process a child subreaper of Linux: a descendant whose parent ends becomes a child of this process, and
// not of init. So no descendant can leave the tree, whatever it does with its session, environment or descriptors.
// Node.js does not offer the two system calls, so they are called in the C library.

import { loadLibc } from "./libc.ts";

export interface Subreaper {
  /**
   * Reaps the children that have ended, and returns whether a child is left. Without a child there is no descendant.
   * `spawned` are the children whose exit status is collected elsewhere, for example by Node.js.
   */
  readonly reap: (spawned: readonly (number | null)[]) => boolean;
  /** How many of the reaped children were killed, or have exited with another code than 0. */
  readonly failures: () => number;
}

// From <linux/prctl.h> and <linux/wait.h>.
const PR_SET_CHILD_SUBREAPER = 36;
const [P_ALL, P_PID] = [0, 1];
const [WNOHANG, WEXITED, WNOWAIT] = [0x1, 0x4, 0x1000000];

/** Children can end faster than they are reaped, and must not keep the caller from its deadline. */
const reapedMax = 1_000;

/** Call it before the first child is started. Returns the reason if it is not possible. */
export function becomeSubreaper(): Subreaper | string {
  const libc = loadLibc();
  if (typeof libc === "string") return libc;
  // The descendants of unrelated processes would be adopted too, and could not be told from those of the command.
  if (process.pid === 1) return "lockmgr is process 1";
  const prctl = libc.func("int prctl(int option, ...)");
  const waitid = libc.func("int waitid(int type, unsigned int id, void *info, int options)");
  // A siginfo_t. `si_pid` follows three integers, and is aligned like a pointer.
  const info = new Int32Array(32);
  const pidIndex = libc.pointerBytes === 8 ? 4 : 3;
  const statusIndex = pidIndex + 2; // After `si_uid`.
  let failures = 0;
  const reap = (spawned: readonly (number | null)[]): boolean => {
    for (let reaped = 0; reaped < reapedMax; reaped += 1) {
      // A call that does not block fails only with ECHILD.
      if (waitid(P_ALL, 0, info, WEXITED | WNOHANG | WNOWAIT) !== 0) return false;
      const pid = info[pidIndex] ?? 0;
      if (pid === 0 || spawned.includes(pid)) break;
      if (info[statusIndex] !== 0) failures += 1;
      waitid(P_PID, pid, info, WEXITED | WNOHANG);
    }
    return true;
  };
  if (reap([])) return "lockmgr has inherited other child processes";
  if (prctl(PR_SET_CHILD_SUBREAPER, "unsigned long", 1) !== 0) return `prctl failed with errno ${libc.errno()}`;
  return { reap, failures: () => failures };
}
