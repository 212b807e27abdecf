// Runs the processes of a crowd, and follows their logs.

import { type ChildProcess, spawn } from "node:child_process";
import { readdirSync, statSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";

/** Each process has its own limit of open files. */
const clientsPerProcess = 2_000;
const sampleMs = 100;

export class Crowd {
  lost = 0;
  /** The pairs that a busy crowd has completed. */
  pairs = 0;
  /** Every disconnection, also repeated ones of the same client. */
  warnings = 0;
  /** The clients that have been disconnected, and those that still are. */
  readonly disconnected = new Set<string>();
  readonly away = new Set<string>();
  /** When the last client has reconnected. */
  backAt = 0;
  /** The most open files. All but a few for each process are connections. */
  connectionsMax = 0;
  readonly #children: ChildProcess[] = [];
  #ready = 0;

  get pids(): number[] {
    return this.#children.map(({ pid }) => Number(pid));
  }

  /** Resolves when every client holds its lock. */
  async join(program: string, args: readonly string[], clients: number): Promise<void> {
    for (let first = 0; first < clients; first += clientsPerProcess) {
      const share = [`-first=${first}`, `-clients=${Math.min(clientsPerProcess, clients - first)}`];
      const child = spawn(program, [...args, ...share], { stdio: ["pipe", "pipe", "inherit"] });
      this.#children.push(child);
      createInterface(child.stdout).on("line", (line) => this.#read(line));
      await this.watchUntil(() => this.#ready === this.#children.length);
    }
  }

  /** From now on, each client also acquires and releases a lock every 5 s. */
  makeBusy(): void {
    for (const child of this.#children) child.stdin?.write("\n");
  }

  async watchUntil(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      await pause(sampleMs);
      for (const { exitCode, signalCode } of this.#children) {
        if ((exitCode ?? signalCode) !== null)
          throw new Error(`a client process has ended with ${exitCode ?? signalCode}`);
      }
      this.connectionsMax = Math.max(
        this.connectionsMax,
        this.pids.reduce((sum, pid) => sum + openFiles(pid), 0),
      );
    }
  }

  stop(): void {
    for (const child of this.#children) child.kill("SIGKILL");
  }

  #read(line: string): void {
    const [, event, client = ""] = / msg=\W?(?:lockmgr: )?([\w-]+)(?:.* client=(\d+))?/.exec(line) ?? [];
    if (event === "crowd-ready") this.#ready += 1;
    else if (event === "crowd-loss") this.lost += 1;
    else if (event === "crowd-pairs") this.pairs += Number(/ count=(\d+)/.exec(line)?.[1]);
    else if (event === "disconnected") {
      this.warnings += 1;
      for (const set of [this.disconnected, this.away]) set.add(client);
    } else if (event === "reconnected" && this.away.delete(client)) this.backAt = performance.now();
  }
}

/** NaN without /proc. Since Linux 6.2, the size of the directory is the count, which costs much less than a listing. */
function openFiles(pid: number): number {
  const directory = `/proc/${pid}/fd`;
  const status = statSync(directory, { throwIfNoEntry: false });
  return status === undefined ? Number.NaN : status.size || readdirSync(directory).length;
}
