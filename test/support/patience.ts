// How tests wait for a condition. The timeout says nothing about performance: it only ends tests that hang, and is much
// longer than the slowest machine needs.

import { setImmediate as nextTurn, setTimeout as pause } from "node:timers/promises";

export const patienceMs = 150_000;

export interface Polling {
  /** The pause between two checks; 0 is one turn of the event loop. Default: it grows from 20 to 100 ms. */
  readonly pauseMs?: number;
  /** Default: `patienceMs`. */
  readonly withinMs?: number;
  /** Whether an error of the condition counts as false. Default: it ends the wait. */
  readonly retriesErrors?: boolean;
}

/** For conditions within this process, which are cheap and may hold only briefly. */
export const everyTurn: Polling = { pauseMs: 0 };
export const everyMs: Polling = { pauseMs: 1 };
/** For conditions that start a program, or ask the Kubernetes API server. */
export const slowly: Polling = { pauseMs: 150 };

/** Waits until `condition` is true. After the timeout it throws an error that contains `what`, or its result. */
export async function until(
  what: string | (() => string),
  condition: () => boolean | Promise<boolean>,
  { pauseMs, withinMs = patienceMs, retriesErrors = false }: Polling = {},
): Promise<void> {
  const giveUpAt = performance.now() + withinMs;
  let problem = "";
  // Many conditions ask a node, so a long wait polls less often.
  for (let growingMs = 20; ; growingMs = Math.min(100, growingMs + 4)) {
    try {
      if (await condition()) return;
    } catch (error) {
      if (!retriesErrors) throw error;
      problem = `: ${error}`;
    }
    if (performance.now() > giveUpAt) {
      throw new Error(`timed out waiting until ${typeof what === "string" ? what : what()}${problem}`);
    }
    await (pauseMs === 0 ? nextTurn() : pause(pauseMs ?? growingMs));
  }
}
