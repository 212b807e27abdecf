// Clients that hold a lock under its own lease, renew it through one node, and record every operation.

import { setTimeout as pause } from "node:timers/promises";
import { status } from "@grpc/grpc-js";
import { createRandom } from "../../model/sim/plans/random.ts";
import { at } from "../../support/nodes/cluster.ts";
import type { Site } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import type { Recording } from "../recording/recording.ts";
import { codeOf, type LeaseClient, leaseClient } from "./clients.ts";
import type { Resource } from "./resource.ts";
import { newProc, type Outcome, perform } from "./workload.ts";

/** A client with the id of the node that it uses. */
export interface Endpoint {
  readonly client: LeaseClient;
  readonly node: string;
}

export interface Holding {
  readonly lock: string;
  readonly lease: number;
  readonly token: number;
}

export const endpointOf = (site: Site): Endpoint => ({ client: leaseClient(site.grpc), node: site.nodeId });

const unknown: Outcome = { kind: "info", out: "unknown" };

/**
 * Opens a lease and takes a lock under it: one recorded operation, because the lease counts from its opening. The
 * recording's ttl must be whole seconds.
 */
export async function hold(recording: Recording, { client, node }: Endpoint, lock: string): Promise<Holding | null> {
  const { ttlMs } = recording.header;
  const proc = newProc();
  const owner = `client-${proc}`;
  let lease = 0;
  const outcome = await perform(recording, { proc, action: "acquire", lock, ttlMs }, async () => {
    try {
      lease = (await client.createLease({ owner, ttlSeconds: ttlMs / 1_000 })).lease;
      const { token } = await client.acquire({ lock, owner, lease });
      return { node, outcome: { kind: "ok", out: "granted", token } };
    } catch (error) {
      // The same status code may mean that the lease has ended in the meantime.
      const isHeld = codeOf(error) === status.FAILED_PRECONDITION && /is held by/.test((error as Error).message);
      return { node, outcome: isHeld ? { kind: "fail", out: "held" } : unknown };
    }
  });
  return outcome.token === undefined ? null : { lock, lease, token: outcome.token };
}

/** Repeats `hold` until the lock is granted, and counts the refusals. */
export async function waitFor(recording: Recording, endpoint: Endpoint, lock: string) {
  const giveUpAt = performance.now() + patienceMs;
  for (let refusals = 0; performance.now() < giveUpAt; refusals += 1) {
    const holding = await hold(recording, endpoint, lock);
    if (holding !== null) return { holding, refusals };
    await pause(20);
  }
  throw new Error(`${lock} was never granted at ${endpoint.node}`);
}

/** Renews once and returns the result. */
export async function renew(
  recording: Recording,
  { client, node }: Endpoint,
  holding: Holding,
  { withinMs = patienceMs } = {},
): Promise<Outcome["out"]> {
  const { lock, lease, token } = holding;
  const { ttlMs } = recording.header;
  const outcome = await perform(recording, { proc: newProc(), action: "renew", lock, token, ttlMs }, async () => {
    try {
      await client.renew(lease, { withinMs });
      return { node, outcome: { kind: "ok", out: "renewed" } };
    } catch (error) {
      const isLost = [status.NOT_FOUND, status.FAILED_PRECONDITION].includes(codeOf(error));
      return { node, outcome: isLost ? { kind: "fail", out: "lost" } : unknown };
    }
  });
  return outcome.out;
}

/** Releases the lock. */
export async function release(
  recording: Recording,
  { client, node }: Endpoint,
  holding: Holding,
): Promise<Outcome["out"]> {
  const { lock, lease, token } = holding;
  const outcome = await perform(recording, { proc: newProc(), action: "release", lock, token }, async () => {
    try {
      const { released } = await client.release({ lock, lease });
      return { node, outcome: released ? { kind: "ok", out: "released" } : { kind: "fail", out: "lost" } };
    } catch (error) {
      // PERMISSION_DENIED means that another lease holds the lock now.
      const lost = [status.NOT_FOUND, status.FAILED_PRECONDITION, status.PERMISSION_DENIED];
      return { node, outcome: lost.includes(codeOf(error)) ? { kind: "fail", out: "lost" } : unknown };
    }
  });
  return outcome.out;
}

interface HoldersOptions {
  readonly recording: Recording;
  readonly sites: readonly Site[];
  readonly clients: number;
  readonly locks: readonly string[];
  readonly resource: Resource;
}

/**
 * Clients that hold a lock for a while. Some renew its lease in time, others do not but continue to write; then they
 * release it. Returns the function that stops them.
 */
export function startHolders({ recording, sites, clients, locks, resource }: HoldersOptions): () => Promise<void> {
  const { ttlMs, seed } = recording.header;
  const endpoints = sites.map(endpointOf);
  let running = true;
  const live = async (number: number) => {
    const random = createRandom(seed * 1_000 + 500 + number, "holders").next;
    const one = <Element>(elements: readonly Element[]) => at(elements, Math.floor(random() * elements.length));
    while (running) {
      const endpoint = one(endpoints);
      const holding = await hold(recording, endpoint, one(locks));
      if (holding === null) continue;
      const write = () => resource.write({ proc: newProc(), lock: holding.lock, token: holding.token });
      await write();
      if (random() < 0.5) await pause(ttlMs * 1.5);
      else
        for (let renewals = 0; renewals < 4 && running; renewals += 1) {
          await pause(ttlMs / 4);
          if ((await renew(recording, one(endpoints), holding)) === "lost") break;
        }
      await write();
      await release(recording, endpoint, holding);
    }
  };
  const lives = Array.from({ length: clients }, (_, number) => live(number));
  return async () => {
    running = false;
    await Promise.all(lives);
    for (const { client } of endpoints) client.close();
  };
}
