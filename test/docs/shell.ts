// One bash for all examples of a page, so that variables and background jobs live on from block to block. A command
// that never ends is interrupted, as by Ctrl-C, once it has printed what the page shows.

import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { patienceMs } from "../support/patience.ts";
import { isShown, type Step } from "./page.ts";

export interface Shell {
  readonly run: (step: Step) => Promise<{ readonly output: string; readonly exitCodes: readonly number[] }>;
  readonly close: () => void;
}

/** How long a command may need to end by itself after it has printed what is expected. */
const endMs = 1_000;
const stepEnd = /\nend of step:([\d ]*)\n$/;

export function openShell(folder: string, env: Readonly<Record<string, string>>): Shell {
  // A process group of its own, so that a signal reaches the commands and not the test.
  const child = spawn("bash", ["--norc"], { cwd: folder, env, detached: true, stdio: ["pipe", "pipe", "ignore"] });
  const signal = (name: NodeJS.Signals) => {
    try {
      process.kill(-(child.pid as number), name);
    } catch {
      // It has ended.
    }
  };
  const close = () => {
    process.off("exit", close);
    signal("SIGKILL");
  };
  process.on("exit", close);
  // With a trap of its own, bash survives the interrupt that ends its command.
  child.stdin.write("exec 2>&1; trap : INT; trap 'codes+=\" $?\"' ERR\n");
  child.stdout.setEncoding("utf8");
  let onEnd: (error: Error) => void = () => {};
  child.once("error", (error) => onEnd(error));
  child.once("close", () => onEnd(new Error("the shell has ended")));

  const run = async (step: Step) => {
    let output = "";
    let isInterrupted = false;
    let interrupt: NodeJS.Timeout | null = null;
    writeFileSync(join(folder, ".step"), `${step.text}\n:\n`);
    const codes = await new Promise<string>((resolve, reject) => {
      onEnd = (error) => reject(new Error(`${step.line}\n$ ${step.text}\n${output}\n${error.message}`));
      const limit = setTimeout(() => onEnd(new Error("the command does not end")), patienceMs);
      const read = (chunk: string) => {
        output += chunk;
        const end = stepEnd.exec(output);
        if (end !== null) {
          child.stdout.off("data", read);
          clearTimeout(limit);
          output = output.slice(0, end.index);
          resolve(end[1] as string);
        } else if (interrupt === null && step.output?.endsWith("…") && isShown(output, step.output)) {
          interrupt = setTimeout(() => {
            isInterrupted = true;
            signal("SIGINT");
          }, endMs);
        }
      };
      child.stdout.on("data", read);
      child.stdin.write('codes=; source .step </dev/null; printf "\\nend of step:%s\\n" "$codes"\n');
    });
    if (interrupt !== null) clearTimeout(interrupt);
    return { output, exitCodes: isInterrupted ? step.exitCodes : (codes.match(/\d+/g) ?? []).map(Number) };
  };
  return { run, close };
}
