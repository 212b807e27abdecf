// What several scenarios do to the service.

import assert from "node:assert/strict";
import type { Client } from "../../../../src/client/index.ts";
import { at, leaderOf } from "../../../support/nodes/cluster.ts";
import { type Context, expect } from "../scenario.ts";

type StopLeader = (signal: "SIGKILL" | "SIGSTOP") => Promise<void>;

/** Lets the client reach only the leader. The returned function stops that node, and lets the client reach the others. */
export async function connectToLeader({ cluster, proxies, connect }: Context): Promise<StopLeader> {
  const leader = await leaderOf(cluster);
  for (const [node, proxy] of proxies.entries()) proxy.cut(node !== leader);
  await expect(connect());
  return async (signal) => {
    if (signal === "SIGKILL") await cluster.kill(leader);
    else at(cluster.nodes, leader).signal(signal);
    for (const proxy of proxies) proxy.cut(false);
  };
}

/** Sends a request over HTTP, as another program would. */
export async function post({ cluster }: Context, path: string, body: object): Promise<void> {
  const response = await fetch(`${at(cluster.sites, 0).http}${path}`, { method: "POST", body: JSON.stringify(body) });
  assert.equal(response.status, 200, await response.text());
}

/** As many names as one request can have. */
export const manyNames = (prefix: string): string[] => Array.from({ length: 64 }, (_, index) => `${prefix}/${index}`);

/** Makes the node forget all earlier events. It keeps events with 8 million characters. */
export async function displaceEvents(client: Client, prefix: string): Promise<void> {
  const metadata = "x".repeat(4_096);
  for (let round = 0; round < 32; round++) await (await client.acquire(manyNames(prefix), { metadata })).release();
}
