// The id by which clients tell this cluster from another one at the same address. It is a hash of the id that the
// members show each other, which clients must not learn.

import { createHash } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { refusalMessage } from "../../error-messages.ts";
import { type RequestContext, shared } from "../../request-context.ts";
import type { Failure } from "../../status-codes.ts";

/** Calls `done` once, now or later. A node that belongs to no cluster yet waits as long as it does for a leader. */
export type ReadClusterUid = (done: (uid: string | Failure) => void) => void;

const pollMs = 50;

export function newClusterUid({ cluster, now, settings, clusterStatus }: RequestContext): ReadClusterUid {
  let hash: string | null = null;
  const ask = shared(async (): Promise<string | Failure> => {
    const giveUpAt = now() + settings.config.node.leaderWaitMs;
    while (!cluster()?.isMember) {
      if (now() >= giveUpAt) return { reason: "no-leader", message: refusalMessage("no-leader", clusterStatus()) };
      await pause(pollMs, undefined, { ref: false });
    }
    hash = createHash("sha256").update(String(cluster()?.uid)).digest("hex").slice(0, 32);
    return hash;
  });
  return (done) => (hash === null ? void ask().then(done) : done(hash));
}
