// Reads the log of a logging command: when it started, which signals it received, and until when it ran.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { until } from "../support/patience.ts";

export interface CommandLog {
  readonly file: string;
  /** The command line of the logging command. It exits after `durationMs`; by default it runs until it is killed. */
  readonly command: (durationMs?: number) => string[];
  readonly lines: () => readonly string[];
  readonly hasStarted: () => boolean;
  readonly untilStarted: () => Promise<void>;
  readonly pid: () => number;
  readonly lockName: () => string;
  readonly token: () => number;
  readonly hasReceived: (signal: string) => boolean;
  /** When it received the signal. */
  readonly receivedAt: (signal: string) => bigint;
  /** The last logged time. */
  readonly lastNs: () => bigint;
}

const program = fileURLToPath(new URL("./logging-command.js", import.meta.url));

export function newCommandLog(directory: string, name: string): CommandLog {
  const file = join(directory, name);
  const lines = () =>
    existsSync(file)
      ? readFileSync(file, "utf8")
          .split("\n")
          .filter((line) => line !== "")
      : [];
  const first = () => (lines()[0] ?? "").split(" ");
  const timeOf = (line: string | undefined) => BigInt((line ?? "0").split(" ").at(-1) ?? "0");
  return {
    file,
    command: (durationMs) => [
      process.execPath,
      program,
      file,
      ...(durationMs === undefined ? [] : [String(durationMs)]),
    ],
    lines,
    hasStarted: () => lines().length > 0,
    untilStarted: () => until(`the command of ${name} runs`, () => lines().length > 0),
    pid: () => Number(first()[1]),
    lockName: () => first()[2] ?? "",
    token: () => Number(first()[3]),
    hasReceived: (signal) => lines().some((line) => line.startsWith(`${signal} `)),
    receivedAt: (signal) => timeOf(lines().find((line) => line.startsWith(`${signal} `))),
    lastNs: () => timeOf(lines().at(-1)),
  };
}

/** Whether a process runs. A zombie does not. */
export function runs(pid: number): boolean {
  try {
    process.kill(pid, 0);
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    return !/^[ZX]/.test(stat.slice(stat.lastIndexOf(")") + 2));
  } catch {
    return false;
  }
}

export function parentOf(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  return Number(stat.slice(stat.lastIndexOf(")") + 2).split(" ")[1]);
}
