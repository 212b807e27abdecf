// Runs the program of driver.go. It reads commands, and prints one response to each: `JOB OPERATION ARGUMENTS…` and
// `JOB OUTCOME TEXT`, each on one line and separated by tabs. The outcome is "ok", the code of an error of lockmgr, or
// "error". The program exits when its input ends.

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { patienceMs } from "../../../support/patience.ts";
import { children } from "../../../support/run.ts";

export interface Response {
  readonly outcome: string;
  readonly text: string;
}

export class Driver {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #ended: Promise<void>;
  readonly #waiting = new Map<string, (response: Response) => void>();
  #hasEnded = false;
  /** The errors of the process, which explain why it has exited. */
  readonly #errors: string[] = [];

  constructor([program = "", ...args]: readonly string[]) {
    const child = spawn(program, args);
    this.#child = child;
    children.add(child);
    for (const source of [child, child.stdin]) source.on("error", ({ message }) => this.#errors.push(message));
    createInterface(child.stderr).on("line", (line) => this.#errors.push(line));
    createInterface(child.stdout).on("line", (line) => {
      const [job = "", outcome = "", text = ""] = line.split("\t");
      this.#waiting.get(job)?.({ outcome, text });
    });
    this.#ended = new Promise((resolve) => {
      child.once("close", () => {
        this.#hasEnded = true;
        children.delete(child);
        for (const respond of this.#waiting.values()) respond(this.#exited());
        resolve();
      });
    });
  }

  /** Never rejects. If the driver does not respond, the outcome is "hangs" or begins with "exited". */
  send(job: string, ...command: readonly string[]): Promise<Response> {
    if (this.#hasEnded) return Promise.resolve(this.#exited());
    const line = [job, ...command].join("\t");
    this.#child.stdin.write(`${line}\n`);
    return new Promise((resolve) => {
      const limit = setTimeout(() => resolve({ outcome: "hangs", text: "" }), patienceMs);
      this.#waiting.set(job, (response) => {
        clearTimeout(limit);
        resolve(response);
      });
    });
  }

  #exited(): Response {
    return { outcome: `exited: ${this.#errors.join("\n")}`, text: "" };
  }

  stop(): Promise<void> {
    this.#child.kill("SIGKILL");
    return this.#ended;
  }
}
