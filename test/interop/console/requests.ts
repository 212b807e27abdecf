// Plain HTTP requests, for tests of the console that need a certain state rather than a certain program.

import { until } from "../../support/patience.ts";

// biome-ignore lint/suspicious/noExplicitAny: tests compare it.
export type Call = (path: string, body?: object) => Promise<any>;

/** Sends GET, or POST with a body. A request that has to wait returns at once, and stays in its queue. */
export const callsTo =
  (http: string, headers: Readonly<Record<string, string>> = {}): Call =>
  async (path, body) => {
    const post = body === undefined ? {} : { method: "POST", body: JSON.stringify(body) };
    return (await fetch(`${http}/v1/${path}`, { ...post, headers: { ...headers, prefer: "wait=1" } })).json();
  };

export const pathOf = (lock: string): string => `locks/${encodeURIComponent(lock)}`;

export const openLease = async (call: Call, owner: string, metadata = ""): Promise<number> =>
  (await call("leases", { owner, ttl_ms: 3_600_000, metadata })).lease_id;

export const acquire = (call: Call, lock: string, lease: number, more: object = {}) =>
  call(`${pathOf(lock)}:acquire`, { lease_id: lease, ...more });

/** Resolves when the request is the last one in the queue of the lock. */
export async function enqueue(call: Call, lock: string, lease: number, more: object = {}): Promise<void> {
  const length = async (): Promise<number> => (await call(pathOf(lock))).lock.queue_length;
  const before = await length();
  // The test may stop the node before the response arrives.
  acquire(call, lock, lease, { wait_ms: 3_600_000, ...more }).catch(() => {});
  await until(`a request waits for ${lock}`, async () => (await length()) > before);
}
