// Releases the lock of `run` with the result of its command, which the history keeps for the first lock.

import { setTimeout as sleep } from "node:timers/promises";
import type { Lock } from "../../client/index.ts";
import type { WorkResult } from "../../client/locks/results.ts";
import { grantOf } from "../../client/locks/tasks.ts";
import { maximumHoldStop } from "../../system/maximum-hold.ts";

export type CommandEnd = { readonly exitCode: number; readonly wasHeldTooLong?: true } | { readonly signal: string };

/** How long `run` waits for the service to confirm the release. A longer ttl delays only the caller of a step. */
export const releaseMsMax = 10_000;

/** Resolves with whether the service has confirmed the result. Null records none. */
export const releaseWithResult = (lock: Lock, end: CommandEnd | null, timeoutMs = releaseMsMax): Promise<boolean> =>
  Promise.race([release(lock, end), sleep(timeoutMs, false, { ref: false })]);

function resultOf(end: CommandEnd): WorkResult {
  if ("signal" in end) return { $case: "signal", value: end.signal };
  if (end.wasHeldTooLong) return { $case: "errorType", value: maximumHoldStop.errorType };
  return { $case: "exitCode", value: end.exitCode };
}

async function release(lock: Lock, end: CommandEnd | null): Promise<boolean> {
  const grant = grantOf(lock);
  grant.result = end && resultOf(end);
  await lock.release();
  return grant.isResultRecorded;
}
