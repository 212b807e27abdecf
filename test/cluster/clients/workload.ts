// Clients that acquire, check and release locks as fast as they get responses, and record every operation. A seed
// determines the operations; `recording-rules.ts` checks the results afterwards.

import { setTimeout as pause } from "node:timers/promises";
import type { ServiceError } from "@grpc/grpc-js";
import { createRandom } from "../../model/sim/plans/random.ts";
import { at } from "../../support/nodes/cluster.ts";
import type { Site } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import { type Action, clock, type Recording, type Result } from "../recording/recording.ts";
import { type StatelessClient, statelessClient } from "./clients.ts";
import type { Resource } from "./resource.ts";

export interface WorkloadOptions {
  readonly recording: Recording;
  /** Client n begins at site n modulo their number, and goes on to the next site when a call fails. */
  readonly sites: readonly Site[];
  readonly clients: number;
  readonly locks: readonly string[];
  /** The deadline of an attempt. */
  readonly withinMs: number;
  /** How many attempts a request gets, each under the same request id. */
  readonly attemptsMax: number;
  /** A pause after each round. It leaves the processors to the nodes in tests that start many. */
  readonly pauseMs?: number;
  /** If given, every holder of a lock writes to it. */
  readonly resource?: Resource;
}

export interface Workload {
  /** Stops all clients after their current operations. */
  readonly stop: () => Promise<void>;
  /** Every operation that was refused or whose outcome is unknown, with the reason. */
  readonly failures: readonly string[];
}

export interface Outcome {
  readonly kind: "ok" | "fail" | "info";
  readonly out: Result;
  readonly token?: number;
}

interface Worker {
  readonly options: WorkloadOptions;
  readonly stubs: readonly StatelessClient[];
  readonly failures: string[];
  readonly random: () => number;
  proc: number;
  /** The stub for the next attempt. */
  home: number;
}

/** How long a client waits before it retries at another node. */
const retryMs = 50;

let procs = 0;
let operations = 0;

export function startWorkload(options: WorkloadOptions): Workload {
  const stubs = options.sites.map((site) => statelessClient(site.grpc));
  const failures: string[] = [];
  let running = true;
  const loops = Array.from({ length: options.clients }, async (_, number) => {
    const worker: Worker = {
      options,
      stubs,
      failures,
      random: createRandom(options.recording.header.seed * 1_000 + number, "clients").next,
      proc: newProc(),
      home: number % stubs.length,
    };
    while (running) {
      await round(worker);
      if (options.pauseMs !== undefined) await pause(options.pauseMs);
    }
  });
  return {
    failures,
    stop: async () => {
      running = false;
      await Promise.all(loops);
      for (const stub of stubs) stub.close();
    },
  };
}

/** Checks every lock once through every node: acknowledged operations must be visible. */
export async function checkAll(recording: Recording, sites: readonly Site[], locks: readonly string[]): Promise<void> {
  for (const site of sites) {
    const stub = statelessClient(site.grpc);
    for (const lock of locks) {
      await perform(recording, { proc: newProc(), action: "check", lock }, async () => ({
        node: site.nodeId,
        outcome: await check(stub, lock, { withinMs: patienceMs }),
      }));
    }
    stub.close();
  }
}

/** The time in milliseconds from `fault` to the first success of an operation that began after it. */
export function firstSuccessAfter(recording: Recording, fault: string): number {
  const faultAt = recording.lines.find((line) => line.kind === "fault" && line.fault === fault);
  if (faultAt?.kind !== "fault") throw new Error(`no ${fault} was recorded`);
  const begun = new Set<number>();
  for (const line of recording.lines) {
    if (line.kind === "inv" && BigInt(line.t) > BigInt(faultAt.t)) begun.add(line.id);
    if (line.kind === "ok" && begun.has(line.id)) return Number(BigInt(line.t) - BigInt(faultAt.t)) / 1e6;
  }
  throw new Error(`nothing succeeded after ${fault}`);
}

/** The number of successful operations that began after the last `fault`. With `node`, only those that it executed. */
export function successesAfter(recording: Recording, fault: string, node?: string): number {
  const begunAt = recording.lines.findLastIndex((line) => line.kind === "fault" && line.fault === fault);
  if (begunAt < 0) throw new Error(`no ${fault} was recorded`);
  const begun = new Set<number>();
  const nodeOf = new Map<number, string>();
  let count = 0;
  for (const line of recording.lines.slice(begunAt)) {
    if (line.kind === "inv") begun.add(line.id);
    else if (line.kind === "att") nodeOf.set(line.id, line.node);
    else if (line.kind === "ok" && begun.has(line.id)) {
      if (node === undefined || nodeOf.get(line.id) === node) count += 1;
    }
  }
  return count;
}

/** The longest time without a success, in milliseconds. */
export function longestGap(recording: Recording): number {
  const successes = recording.lines.flatMap((line) =>
    line.kind === "ok" ? [Number(BigInt(line.t) / 1_000n) / 1_000] : [],
  );
  return successes.reduce((longest, t, i) => Math.max(longest, t - (successes[i - 1] ?? t)), 0);
}

