// Kills the leader of three nodes, and measures how long clients then wait for a lock. At constant intervals, a new
// client uses one of the other two nodes, so that an outage does not reduce the number of measured requests.

import { setTimeout as pause } from "node:timers/promises";
import { connectClients, runPair } from "./load.ts";
import type { System } from "./system.ts";

export interface LeaderLoss {
  /** The longest time in which no client acquired and released its lock. */
  readonly outageMs: number;
  /** The slowest pair of acquire and release. */
  readonly slowestMs: number;
}

const nodes = 3;
export const intervalMs = 50;
const beforeMs = 2_000;
const afterMs = 5_000;

export async function loseLeader(system: System): Promise<LeaderLoss> {
  const running = await system.start(nodes);
  const leader = await running.leader();
  const addresses = running.nodes.filter((node) => node !== leader).map(({ address }) => address);
  const clients = await connectClients(system.connect, addresses, (beforeMs + afterMs) / intervalMs);
  const errors = new Map<string, number>();
  const pairs = clients.map(async (client, number) => {
    await pause(number * intervalMs);
    const startedAt = performance.now();
    await runPair(client, errors);
    return { startedAt, endedAt: performance.now() };
  });
  await pause(beforeMs);
  const isLeader = (await running.leader()) === leader;
  leader.kill();
  const ended = await Promise.all(pairs);
  await running.stop();
  // On a busy machine, another node can become the leader earlier.
  if (!isLeader) return loseLeader(system);
  const ends = ended.map(({ endedAt }) => endedAt).sort((one, other) => one - other);
  // After the last start, a gap shows only that some request waits for its timeout, and not that the service is away.
  const lastStart = Math.max(...ended.map(({ startedAt }) => startedAt));
  return {
    outageMs: Math.max(...ends.filter((end) => end < lastStart).map((end, place) => (ends[place + 1] ?? end) - end)),
    slowestMs: Math.max(...ended.map(({ startedAt, endedAt }) => endedAt - startedAt)),
  };
}
