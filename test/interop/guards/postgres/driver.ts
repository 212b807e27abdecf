// A driver is a process that uses the guard of one language as a program would. It reads commands, and prints one
// response to each: `JOB OPERATION ARGUMENTS…` and `JOB OUTCOME TEXT`, each on one line and separated by tabs. A job is
// a thread or a task, which runs its commands in order. The driver exits when its input ends.
//
//   open CONNECTION LIBRARY URL ROUTE     ROUTE is "direct" or "pgbouncer", which has no prepared statements
//   close CONNECTION
//   sql CONNECTION STATEMENT              responds with the first value of the result
//   unread CONNECTION STATEMENT           leaves the result of the query open, with rows that were not read
//   hurry CONNECTION STATEMENT            sends it with a short time limit of the library, which may last as long as
//                                         the guard
//   autocommit CONNECTION                 responds with that setting of the library, if it has one
//   begin, commit, rollback CONNECTION    in the way that the library offers
//   raise CONNECTION RESOURCE TOKEN IDLE  IDLE is the idle limit in microseconds, or empty
//   guard CONNECTION RESOURCE TOKEN IDLE  responds "inside" from the block, which then runs the commands of the job
//   leave                                 ends the block, and responds with the result of the guard
//   throw                                 the same with the job's last error, or else with the error "thrown"
//   pause CONNECTION POINT                the next guard responds "paused" before it will "begin", "commit", or
//                                         "confirm" its commit, and continues at `leave`
//   sabotage CONNECTION VERB              the next "commit" or "rollback" fails with "sabotaged", and is not sent
//   table                                 responds with the statement that creates the table of fences
//
// The outcome is "ok", the code of an error of lockmgr, or "error". A driver adds no listener or handler that a
// plain program would lack.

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
  /** What was sent and printed since the last `takeTranscript`. */
  readonly #transcript: string[] = [];

  constructor([program = "", ...args]: readonly string[]) {
    const child = spawn(program, args);
    this.#child = child;
    children.add(child);
    for (const source of [child, child.stdin]) source.on("error", ({ message }) => this.#transcript.push(message));
    createInterface(child.stderr).on("line", (line) => this.#transcript.push(line));
    createInterface(child.stdout).on("line", (line) => {
      this.#transcript.push(`← ${line}`);
      const [job = "", outcome = "", text = ""] = line.split("\t");
      this.#waiting.get(job)?.({ outcome, text });
    });
    this.#ended = new Promise((resolve) => {
      child.once("close", () => {
        this.#hasEnded = true;
        children.delete(child);
        for (const respond of this.#waiting.values()) respond({ outcome: "exited", text: "" });
        resolve();
      });
    });
  }

  /** Never rejects. The outcome is "exited" or "hangs" if the driver does not respond. */
  send(job: string, ...command: readonly string[]): Promise<Response> {
    if (this.#hasEnded) return Promise.resolve({ outcome: "exited", text: "" });
    const line = [job, ...command].join("\t");
    this.#transcript.push(`→ ${line}`);
    this.#child.stdin.write(`${line}\n`);
    return new Promise((resolve) => {
      const limit = setTimeout(() => resolve({ outcome: "hangs", text: "" }), patienceMs);
      this.#waiting.set(job, (response) => {
        clearTimeout(limit);
        resolve(response);
      });
    });
  }

  takeTranscript(): string {
    return this.#transcript.splice(0).join("\n");
  }

  stop(): Promise<void> {
    this.#child.kill("SIGKILL");
    return this.#ended;
  }
}
