// The processes in which `npm test` runs a file: one of its own, or one that it shares with other files. Each is a
// process group, so that whatever a test has left running ends with it.

import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { killGroup, spawnGroup } from "./processes.mjs";
import { root } from "./setup.mjs";

/** @typedef {{ code: number | string | null, output: string }} FileResult */

/**
 * Ends a file that hangs. On a machine that is ten times slower, a file with real nodes takes a quarter of an hour. A
 * week of history computes for 20 minutes, and shares its core.
 * @param {string} file
 */
const minutesMaxOf = (file) => (/\.(nightly|release)\.test\.ts$/.test(file) ? 55 : 30);

/** @param {string} file */
const compiled = (file) => join(root, "dist", file.replace(/\.ts$/, ".js"));

/**
 * @param {string} file
 * @returns {Promise<FileResult>}
 */
export const runAlone = (file) => resultOf(start([compiled(file)], "ignore"), null, file);

/** Runs one file at a time. If a file ends the process, that file fails, and the next one gets a new process. */
export function newSharedProcess() {
  const endMark = randomUUID();
  /** @type {import("node:child_process").ChildProcess | null} */
  let child = null;
  return {
    /** @param {string} file */
    run: (file) => {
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

/** @param {import("node:child_process").ChildProcess} child */
const hasEnded = (child) => child.exitCode !== null || child.signalCode !== null;

/**
 * @param {string[]} args
 * @param {"ignore" | "pipe"} input
 */
const start = (args, input) =>
  spawnGroup(process.execPath, ["--enable-source-maps", ...args], { cwd: root, stdio: [input, "pipe", "pipe"] });

/**
 * Collects the output until the process ends, or prints `endMark`.
 * @param {import("node:child_process").ChildProcess} child
 * @param {string | null} endMark
 * @returns {Promise<FileResult>}
 */
function resultOf(child, endMark, file = "") {
  return new Promise((resolve) => {
    const streams = [child.stdout, child.stderr];
    let output = "";
    let limit = setTimeout(() => {
      output += `\nnot finished after ${minutesMaxOf(file)} minutes\n`;
      killGroup(child);
    }, minutesMaxOf(file) * 60_000);
    /** @param {string} text */
    const collect = (text) => {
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
    /** @param {Error} error */
    const onError = (error) => collect(error.message);
    /** @type {(code: number | null, signal?: string | null) => void} */
    const finish = (code, signal = null) => {
      clearTimeout(limit);
      for (const stream of streams) stream?.off("data", collect);
      child.off("error", onError).off("close", finish);
      resolve({ code: code ?? signal, output });
    };
    for (const stream of streams) stream?.setEncoding("utf8").on("data", collect);
    child.on("error", onError).on("close", finish);
  });
}
