// Runs programs that download something, and retries them, because a failure may be temporary: a registry is down, or
// another process holds the lock of the package manager. If all attempts of one program fail, there is probably no
// network, so later programs are not retried.

import { setTimeout as pause } from "node:timers/promises";
import { type RunOptions, type RunResult, run } from "./run.ts";

const pausesMs = [5_000, 15_000, 45_000];
/** Includes the time to compile a downloaded program on a slow machine. */
const fetchMsMax = 1_800_000;
let isOffline = false;

/** Runs a program, and retries it if it fails. If it also builds, `isFetchFailure` tells its failures apart. */
export async function runFetching(
  command: string,
  args: readonly string[],
  options: RunOptions = {},
  isFetchFailure: (result: RunResult) => boolean = ({ code }) => code !== 0,
): Promise<RunResult> {
  const attempt = () => run(command, args, { withinMs: fetchMsMax, ...options });
  let result = await attempt();
  for (const pauseMs of isOffline ? [] : pausesMs) {
    // A program that is not installed cannot succeed later.
    if (!isFetchFailure(result) || result.code === null) return result;
    console.log(`${command} ${args.join(" ")} failed; retrying in ${pauseMs / 1_000} s`);
    await pause(pauseMs);
    result = await attempt();
  }
  isOffline ||= isFetchFailure(result);
  return result;
}

/** The same as one step of an installation. Returns null on success, otherwise the output. */
export async function fetchStep(
  command: string,
  args: readonly string[],
  options: RunOptions = {},
): Promise<string | null> {
  const { code, output } = await runFetching(command, args, options);
  return code === 0 ? null : `${command} ${args.join(" ")}\n${output}`;
}

/** A failed installation is a failure of the test, and never a skip. */
export function throwIfFailed(problem: string | null): void {
  if (problem !== null) throw new Error(problem);
}

/** Options that let apt wait for its lock and retry downloads. */
export const aptOptions = ["-o", "DPkg::Lock::Timeout=300", "-o", "Acquire::Retries=3"] as const;
