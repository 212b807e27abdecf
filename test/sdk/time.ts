// Time in tests of the SDK. On a busy machine any process or thread may pause for seconds at any time.

import { patienceMs } from "../support/patience.ts";

/** Options of a client whose lease and calls do not time out, for tests that are not about time. */
export const patient = { ttlMs: 60_000, connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs };

/**
 * Runs a group of slow tests at the same time: `const concurrent = newGroup()`, then `test(name, concurrent(run))`. All
 * of them start when the first one is run.
 */
export function newGroup(): (run: () => Promise<void>) => () => Promise<void> {
  const runs: (() => Promise<void>)[] = [];
  let running: readonly Promise<void>[] | null = null;
  return (run) => {
    const index = runs.push(run) - 1;
    return async () => {
      running ??= runs.map((each) => each());
      // Each test reports its own failure when it is run.
      for (const each of running) each.catch(() => undefined);
      await running[index];
    };
  };
}
