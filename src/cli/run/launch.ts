// Starts the command in the guardian. Node.js can pass on neither bytes nor an ignored signal, and cannot choose a
// process group, so this file calls posix_spawn(3). Without the C library, it refuses what Node.js would change.

import { spawn } from "node:child_process";
import { existsSync, constants as fileConstants } from "node:fs";
import { constants } from "node:os";
import { getSystemErrorMap } from "node:util";
import { escaped } from "../output.ts";
import { isText, toBytes } from "./bytes.ts";
import type { Gone, Setup, StartOptions } from "./guardian-protocol.ts";
import type { Libc } from "./libc.ts";
import { shell } from "./terminal.ts";

export type Exit = Pick<Gone, "code" | "signal">;

export interface Launcher {
  /** Whether the command ignores SIGHUP if `Setup` asks for that. */
  readonly canIgnoreHangup: boolean;
  /** Returns the pid. If the command cannot start, it throws, or returns null and calls `onError` later. */
  readonly launch: (
    options: StartOptions,
    onExit: (exit: Exit) => void,
    onError: (error: NodeJS.ErrnoException) => void,
  ) => number | null;
}

/** The `stdio` of a child that gets the standard streams and these descriptors, under the same numbers. */
export const stdioWith = (descriptors: readonly number[]): (number | "ignore" | "pipe")[] =>
  Array.from({ length: Math.max(2, ...descriptors) + 1 }, (_, index) =>
    index <= 2 || descriptors.includes(index) ? index : "ignore",
  );

/** Starts the command in its own session. `reason` says why the C library is missing. */
export const portableLauncher = ({ descriptors }: Setup, reason: string): Launcher => ({
  canIgnoreHangup: false,
  launch: ({ command, env }, onExit, onError) => {
    const refuse = (what: string) => new Error(`${what} is not UTF-8, and cannot be passed on unchanged: ${reason}`);
    const position = command.findIndex((word) => !isText(word));
    if (position !== -1) throw refuse(position === 0 ? "its name" : `argument ${position}`);
    const variable = Object.keys(env).find((name) => !isText(`${name}=${env[name]}`));
    if (variable !== undefined) throw refuse(`the variable ${escaped(variable)}`);
    const [executable = "", ...args] = command;
    const child = spawn(executable, args, { detached: true, stdio: stdioWith(descriptors), env: { ...env } });
    child.once("error", onError);
    child.once("exit", (code, signal) => onExit({ code, signal }));
    return child.pid ?? null;
  },
});

// From <spawn.h>, <fcntl.h>, <signal.h> and <sys/wait.h> of glibc and musl.
const [SETPGROUP, SETSIGDEF, SETSIGMASK, SETSID] = [0x2, 0x4, 0x8, 0x80];
const [F_SETFD, F_GETFL, F_SETFL, SIG_IGN, WNOHANG] = [2, 3, 4, 1, 1];
const [attributesBytes, signalSetBytes] = [512, 128];
const { EACCES, ENOENT, ENOEXEC } = constants.errno;

const cString = (word: string): Buffer => toBytes(`${word}\0`);

/** Starts the command in `group` and then leaves the session. Without a group, the command gets its own session. */
export function nativeLauncher(libc: Libc, { descriptors, ignoresHangup }: Setup, group: number | null): Launcher {
  const waitpid = libc.func("int waitpid(int pid, void *status, int options)");
  // This process may be in the group of `run`, where SIGSTOP or SIGKILL would leave the command without a guardian. It
  // cannot leave the session before the command has started in it, nor afterwards as the leader of a group. So it joins
  // the group of a child that ends at once. Group 0 lies outside the pid namespace, and could not be joined again.
  if (group !== null && group !== 0) {
    const leader = posixSpawn(libc, { path: shell, words: [shell, "-c", ""], variables: [], flags: SETPGROUP });
    libc.func("int setpgid(int pid, int group)")(0, leader);
    waitpid(leader, null, 0);
  }
  return {
    canIgnoreHangup: true,
    launch: ({ command, env }, onExit) => {
      const fcntl = libc.func("int fcntl(int descriptor, int command, ...)");
      for (const descriptor of [0, 1, 2, ...descriptors]) fcntl(descriptor, F_SETFD, "int", 0);
      // Loading koffi opens `process.stderr`, which makes a pipe non-blocking. The command's writes would then fail
      // when the pipe is full. Node.js clears this flag for its own children, too.
      fcntl(2, F_SETFL, "int", fcntl(2, F_GETFL) & ~fileConstants.O_NONBLOCK);
      if (ignoresHangup) libc.func("intptr_t signal(int signal, intptr_t action)")(constants.signals.SIGHUP, SIG_IGN);
      const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
      const place = group === null ? { flags: SETSID } : { flags: group === 0 ? 0 : SETPGROUP, group };
      const pid = searchPath(command, env.PATH, (path, words) =>
        posixSpawn(libc, { path, words, variables, ...place }),
      );
      if (group !== null) libc.func("int setsid()")();
      const status = new Int32Array(1);
      let hasEnded = false;
      process.on("SIGCHLD", () => {
        if (hasEnded || waitpid(pid, status, WNOHANG) !== pid) return;
        hasEnded = true;
        onExit(exitOf(status[0] ?? 0));
      });
      // The command may have ended before there was a listener.
      process.kill(process.pid, "SIGCHLD");
      return pid;
    },
  };
}

