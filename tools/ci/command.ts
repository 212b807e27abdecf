// Runs one command of a part in its own process group, shows its output, and counts its tests. Processes that it leaves
// running are a failure, and are killed.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { type Need, needsIn } from "./needs.ts";

export interface Tally {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  /** How many failed checks were run again after a stall. */
  readonly repeats: number;
  /** The need of each skipped check. */
  readonly missing: readonly Need[];
  /** For the summary, because a long log is often cut. */
  readonly failures: readonly string[];
}

export const sum = (tallies: readonly Partial<Tally>[]): Tally => ({
  passed: tallies.reduce((all, { passed = 0 }) => all + passed, 0),
  failed: tallies.reduce((all, { failed = 0 }) => all + failed, 0),
  skipped: tallies.reduce((all, { skipped = 0 }) => all + skipped, 0),
  repeats: tallies.reduce((all, { repeats = 0 }) => all + repeats, 0),
  missing: tallies.flatMap(({ missing = [] }) => missing),
  failures: tallies.flatMap(({ failures = [] }) => failures),
});

export const failure = (text: string): Tally => sum([{ failed: 1, failures: [text] }]);

interface Options {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  readonly limitMs: number;
  /** Otherwise the command counts as one test. */
  readonly printsCounts: boolean;
  readonly print: (line: string) => void;
}

/** Processes that are stopping may need this long on a slow machine. */
const stoppingMsMax = 60_000;
/** The runners get this long to end the process groups that they have started. */
const killAfterMs = 10_000;
const failureLinesMax = 25;

const groups = new Set<number>();
process.once("exit", () => {
  for (const group of groups) signalGroup(group, "SIGTERM");
});

export async function runCommand(command: string, options: Options): Promise<Tally> {
  const { cwd, env, limitMs, print } = options;
  if (limitMs <= 0) return failure(`${command}: not started, because CI_SECONDS_MAX is reached`);
  const child = spawn("bash", ["-c", command], { cwd, env, detached: true, stdio: ["ignore", "pipe", "pipe"] });
  const closed = new Promise<true>((resolve) => child.once("close", () => resolve(true)));
  await once(child, "spawn");
  const group = child.pid as number;
  groups.add(group);
  const lines: string[] = [];
  for (const input of [child.stdout, child.stderr]) {
    createInterface({ input }).on("line", (line) => {
      lines.push(line);
      print(line);
    });
  }
  const problems: Tally[] = [];
  const timers = [
    setTimeout(() => {
      problems.push(failure(`${command}: timed out after ${Math.round(limitMs / 1_000)} s`));
      signalGroup(group, "SIGTERM");
    }, limitMs),
    setTimeout(() => signalGroup(group, "SIGKILL"), limitMs + killAfterMs),
  ];
  const [code, signal] = await once(child, "exit");
  for (const timer of timers) clearTimeout(timer);
  const left = await leftBehind(group, closed);
  if (left !== "") problems.push(failure(`${command}: left processes running\n${left}`));
  signalGroup(group, "SIGKILL");
  groups.delete(group);
  return sum([tallyOf(command, lines, code ?? signal, options.printsCounts), ...problems]);
}

async function leftBehind(group: number, closed: Promise<true>): Promise<string> {
  for (const giveUpAt = performance.now() + stoppingMsMax; ; await pause(250)) {
    const isClosed = await Promise.race([closed, pause(250, false)]);
    const running = spawnSync("pgrep", ["-r", "R,S,D,T", "-a", "-g", String(group)], { encoding: "utf8" }).stdout ?? "";
    const left = running || (isClosed ? "" : "(a process still has the output of this command open)");
    if (left === "" || performance.now() > giveUpAt) return left;
  }
}

function tallyOf(command: string, lines: readonly string[], code: number | string, printsCounts: boolean): Tally {
  const ended = failure([`${command}: ended with ${code}`, ...lines.slice(-failureLinesMax)].join("\n"));
  if (!printsCounts) return code === 0 ? sum([{ passed: 1 }]) : ended;
  const counts = [...lines.join("\n").matchAll(/^(?:[A-Za-z]+: )?(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$/gm)];
  const [passed = 0, failed = 0, skipped = 0] = (counts.at(-1) ?? []).slice(1).map((count) => Number(count ?? 0));
  const repeats = lines.filter((line) => line.startsWith("again ")).length;
  const counted = { passed, failed, skipped, repeats, missing: needsIn(lines) };
  if (failed > 0) {
    const isShown = (_: string, at: number) => /\bFAIL\b/.test(lines.slice(Math.max(0, at - 4), at + 1).join("\n"));
    const shown = lines.filter(isShown).slice(0, failureLinesMax);
    const text = [`${command}: ${failed} failed`, ...shown.map((line) => line.slice(0, 200))].join("\n");
    return { ...counted, failures: [text] };
  }
  if (code !== 0) return sum([counted, ended]);
  if (skipped !== counted.missing.length) {
    const text = `${command}: ${skipped} skipped, but ${counted.missing.length} named a need of tools/ci/needs.ts`;
    return sum([counted, failure(text)]);
  }
  return sum([counted, passed + skipped > 0 ? {} : failure(`${command}: ran no test`)]);
}

function signalGroup(group: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-group, signal);
  } catch {
    // All processes of the group have ended.
  }
}
