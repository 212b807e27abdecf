// Runs external programs and waits for their end. All of them end with this process.

import { type ChildProcess, spawn } from "node:child_process";
import { accessSync, constants, existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { patienceMs } from "./patience.ts";

export interface RunResult {
  readonly code: number | null;
  /** Standard output and standard error in the order of arrival. */
  readonly output: string;
  readonly stdout: string;
}

export interface RunOptions {
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly withinMs?: number;
  /** The id of another user, for programs that do not run as root. */
  readonly uid?: number;
}

/** The processes that are killed when this one ends. */
export const children: Set<ChildProcess> = new Set();
process.once("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});

/** Never rejects. If the program cannot be started, the code is null. */
export const run = (command: string, args: readonly string[], options: RunOptions = {}): Promise<RunResult> =>
  new Promise((resolve) => {
    const child = spawn(command, args, {
      cwd: options.cwd,
      env: { ...process.env, ...options.env },
      stdio: ["ignore", "pipe", "pipe"],
      ...(options.uid === undefined ? {} : { uid: options.uid, gid: options.uid }),
    });
    children.add(child);
    let output = "";
    let stdout = "";
    child.stdout.setEncoding("utf8").on("data", (chunk: string) => {
      stdout += chunk;
      output += chunk;
    });
    child.stderr.setEncoding("utf8").on("data", (chunk: string) => {
      output += chunk;
    });
    const limit = setTimeout(() => child.kill("SIGKILL"), options.withinMs ?? patienceMs);
    const end = (code: number | null) => {
      clearTimeout(limit);
      children.delete(child);
      resolve({ code, output, stdout });
    };
    child.once("error", (error) => {
      output += error.message;
      end(null);
    });
    child.once("close", end);
  });

/** Whether a program of this name is on the PATH. */
export const isInstalled = (program: string): boolean =>
  (process.env.PATH ?? "").split(":").some((directory) => {
    try {
      accessSync(join(directory, program), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });

/** The root of this repository: the nearest parent folder with a package.json. */
export const root: string = (() => {
  let folder = dirname(fileURLToPath(import.meta.url));
  while (!existsSync(join(folder, "package.json"))) folder = dirname(folder);
  return folder;
})();
