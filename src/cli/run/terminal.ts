// On a terminal, the command runs in the process group of `run`, as it does under flock(1). The terminal and the shell
// then treat both as one job. Only the guardian leaves, so that nothing which stops or kills the job can reach it.

import { spawn } from "node:child_process";
import { closeSync, existsSync, openSync } from "node:fs";
import { createInterface } from "node:readline";
import { isatty } from "node:tty";
import { signalNumbers } from "../signals.ts";
import { forwardedSignals } from "./guardian-protocol.ts";
import { loadLibc } from "./libc.ts";
import { readProcess } from "./process-table.ts";

export const shell = "/bin/sh";

export const canShareTerminal = (): boolean =>
  typeof loadLibc() !== "string" && readProcess(process.pid)?.hasTerminal === true && existsSync(shell);

/**
 * When Node.js exits, it restores the modes that the terminal had at its start. That would undo what the command or a
 * pager has set since. It skips a descriptor that refers to another file by then. Closing is not enough: koffi hangs
 * at the exit if it cannot flush a standard stream.
 */
export function keepTerminalModes(): void {
  if (process.platform === "win32") return;
  const terminals = [0, 1, 2].filter((descriptor) => isatty(descriptor));
  process.once("exit", () => {
    for (const descriptor of terminals) {
      closeSync(descriptor);
      openSync("/dev/null", "r+");
    }
  });
}

/** After Ctrl-C, bash leaves a loop or a script only if the signal has ended its child. An exit code is not enough. */
export function passOnInterrupt(): void {
  if (!process.listeners("exit").includes(endByInterrupt)) process.on("exit", endByInterrupt);
}

function endByInterrupt(code: number): void {
  if (code === 128 + signalNumbers.SIGINT) process.removeAllListeners("SIGINT").kill(process.pid, "SIGINT");
}

/**
 * A process in the group of `run` that reports its signals. A signal to the whole group, such as Ctrl-C, has reached
 * the command already and must not be forwarded again. `run` itself cannot tell it from a signal to its own pid.
 */
export interface Witness {
  /** Null when it has ended, and all its reports have been read. */
  readonly pid: () => number | null;
  /** Whether the group has had this signal since the last question about it. Answers come in the order of questions. */
  readonly hasSeen: (signal: NodeJS.Signals) => Promise<boolean>;
  /** Resolves when all signals so far have been reported. */
  readonly catchUp: () => Promise<void>;
  readonly dismiss: () => void;
}

/** Answers each line with an empty one. A shell runs pending traps first, and a trap can make `read` fail. */
const witnessScript = `trap '' TSTP TTIN TTOU
for name in ${forwardedSignals.map((signal) => signal.slice(3)).join(" ")}; do trap "echo SIG$name; again=1" $name; done
while again=; do if read -r line; then echo; elif [ -z "$again" ]; then exit; fi; done`;

export function startWitness(onSignal: (signal: NodeJS.Signals) => void, onEnd: () => void): Witness {
  const child = spawn(shell, ["-c", witnessScript], { env: {}, stdio: ["pipe", "pipe", "ignore"] });
  const seen = new Set<string>();
  const questions: (() => void)[] = [];
  let pid = child.pid ?? null;
  createInterface({ input: child.stdout }).on("line", (line) => {
    if (line === "") return questions.shift()?.();
    seen.add(line);
    onSignal(line as NodeJS.Signals);
  });
  child.stdin.on("error", () => undefined);
  child.once("close", () => {
    pid = null;
    for (const answer of questions.splice(0)) answer();
    onEnd();
  });
  const ask = (answer: () => void) => {
    if (pid === null) return answer();
    questions.push(answer);
    if (child.stdin.writable) child.stdin.write("\n");
  };
  return {
    pid: () => pid,
    hasSeen: (signal) => new Promise((resolve) => ask(() => resolve(seen.delete(signal)))),
    catchUp: () => {
      child.kill("SIGCONT");
      return new Promise(ask);
    },
    dismiss: () => {
      child.stdin.end();
      child.kill("SIGCONT");
    },
  };
}
