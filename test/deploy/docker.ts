// Runs Docker and compose.

import type { Polling } from "../support/patience.ts";
import { type RunResult, root, run } from "../support/run.ts";

/** Long enough for nine nodes that share half a processor. */
export const patienceMs = 300_000;
/** A container refuses connections while it starts. */
export const forContainers: Polling = { pauseMs: 500, withinMs: patienceMs, retriesErrors: true };

export function docker(...args: readonly string[]): Promise<RunResult> {
  return run("docker", args, { cwd: root, withinMs: 1_800_000 });
}

/** The output of a program that must succeed. */
export async function must(result: Promise<RunResult>): Promise<string> {
  const { code, output, stdout } = await result;
  if (code !== 0) throw new Error(output.slice(-4_000));
  return stdout.trim();
}

/** `file` can be several, separated by colons. */
export function compose(file: string, ...args: readonly string[]): Promise<string> {
  const env = { COMPOSE_FILE: file, COMPOSE_PROJECT_NAME: "lockmgr-check" };
  return must(run("docker-compose", args, { cwd: root, env, withinMs: 900_000 }));
}
