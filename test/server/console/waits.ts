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

export const queue = (lock: string, stalledMs: number): Queue => ({ lock, no_progress_ms: stalledMs }) as Queue;