/** Finds the program as execvp(3) does, which also gives a script without `#!` to the shell. */
function searchPath(
  command: readonly string[],
  path: string | undefined,
  start: (file: string, words: readonly string[]) => number,
): number {
  const [name = "", ...args] = command;
  const candidates = (path ?? "/usr/bin:/bin").split(":").map((directory) => `${directory || "."}/${name}`);
  const files = name === "" || name.includes("/") ? [name] : candidates.filter((file) => existsSync(toBytes(file)));
  let failure = systemError(ENOENT);
  for (const file of files) {
    try {
      return start(file, command);
    } catch (error) {
      const { errno } = error as NodeJS.ErrnoException;
      if (errno === ENOEXEC) return start(shell, [shell, file, ...args]);
      if (errno === EACCES) failure = systemError(errno);
      else if (errno !== ENOENT) throw error;
    }
  }
  throw failure;
}

interface Spawning {
  readonly path: string;
  readonly words: readonly string[];
  readonly variables: readonly string[];
  readonly flags: number;
  readonly group?: number;
}

/** Returns the pid. Signals that Node.js ignores or blocks get their defaults; an ignored SIGHUP stays ignored. */
function posixSpawn(libc: Libc, { path, words, variables, flags, group = 0 }: Spawning): number {
  const attributes = Buffer.alloc(attributesBytes);
  const defaults = Buffer.alloc(signalSetBytes, 0xff);
  libc.func("int sigdelset(void *set, int signal)")(defaults, constants.signals.SIGHUP);
  libc.func("int posix_spawnattr_init(void *attributes)")(attributes);
  libc.func("int posix_spawnattr_setsigdefault(void *attributes, void *set)")(attributes, defaults);
  libc.func("int posix_spawnattr_setpgroup(void *attributes, int group)")(attributes, group);
  libc.func("int posix_spawnattr_setflags(void *attributes, short flags)")(attributes, flags | SETSIGDEF | SETSIGMASK);
  // The copies are not freed, because a guardian starts one command.
  const strdup = libc.func<unknown>("void *strdup(void *text)");
  const list = (all: readonly string[]) => [...all.map((each) => strdup(cString(each))), null];
  const pid = new Int32Array(1);
  const call = libc.func("int posix_spawn(void *pid, void *path, void *actions, void *how, void **argv, void **env)");
  const errno = call(pid, cString(path), null, attributes, list(words), list(variables));
  if (errno !== 0) throw systemError(errno);
  return pid[0] ?? 0;
}

function systemError(errno: number): NodeJS.ErrnoException {
  const [code, message] = getSystemErrorMap().get(-errno) ?? ["", `error ${errno}`];
  return Object.assign(new Error(message), { code, errno });
}

/** Decodes a status of wait(2). Real-time signals have no name, so they get the exit code that a shell reports. */
function exitOf(status: number): Exit {
  const number = status & 0x7f;
  if (number === 0) return { code: status >> 8, signal: null };
  const [name] = Object.entries(constants.signals).find(([, each]) => each === number) ?? [];
  return name === undefined ? { code: 128 + number, signal: null } : { code: null, signal: name as NodeJS.Signals };
}
