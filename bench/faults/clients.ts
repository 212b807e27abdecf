// Runs a process with holders or callers. `../libraries/go/faults/main.go` describes its input and output.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { until } from "../../test/support/patience.ts";
import { socketsOf } from "../networks/sockets.ts";
import type { Figures } from "./results.ts";

export interface Clients<Report = Figures> {
  readonly pid: number;
  /** The figures since the last report. */
  readonly report: () => Promise<Report>;
  /** The node's port, for each connection. */
  readonly ports: () => number[];
  /** Ends the input, and resolves when the process has ended by itself. */
  readonly close: () => Promise<void>;
  readonly stop: () => void;
}

/** Resolves when all clients are running. The process ends with this one, which closes its input. */
export async function startClients<Report = Figures>(
  program: string,
  args: readonly string[],
): Promise<Clients<Report>> {
  const child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const read = async (): Promise<Report> => {
    const { done, value } = await lines.next();
    if (done) throw new Error(`the clients have ended unexpectedly: ${args.join(" ")}`);
    return JSON.parse(value);
  };
  await read();
  return {
    pid: Number(child.pid),
    report: () => {
      child.stdin.write("\n");
      return read();
    },
    ports: () => socketsOf([Number(child.pid)]).map(({ remotePort }) => remotePort),
    close: async () => {
      child.stdin.end();
      await until("the clients have closed", () => (child.exitCode ?? child.signalCode) !== null);
      if (child.exitCode !== 0) throw new Error(`the clients have failed: ${args.join(" ")}`);
    },
    stop: () => void child.kill("SIGKILL"),
  };
}
