// The processes in which `npm test` runs a file: one of its own, or one that it shares with other files. Each is a
// process group, so that whatever a test has left running ends with it.

import type { ChildProcess } from "node:child_process";
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { killGroup, spawnGroup } from "./processes.ts";
import { root } from "./setup.ts";

export interface FileResult {
  readonly code: number | string | null;
  readonly output: string;
}

/**
 * Ends a file that hangs. On a machine that is ten times slower, a file with real nodes takes a quarter of an hour. A
 * week of history computes for 20 minutes, and shares its core.
 */
const minutesMaxOf = (file: string) => (/\.(nightly|release)\.test\.ts$/.test(file) ? 55 : 30);

const compiled = (file: string) => join(root, "dist", file.replace(/\.ts$/, ".js"));

export const runAlone = (file: string) => resultOf(start([compiled(file)], "ignore"), null, file);

/** Runs one file at a time. If a file ends the process, that file fails, and the next one gets a new process. */
export function newSharedProcess() {
  const endMark = randomUUID();
  let child: ChildProcess | null = null;
  return {
    run: (file: string) => {
      if (child === null || hasEnded(child)) {
        child = start([compiled("test/support/shared-process.ts"), endMark], "pipe");
        // The end of the process is reported as the result.
        child.stdin?.on("error", () => undefined);
      }
      child.stdin?.write(`${compiled(file)}\n`);
      return resultOf(child, `${endMark}\n`, file);
    },
    /** Lets the process exit, so that it removes its temporary files. */
    end: async () => {
      if (child === null || hasEnded(child)) return;
      child.stdin?.end();
      await resultOf(child, null);
    },
  };
}

const hasEnded = (child: ChildProcess) => child.exitCode !== null || child.signalCode !== null;

const start = (args: readonly string[], input: "ignore" | "pipe") =>
  spawnGroup(process.execPath, ["--enable-source-maps", ...args], { cwd: root, stdio: [input, "pipe", "pipe"] });

/** Collects the output until the process ends, or prints `endMark`. */
function resultOf(child: ChildProcess, endMark: string | null, file = ""): Promise<FileResult> {
  return new Promise((resolve) => {
    const streams = [child.stdout, child.stderr];
    let output = "";
    let limit = setTimeout(() => {
      output += `\nnot finished after ${minutesMaxOf(file)} minutes\n`;
      killGroup(child);
    }, minutesMaxOf(file) * 60_000);
    const collect = (text: string) => {
      output += text;
      // A failed test may leave a socket open, which would keep its process alive after the last test.
      if (endMark === null && /^ +FAIL [\s\S]*^ {2}Duration: /m.test(output)) {
        clearTimeout(limit);
        limit = setTimeout(() => killGroup(child), 2_000);
      }
      if (endMark === null || !output.includes(endMark)) return;
      output = output.replace(endMark, "");
      finish(0);
    };
    const onError = (error: Error) => collect(error.message);
    const finish = (code: number | null, signal: string | null = null) => {
      clearTimeout(limit);
      for (const stream of streams) stream?.off("data", collect);
      child.off("error", onError).off("close", finish);
      resolve({ code: code ?? signal, output });
    };
    for (const stream of streams) stream?.setEncoding("utf8").on("data", collect);
    child.on("error", onError).on("close", finish);
  });
}
