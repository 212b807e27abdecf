// Ends the watches of a node that is cut off. A node without a leader learns of no changes, so a watch that stayed open
// would present an old state as current. The node waits as long as a request waits for a leader, so that an election
// ends no watch. Then it ends them all, and refuses new ones until it has a leader. The watches of a session are not
// affected, because its client notices that renewals fail.

import type { Millis } from "../../actors/core/scalars.ts";
import { newSilenceTimer, type SilenceTimer } from "../../host/silence-timer.ts";
import type { Failure } from "./status-codes.ts";
import { OpenStreams } from "./stream.ts";

export interface CutOff {
  /** The watches that have a stream of their own. */
  readonly watches: OpenStreams;
  /** The error for a new watch; null unless the node is cut off. */
  readonly failure: () => Failure | null;
  /** Called with every cluster status. A node that starts reports the first one when it has loaded its log. */
  readonly update: (hasLeader: boolean) => void;
  readonly stop: () => void;
}

export function newCutOff(leaderWaitMs: Millis): CutOff {
  const watches = new OpenStreams();
  const cutOff: Failure = {
    reason: "no-leader",
    message: `this node has had no leader for ${leaderWaitMs} ms (QUORUM_TIMEOUT_MS), so its events may be out of date; try another node`,
  };
  let isCutOff = false;
  /** Null while the node has a leader. */
  let leaderless: SilenceTimer | null = null;
  const endWatches = (): void => {
    isCutOff = true;
    watches.end(cutOff);
  };
  return {
    watches,
    failure: () => (isCutOff ? cutOff : null),
    update: (hasLeader) => {
      if (hasLeader) {
        leaderless?.stop();
        leaderless = null;
        isCutOff = false;
      } else leaderless ??= newSilenceTimer(leaderWaitMs, endWatches);
    },
    stop: () => leaderless?.stop(),
  };
}
