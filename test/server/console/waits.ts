// Builds edges and queues for the tests of the console.

import type { Party, Queue, Wait } from "../../../src/console/model/responses.ts";

const leases = new Map<string, number>();

/** "a" and "a#2" are two tasks of the client a. */
function party(name: string): Party {
  const [owner = "", context = ""] = name.split("#");
  if (!leases.has(owner)) leases.set(owner, leases.size + 1);
  return { lease_id: leases.get(owner) as number, context, owner };
}

/**
 * "a L b": a waits for the lock L, which b holds. With a fourth word, b is an earlier waiter. In "a#2,a#1 L b", the
 * request of a#2 is nested in a#1.
 */
export const waitsOf = (...edges: string[]): Wait[] =>
  edges.flatMap((edge) => {
    const [request = "", lock = "", blocker = "", earlier] = edge.split(" ");
    const rest = { request, lock, blocker: party(blocker), blocker_holds: earlier === undefined };
    return request.split(",").map((waiter) => ({ waiter: party(waiter), ...rest }));
  });

const nowMs = 1_000_000_000;

/** `holder` has had the oldest grant for `ms`, and the queue has not moved since. Without one, the lock is not held. */
export const queue = (lock: string, ms: number, holder?: string, fields: Partial<Queue> = {}): Queue => ({
  lock,
  length: 1,
  asked_at_ms: nowMs - (fields.waited_ms ?? ms),
  waited_ms: ms,
  stalled_ms: ms,
  no_progress_ms: ms,
  ...(holder === undefined
    ? { holders: 0, owner: "", lease_id: 0, token: 0, granted_at_ms: 0 }
    : { holders: 1, owner: holder, lease_id: party(holder).lease_id, token: 1, granted_at_ms: nowMs - ms }),
  ...fields,
});
