// An interactive bash on a real pseudo-terminal, which script(1) of util-linux provides.

import { spawn, spawnSync } from "node:child_process";
import { existsSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { allProcesses, readLink } from "../../src/cli/run/process-table.ts";
import { until } from "../support/patience.ts";

export interface Terminal {
  readonly shellPid: number;
  readonly type: (keys: string) => void;
  readonly screen: () => string;
  /** The text of a file in the working directory; empty if it does not exist. */
  readonly read: (file: string) => string;
  /** Resolves with the text of a file, once it contains `text`. */
  readonly untilIn: (file: string, text: string) => Promise<string>;
  readonly resize: (rows: number, columns: number) => void;
  /** Closes the terminal, as closing its window does. */
  readonly hangUp: () => void;
  /** Kills all processes that work in the directory. */
  readonly close: () => void;
}

/** `directory` must be a real path that no other process uses. */
export async function openTerminal(directory: string, env: Readonly<Record<string, string>>): Promise<Terminal> {
  const child = spawn("script", ["-qc", "echo $$ > shell; exec bash --norc --noediting -i", "/dev/null"], {
    cwd: directory,
    env: { PATH: process.env.PATH, SHELL: "/bin/sh", HISTFILE: "", TERM: "dumb", ...env },
    stdio: ["pipe", "pipe", "inherit"],
  });
  let screen = "";
  child.stdout.on("data", (bytes: Buffer) => {
    screen += bytes.toString("latin1");
  });
  const read = (file: string) =>
    existsSync(join(directory, file)) ? readFileSync(join(directory, file), "latin1") : "";
  const untilIn = async (file: string, text: string) => {
    await until(`${file} contains ${JSON.stringify(text)}`, () => read(file).includes(text)).catch((error: Error) => {
      throw new Error(`${error.message}; it has ${JSON.stringify(read(file))}, and the terminal shows:\n${screen}`);
    });
    return read(file);
  };
  const shellPid = Number(await untilIn("shell", "\n"));
  const device = readlinkSync(`/proc/${shellPid}/fd/0`);
  return {
    shellPid,
    type: (keys) => void child.stdin.write(keys),
    screen: () => screen,
    read,
    untilIn,
    resize: (rows, columns) => void spawnSync("stty", ["-F", device, "rows", `${rows}`, "columns", `${columns}`]),
    hangUp: () => void child.kill("SIGKILL"),
    close: () => kill(allProcesses().filter(({ pid }) => readLink(`/proc/${pid}/cwd`) === directory)),
  };
}

/** Sends a signal to those of the processes that still exist. */
export function kill(processes: readonly { readonly pid: number }[], signal: NodeJS.Signals = "SIGKILL"): void {
  for (const { pid } of processes) {
    try {
      process.kill(pid, signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
    }
  }
}
