// Builds edges and queues for the tests of the console.

import type { Party, Queue, Wait } from "../../../src/console/model/responses.ts";

/** All parties have one lease, and differ by their contexts. */
const party = (name: string): Party => ({ lease_id: 1, context: name, owner: name });

/** "a L b": a waits for the lock L, which b holds. With a fourth word, b is an earlier waiter. */
export const waitsOf = (...edges: string[]): Wait[] =>
  edges.map((edge) => {
    const [waiter = "", lock = "", blocker = "", earlier] = edge.split(" ");
    return { waiter: party(waiter), lock, blocker: party(blocker), blocker_holds: earlier === undefined };
  });

export const queue = (lock: string, stalledMs: number): Queue => ({ lock, stalled_ms: stalledMs }) as Queue;
