// Runs a program that uses a library, and measures it. The programs of all languages behave alike. Their arguments are
// "lockmgr" or "peer", the address of the server, and the number of tasks. For each line of input with a number of
// milliseconds, all tasks repeat pairs for that time, at least one each, and the program prints the number of pairs. It
// ends with its input, or with an error if a pair fails.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { patienceMs } from "../../test/support/patience.ts";
import { children } from "../../test/support/run.ts";
import { childrenOf, watchUsage } from "../machine.ts";

/** CPU times are in microseconds per pair, and NaN if the system has no /proc. */
export interface Figures {
  readonly pairsPerSecond: number;
  readonly clientCpu: number;
  readonly serverCpu: number;
}

export interface Program {
  readonly measure: (seconds: number) => Promise<Figures>;
  readonly stop: () => Promise<void>;
}

/** Resolves after the first pair of each task. */
export async function startPairs(name: string, command: readonly string[], serverPid: number): Promise<Program> {
  const [executable = "", ...args] = command;
  const child = spawn(executable, args);
  children.add(child);
  let errors = "";
  const note = (text: unknown) => {
    errors += `${text}`;
  };
  child.on("error", note);
  child.stdin.on("error", note);
  child.stderr.on("data", note);
  const ended = new Promise((resolve) => child.once("close", resolve));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();

  /** Some libraries wait forever for a server that has died. */
  const within = <Result>(ms: number, result: Promise<Result>): Promise<Result> => {
    const limit = setTimeout(() => {
      note(`no result within ${ms} ms`);
      child.kill("SIGKILL");
    }, ms);
    return result.finally(() => clearTimeout(limit));
  };
  const stop = async () => {
    child.stdin.end();
    if ((await within(patienceMs, ended)) !== 0) throw new Error(`the program for ${name} failed\n${errors}`);
  };
  const count = async (ms: number): Promise<number> => {
    child.stdin.write(`${ms}\n`);
    const { value = "" } = await within(ms + patienceMs, lines.next());
    if (Number(value) > 0) return Number(value);
    await stop();
    throw new Error(`the program for ${name} printed "${value}" instead of a number of pairs\n${errors}`);
  };

  await count(0);
  const pid = child.pid ?? -1;
  // The keeper of the Python client is a child process.
  const pids = [pid, ...childrenOf(pid)];
  const measure = async (seconds: number) => {
    const [client, server] = [watchUsage(pids), watchUsage([serverPid])];
    const startedAt = performance.now();
    const pairs = await count(Math.ceil(seconds * 1_000));
    return {
      pairsPerSecond: (pairs / (performance.now() - startedAt)) * 1_000,
      clientCpu: (client().servers / pairs) * 1_000,
      serverCpu: (server().servers / pairs) * 1_000,
    };
  };
  return { measure, stop };
}
