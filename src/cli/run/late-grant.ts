// A grant that ends a short outage can arrive before the next renewal is confirmed. Its deadline is then too near to
// start a command, but moves within a round trip.

import { setTimeout as sleep } from "node:timers/promises";
import type { Lock } from "../../client/index.ts";
import { heartbeatMs, reserveMs } from "./deadline.ts";

interface Times {
  readonly ttlMs: number;
  readonly graceMs: number;
}

/** Waits until the lock has time for another renewal before the reserve, or is lost. Waits for at most a ttl. */
export async function untilRenewed(lock: Lock, { ttlMs, graceMs }: Times, signal: AbortSignal): Promise<void> {
  const reserve = reserveMs(ttlMs, graceMs);
  const neededMs = reserve + (ttlMs - reserve) / 3;
  const giveUpAt = performance.now() + ttlMs;
  while (lock.remainingMs < neededMs && lock.state !== "lost" && !signal.aborted && performance.now() < giveUpAt)
    await sleep(heartbeatMs(ttlMs));
}
