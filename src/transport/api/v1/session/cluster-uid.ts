// The id by which clients tell this cluster from another one at the same address. It is a hash of the id that the
// members show each other, which clients must not learn.

import { createHash } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { refusalMessage } from "../../error-messages.ts";
import { type RequestContext, shared } from "../../request-context.ts";
import type { Failure } from "../../status-codes.ts";

export interface ClusterUid {
  /** Calls `done` once, now or later. A node that belongs to no cluster yet waits as long as it does for a leader. */
  readonly read: (done: (uid: string | Failure) => void) => void;
  /** The cluster has a lease, so this node cannot join another one any more. */
  readonly keep: (uid: string) => void;
}

const pollMs = 50;

export function newClusterUid({ inspectNode, now, settings, clusterStatus }: RequestContext): ClusterUid {
  let kept: string | null = null;
  const ask = shared(async (): Promise<string | Failure> => {
    const giveUpAt = now() + settings.config.node.leaderWaitMs;
    for (;;) {
      const uid = (await inspectNode()).raft?.clusterUid;
      if (uid) return createHash("sha256").update(String(uid)).digest("hex").slice(0, 32);
      if (now() >= giveUpAt) return { reason: "no-leader", message: refusalMessage("no-leader", clusterStatus()) };
      await pause(pollMs, undefined, { ref: false });
    }
  });
  return {
    read: (done) => {
      if (kept !== null) return done(kept);
      ask().then(done, ({ message }: Error) =>
        done({ reason: "unexpected", message: `cannot read the state of this node: ${message}` }),
      );
    },
    keep: (uid) => {
      kept = uid;
    },
  };
}
