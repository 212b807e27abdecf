// Lets a cluster drop the brief outcomes of all earlier requests. They age only while entries are written.

import { randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { retention } from "../../../src/actors/core/config.ts";
import type { Client } from "../../../src/client/index.ts";

/** The log time runs a little slower than a clock, and advances in steps. */
const marginMs = 5_000;

export async function outlastOutcomes(client: Client, spanMs = retention.briefMs + marginMs): Promise<void> {
  const name = randomUUID();
  for (const end = performance.now() + spanMs; performance.now() < end; await pause(1_000))
    await client.withLock(name, () => undefined);
  await client.withLock(name, () => undefined);
}