/** The number of grants that clients received. */
export const grantsIn = (recording: Recording): number =>
  recording.lines.filter((line) => line.kind === "ok" && line.out === "granted").length;

async function round(worker: Worker): Promise<void> {
  const { locks, recording } = worker.options;
  const lock = at(locks, Math.floor(worker.random() * locks.length));
  if (worker.random() < 0.2) {
    await ask(worker, { action: "check", lock }, (stub, settings) => check(stub, lock, settings));
    return;
  }
  const client = `client-${worker.proc}`;
  const timeoutMs = recording.header.ttlMs;
  const outcome = await ask(worker, { action: "acquire", lock, ttlMs: timeoutMs }, async (stub, settings) => {
    const result = await stub.acquire({ lock, client, timeoutMs }, settings);
    switch (result.status) {
      case "OK":
        return { kind: "ok", out: "granted", token: result.token };
      case "ALREADY_LOCKED":
        return { kind: "fail", out: "held" };
      default:
        return failureOf(result.status);
    }
  });
  const token = outcome.token;
  if (token === undefined) return;
  const { resource } = worker.options;
  if (resource !== undefined) await resource.write({ proc: worker.proc, lock, token });
  await ask(worker, { action: "release", lock, token }, async (stub, settings) => {
    const result = await stub.release({ lock, client, token }, settings);
    switch (result.status) {
      case "OK":
        return { kind: "ok", out: "released" };
      case "NOT_FOUND":
        return { kind: "fail", out: "notHeld" };
      case "EXPIRED":
        return { kind: "fail", out: "expired" };
      case "INVALID_TOKEN":
        return { kind: "fail", out: "stale" };
      default:
        return failureOf(result.status);
    }
  });
}

async function check(stub: StatelessClient, lock: string, settings: { withinMs: number }): Promise<Outcome> {
  const result = await stub.check(lock, settings);
  if (result.status === "OK") return { kind: "ok", out: "locked", token: result.token };
  return result.status === "NOT_FOUND" ? { kind: "ok", out: "free" } : failureOf(result.status);
}

/** Only these two statuses mean that the request was certainly not executed. */
const failureOf = (status: string): Outcome =>
  status === "NOT_LEADER" || status === "QUORUM_FAILED"
    ? { kind: "fail", out: "refused" }
    : { kind: "info", out: "unknown" };

interface Intent {
  readonly action: Action;
  readonly lock: string;
  readonly token?: number;
  readonly ttlMs?: number;
}

type Try = (stub: StatelessClient, settings: { withinMs: number; requestId: string }) => Promise<Outcome>;

/** One operation, retried under the same request id until its outcome is known or no attempt is left. */
async function ask(worker: Worker, intent: Intent, attempt: Try): Promise<Outcome> {
  const { recording, sites, withinMs, attemptsMax } = worker.options;
  let attempts = 0;
  let mayBeDone = false;
  const outcome = await perform(recording, { proc: worker.proc, ...intent }, async (requestId) => {
    const node = at(sites, worker.home).nodeId;
    attempts += 1;
    let outcome: Outcome;
    let problem = "";
    try {
      outcome = await attempt(at(worker.stubs, worker.home), { withinMs, requestId });
    } catch (error) {
      outcome = { kind: "info", out: "unknown" };
      problem = `: ${(error as ServiceError).message}`;
    }
    if (outcome.out === "unknown") mayBeDone = true;
    const isOpen = outcome.out === "unknown" || outcome.out === "refused";
    if (isOpen && attempts >= attemptsMax) {
      worker.failures.push(`${intent.action} at ${node}: ${outcome.out}${problem}`);
    }
    if (isOpen) worker.home = (worker.home + 1) % worker.stubs.length;
    if (isOpen && attempts < attemptsMax) {
      await pause(retryMs);
      return { node, outcome: null };
    }
    // If the last attempt was refused, an earlier one may still have been executed.
    return { node, outcome: outcome.out === "refused" && mayBeDone ? { kind: "info", out: "unknown" } : outcome };
  });
  // A client with an unknown outcome ends, and a new one continues.
  if (outcome.kind === "info") worker.proc = newProc();
  return outcome;
}

/** Records an operation and its attempts. `attempt` returns null for `outcome` if it must be called again. */
export async function perform(
  recording: Recording,
  intent: Intent & { readonly proc: number },
  attempt: (requestId: string) => Promise<{ readonly node: string; readonly outcome: Outcome | null }>,
): Promise<Outcome> {
  const { proc, action: f, ...rest } = intent;
  operations += 1;
  const id = operations;
  const common = { id, proc, f, req: `req-${recording.header.seed}-${id}`, ...rest };
  recording.lines.push({ kind: "inv", ...common, t: clock() });
  for (;;) {
    const t0 = clock();
    const { node, outcome } = await attempt(common.req);
    recording.lines.push({ kind: "att", id, t0, t1: clock(), node });
    if (outcome === null) continue;
    const token = outcome.token === undefined ? {} : { token: outcome.token };
    recording.lines.push({ ...common, ...token, kind: outcome.kind, t: clock(), out: outcome.out });
    return outcome;
  }
}

export function newProc(): number {
  procs += 1;
  return procs;
}
