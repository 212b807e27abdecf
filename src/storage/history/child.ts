// Starts and ends the process that has the history file, and gives it one job at a time. It reports how a job has ended,
// and never judges the file.

import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { installedProgram } from "../../system/installation.ts";
import { crashOf } from "../crash.ts";
import type { Job, Reply } from "./jobs.ts";

const program = fileURLToPath(installedProgram("storage/history/history-process"));

export interface HistoryChild {
  /** Starts the process if there is none. Never rejects. */
  readonly run: (job: Job) => Promise<Reply>;
  /** Kills the process, which is safe at any time: the commits of LMDB are atomic. */
  readonly end: () => Promise<void>;
}

interface Running {
  readonly child: ChildProcess;
  readonly ended: Promise<void>;
}

export function historyChild(): HistoryChild {
  let running: Running | null = null;
  let settle: (reply: Reply) => void = () => undefined;

  function start(): Running {
    const child = spawn(process.execPath, ["--max-semi-space-size=2", program, String(process.pid)], {
      // Options such as --inspect or --require are meant for the node.
      env: { ...process.env, NODE_OPTIONS: "" },
      stdio: ["ignore", "ignore", "ignore", "ipc"],
      serialization: "advanced",
    });
    const ended = new Promise<void>((resolve) => {
      const onEnd = (reply: Reply): void => {
        resolve();
        if (running?.child !== child) return;
        running = null;
        settle(reply);
      };
      child.on("error", ({ message }) => onEnd({ type: "failed", reason: message }));
      child.on("exit", (code, signal) => {
        const type = crashOf({ code, signal }) === null ? "killed" : "damaged";
        onEnd({ type, reason: `its process has ended with ${signal ?? `exit code ${code}`}` });
      });
    });
    child.on("message", (reply: Reply) => running?.child === child && settle(reply));
    return { child, ended };
  }

  return {
    run: (job) =>
      new Promise<Reply>((resolve) => {
        settle = resolve;
        running ??= start();
        // If the pipe is broken, `exit` follows and says why.
        running.child.send(job, () => undefined);
      }).catch((error: Error) => ({ type: "failed", reason: error.message })),
    end: async () => {
      if (running === null) return;
      const { child, ended } = running;
      running = null;
      if (child.pid !== undefined) child.kill("SIGKILL");
      settle({ type: "killed", reason: "its process does not respond" });
      await ended;
    },
  };
}
