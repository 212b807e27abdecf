// Starts the workers of one group, and compares what they print with what the service reports. All workers append to
// one file, so its lines are in causal order.

import { ok } from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type Client, connect, LockError } from "../../../src/client/index.ts";
import type { Cluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { children } from "../../support/run.ts";
import { assertSafe, signalChild } from "../../support/stalls.ts";
import { patient } from "../clients/scenario.ts";
import type { Program } from "./programs.ts";

export const membersLock = "orders/members";

export interface Worker {
  readonly child: ChildProcess;
  readonly errors: () => string;
  /** Waits for the end, and returns the exit code. */
  readonly ended: () => Promise<number | null>;
}

export interface Grant {
  readonly lock: string;
  readonly token: number;
  readonly pid: number;
}

export async function withFleet(cluster: Cluster, count: number, use: (fleet: Fleet) => Promise<void>): Promise<void> {
  const endpoints = cluster.sites.map(({ grpc }) => grpc).join();
  await using client = await connect(endpoints, { ...patient, lease: false });
  const fleet = new Fleet(client, endpoints, count);
  try {
    await use(fleet);
  } finally {
    await fleet.stop();
  }
}

export class Fleet {
  readonly client: Client;
  readonly count: number;
  /** The workers that should be members. */
  readonly active = new Set<Worker>();
  readonly #endpoints: string;
  readonly #started: Worker[] = [];
  readonly #log = join(temporaryDirectory(), "log");
  readonly #logFile = openSync(this.#log, "a");
  #logOffset = 0;
  /** The current grants by token, and the tokens that ended with their lease. */
  readonly #grants = new Map<number, Grant>();
  readonly #expired = new Set<number>();
  #watchError: unknown = null;
  /** The token of the latest work on each partition's lock, until that work stops. */
  readonly #working = new Map<string, number>();
  /** The tokens of work that had not stopped when its successor started. */
  readonly #overtaken: number[] = [];
  #starts = 0;

  constructor(client: Client, endpoints: string, count: number) {
    this.client = client;
    this.#endpoints = endpoints;
    this.count = count;
    this.#watch().catch((error) => (this.#watchError = error));
  }

  /** Starts a process that is not expected to stay a member. */
  spawn([command = "", ...args]: Program, count = this.count): Worker {
    const env = { ...process.env, LOCKMGR_ENDPOINTS: this.#endpoints };
    const child = spawn(command, [...args, `${count}`], { env, stdio: ["ignore", this.#logFile, "pipe"] });
    let [errors, hasEnded] = ["", false];
    child.stderr?.setEncoding("utf8").on("data", (text) => (errors += text));
    children.add(child);
    child.once("close", () => {
      hasEnded = true;
      children.delete(child);
    });
    const ended = () => until("the worker has ended", () => hasEnded).then(() => child.exitCode);
    const worker = { child, errors: () => errors, ended };
    this.#started.push(worker);
    return worker;
  }

  join(program: Program): Worker {
    const worker = this.spawn(program);
    this.active.add(worker);
    return worker;
  }

  signal(worker: Worker, signal: "SIGTERM" | "SIGKILL" | "SIGSTOP" | "SIGCONT"): void {
    if (signal === "SIGCONT") this.active.add(worker);
    else this.active.delete(worker);
    signalChild(worker.child, signal);
  }

  partitionsOf({ child }: Worker): Grant[] {
    return [...this.#grants.values()].filter(({ lock, pid }) => lock !== membersLock && pid === child.pid);
  }

  membershipOf({ child }: Worker): Grant | undefined {
    return [...this.#grants.values()].find(({ lock, pid }) => lock === membersLock && pid === child.pid);
  }

  async forceRelease({ lock, token }: Grant): Promise<void> {
    await this.client.forceRelease(lock, { token, reason: "a test" });
    await until("the watch reports the force-release", () => !this.#grants.has(token));
  }

  log(): string {
    return readFileSync(this.#log, "utf8");
  }

  /** Waits until the active workers work on their shares. Returns how often work has started since the last call. */
  async settle(): Promise<number> {
    const state = () => [...this.active].map((worker) => this.partitionsOf(worker).length);
    const goal = () => `the group settles; shares: ${state()}; partitions with work: ${this.#working.size}`;
    await until(goal, () => this.#isSettled(), { pauseMs: 200 });
    ok(Math.max(...state()) - Math.min(...state()) <= 1, `uneven shares: ${state()}`);
    for (const token of this.#overtaken.splice(0)) {
      assertSafe(this.#expired.has(token), `the work with token ${token} ran beside its successor, but had its lease`);
    }
    const starts = this.#starts;
    this.#starts = 0;
    return starts;
  }

  async stop(): Promise<void> {
    for (const { child } of this.#started) child.kill("SIGKILL");
    await Promise.all(this.#started.map(({ ended }) => ended()));
    closeSync(this.#logFile);
  }

  #isSettled(): boolean {
    if (this.#watchError !== null) throw this.#watchError;
    for (const { child, errors } of this.active) {
      ok(child.exitCode === null && child.signalCode === null, `a worker has ended: ${errors().slice(-2_000)}`);
    }
    this.#readLog();
    const members = [...this.#grants.values()].filter(({ lock }) => lock === membersLock);
    if (members.length !== this.active.size) return false;
    const [least, remainder] = [Math.floor(this.count / members.length), this.count % members.length];
    return members
      .sort((a, b) => a.token - b.token)
      .every(({ pid }, rank) => {
        const worker = [...this.active].find(({ child }) => child.pid === pid);
        if (worker === undefined) return false;
        const partitions = this.partitionsOf(worker);
        const hasShare = partitions.length === (rank < remainder ? least + 1 : least);
        return hasShare && partitions.every(({ lock, token }) => this.#working.get(lock) === token);
      });
  }

  #readLog(): void {
    const log = this.log();
    const end = log.lastIndexOf("\n") + 1;
    for (const line of log.slice(this.#logOffset, end).split("\n").slice(0, -1)) {
      const [, partition, verb, token] = /^partition (\d+): (started|stopped) with token (\d+)$/.exec(line) ?? [];
      ok(verb !== undefined, `a worker has printed: ${line}`);
      const lock = `orders/partitions/${partition}`;
      const former = this.#working.get(lock);
      if (verb === "started") {
        if (former !== undefined) this.#overtaken.push(former);
        this.#working.set(lock, Number(token));
        this.#starts += 1;
      } else if (former === Number(token)) this.#working.delete(lock);
    }
    this.#logOffset = end;
  }

  async #watch(): Promise<void> {
    try {
      for await (const { kind, lock, token, owner } of this.client.watch({ prefix: "orders/" })) {
        // The default owner is host/pid.
        const pid = Number(owner.split("/").at(-1));
        if (kind === "present" || kind === "granted") this.#grants.set(token, { lock, token, pid });
        if (["released", "expired", "revoked", "forced"].includes(kind)) this.#grants.delete(token);
        if (kind === "expired" || kind === "revoked") this.#expired.add(token);
      }
    } catch (error) {
      if (!(error instanceof LockError && error.code === "REVISION_GONE")) throw error;
      // The service is another cluster, to which the earlier grants and their work mean nothing.
      for (const token of this.#grants.keys()) this.#expired.add(token);
      this.#grants.clear();
      await this.#watch();
    }
  }
}
