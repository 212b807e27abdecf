// Runs a process with holders or callers. `../libraries/go/faults/main.go` describes its input and output.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { socketsOf } from "../networks/sockets.ts";
import type { Figures } from "./results.ts";

export interface Clients<Report = Figures> {
  readonly pid: number;
  /** The figures since the last report. */
  readonly report: () => Promise<Report>;
  /** The node's port, for each connection. */
  readonly ports: () => number[];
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
    stop: () => void child.kill("SIGKILL"),
  };
}
