// Runs a program that uses a library, and measures it. The programs of all languages behave alike. Their arguments are
// the name of the server, such as "lockmgr", and its address. Each line of input has three numbers: milliseconds, tasks
// and locks. The tasks are spread over the locks, and repeat pairs for that time, at least one each. Then the program
// prints the number of pairs. It ends with its input, or with an error if a pair fails. With the name "observer",
// it uses lockmgr with an observer that counts its events.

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

export interface Load {
  readonly tasks: number;
  readonly locks: number;
}

export interface Program {
  /** From the start of the process to the end of its first pair. */
  readonly firstPairMs: number;
  /** The program and its children. */
  readonly pids: readonly number[];
  readonly count: (load: Load, ms: number) => Promise<number>;
  readonly measure: (load: Load, seconds: number) => Promise<Figures>;
  readonly stop: () => Promise<void>;
}

/** Resolves after the first pair. */
export async function startPairs(
  name: string,
  command: readonly string[],
  serverPids: readonly number[],
): Promise<Program> {
  const [executable = "", ...args] = command;
  const spawnedAt = performance.now();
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
  const count = async ({ tasks, locks }: Load, ms: number): Promise<number> => {
    child.stdin.write(`${ms} ${tasks} ${locks}\n`);
    const { value = "" } = await within(ms + patienceMs, lines.next());
    if (Number(value) > 0) return Number(value);
    await stop();
    throw new Error(`the program for ${name} printed "${value}" instead of a number of pairs\n${errors}`);
  };

  await count({ tasks: 1, locks: 1 }, 0);
  const firstPairMs = performance.now() - spawnedAt;
  const pid = child.pid ?? -1;
  // The keeper of the Python client is a child process.
  const pids = [pid, ...childrenOf(pid)];
  const measure = async (load: Load, seconds: number) => {
    const [client, server] = [watchUsage(pids), watchUsage(serverPids)];
    const startedAt = performance.now();
    const pairs = await count(load, Math.ceil(seconds * 1_000));
    return {
      pairsPerSecond: (pairs / (performance.now() - startedAt)) * 1_000,
      clientCpu: (client().servers / pairs) * 1_000,
      serverCpu: (server().servers / pairs) * 1_000,
    };
  };
  return { firstPairMs, pids, count, measure, stop };
}
