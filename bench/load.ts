// The load generator: every client acquires and releases its own lock over and over. It runs in a single thread,
// because its clients need much less CPU time than the servers. If it is the limit nevertheless, the results say so.

import { setTimeout as pause } from "node:timers/promises";
import { patienceMs } from "../test/support/patience.ts";
import { type Usage, watchUsage } from "./machine.ts";
import type { Client, System } from "./system.ts";

export interface Measured {
  /** The latencies in milliseconds of the pairs of acquire and release that ended in the measured time. */
  readonly latencies: readonly number[];
  readonly spanMs: number;
  readonly usage: Usage;
  /** How often each error occurred. */
  readonly errors: Errors;
}

type Errors = Map<string, number>;

export interface LoadOptions {
  readonly warmUpMs: number;
  readonly measureMs: number;
  /** The pairs per second of all clients together; null for as many as possible. */
  readonly rate?: number | null;
  /** The processes whose CPU time is measured. */
  readonly pids: readonly number[];
}

const extensionMsMax = 20_000;
const retryMs = 10;

/** Opens clients, spread over the nodes with these addresses. */
export const connectClients = (
  connect: System["connect"],
  addresses: readonly string[],
  count: number,
): Promise<Client[]> => {
  const addressOf = (number: number) => addresses[number % addresses.length] ?? "";
  const clients = Array.from({ length: count }, (_, number) => connect(addressOf(number), number));
  return withinLimit(Promise.all(clients));
};

export async function runLoad(
  clients: readonly Client[],
  { warmUpMs, measureMs, rate = null, pids }: LoadOptions,
): Promise<Measured> {
  let latencies: number[] = [];
  const errors: Errors = new Map();
  let isOver = false;
  /** How often each client begins a pair. Their first pairs are spread over this time. */
  const intervalMs = rate === null ? 0 : (clients.length / rate) * 1_000;
  const work = async (client: Client, number: number): Promise<void> => {
    let nextAt = performance.now() + (intervalMs * number) / clients.length;
    while (!isOver) {
      const waitMs = nextAt - performance.now();
      if (waitMs > 0) await pause(waitMs);
      nextAt = Math.max(nextAt + intervalMs, performance.now());
      const start = performance.now();
      await runPair(client, errors);
      latencies.push(performance.now() - start);
    }
  };
  /** On a slow machine it takes longer, so that every client can finish a pair. */
  const pauseForPairs = async (ms: number): Promise<void> => {
    await pause(ms);
    const giveUpAt = performance.now() + extensionMsMax;
    while (latencies.length < clients.length && performance.now() < giveUpAt) await pause(20);
  };
  const working = Promise.all(clients.map(work));
  await pauseForPairs(warmUpMs);
  latencies = [];
  const usageSince = watchUsage(pids);
  const startedAt = performance.now();
  await pauseForPairs(measureMs);
  const spanMs = performance.now() - startedAt;
  const usage = usageSince();
  const measured = { latencies: [...latencies], spanMs, usage, errors };
  isOver = true;
  await withinLimit(working);
  return measured;
}

/** Repeats a pair of acquire and release until it succeeds. An error can leave the lock held. */
export async function runPair(client: Client, errors: Errors): Promise<void> {
  for (;;) {
    try {
      await client.acquire();
      return await client.release();
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      errors.set(message, (errors.get(message) ?? 0) + 1);
      await client.release().catch(() => undefined);
      await pause(retryMs);
    }
  }
}

/** Rejects if responses are missing for a long time. */
function withinLimit<Result>(work: Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    const error = new Error(`a server has not responded for ${patienceMs / 1_000} s`);
    const limit = setTimeout(reject, patienceMs, error);
    work.then(resolve, reject).finally(() => clearTimeout(limit));
  });
}
