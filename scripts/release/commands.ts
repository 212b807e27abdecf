// Runs the programs of a release, such as git, npm and docker. They keep the terminal, because they may ask for a
// password. The first failure ends the script.

import { type SpawnSyncOptions, spawnSync } from "node:child_process";
import { npmCommand } from "../processes.ts";
import { root } from "../setup.ts";

export type Command = readonly [program: string, ...args: string[]];
type Options = Pick<SpawnSyncOptions, "cwd" | "env" | "stdio">;

export function fail(problem: string): never {
  console.error(problem);
  process.exit(1);
}

/** Shows a command, and runs it. */
export function run(command: Command, options: Options = {}): void {
  console.log(`$ ${command.join(" ")}`);
  outputOf(command, { stdio: "inherit", ...options });
}

export function outputOf([program, ...args]: Command, options: Options = {}): string {
  const [file, words] = program === "npm" ? npmCommand(args) : [program, args];
  const { status, signal, error, stdout } = spawnSync(file, words, {
    cwd: root,
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
    ...options,
  });
  if (status !== 0) fail(`${program} ${args[0]} failed: ${error?.message ?? signal ?? `exit code ${status}`}`);
  return stdout?.trim() ?? "";
}
