// Ten clients in a tangle, over HTTP. Nine of them wait, directly or through others, for a report that hangs. The
// longest queue is not the one of its lock.

import { equal } from "node:assert/strict";
import { until } from "../../support/nodes/cluster.ts";

export const culprit = "nightly-report";

/** The client, what it holds, and what it then waits for. */
const clients: readonly (readonly [owner: string, holds: string | null, wants: string | null])[] = [
  [culprit, "db/ledger", null],
  ["billing-1", "invoices/march", "db/ledger"],
  ["migration", "db/schema", "db/ledger"],
  ["billing-2", null, "invoices/march"],
  ["billing-3", null, "invoices/march"],
  ["mailer", "mail/outbox", "invoices/march"],
  ["newsletter", null, "mail/outbox"],
  ["deploy-api", "deploy/production", "db/schema"],
  ["deploy-web", null, "deploy/production"],
  ["backup", null, "db/schema"],
];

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

/** Returns the leases by their owners. */
export async function entangle(call: Call): Promise<ReadonlyMap<string, number>> {
  const leases = new Map<string, number>();
  for (const [index, [owner, holds, wants]] of clients.entries()) {
    const lease = await openLease(call, owner, `host=worker-${index + 1} pid=${4711 + 13 * index}`);
    leases.set(owner, lease);
    const metadata = owner === culprit ? "exporting the ledger, step 3 of 7" : "";
    if (holds !== null) await acquire(call, holds, lease, { metadata });
    if (wants !== null) await enqueue(call, wants, lease);
  }
  const refused = await acquire(call, "mail/outbox", leases.get(culprit) as number, { wait_ms: 60_000 });
  equal(refused.reason, "deadlock");
  return leases;
}
