// Keeps a node from taking its own pause for the silence of the others. When all nodes resume together, their timers
// are overdue before any message has arrived, so the leader would step down and the followers would campaign. A late
// timer therefore gives the others a little more time. Only one is excused in a row: a node whose timers are always
// late must still notice that it is alone. No rule of safety depends on this.

import { after, type Instant, type Millis, millis } from "../core/scalars.ts";
import type { Leader, RaftState } from "./state.ts";

/**
 * How much longer the others may be silent because a timer was late; 0 for an ordinary delay. It is never more than the
 * node has missed, so that a short stall delays a failover only by its own length.
 */
function graceFor({ config: { node } }: RaftState, lateBy: Millis): Millis {
  return millis(lateBy > node.electionMsMin / 5 ? Math.min(lateBy, node.electionMsMin) : 0);
}

/** How much longer a follower waits for its leader after an election timeout. */
export function excuseElectionTimer(state: RaftState, lateBy: Millis, now: Instant): Millis {
  if (state.leader === null || state.excusedAt >= state.leaderContactAt) return millis(0);
  const grace = graceFor(state, lateBy);
  if (grace > 0) state.excusedAt = now;
  return grace;
}

/** Called with every heartbeat. The next excuse needs a timer that is on time while a quorum responds. */
export function excuseHeartbeatTimer(
  state: RaftState,
  leader: Leader,
  { lateBy, hasQuorum }: { readonly lateBy: Millis; readonly hasQuorum: boolean },
  now: Instant,
): void {
  const grace = graceFor(state, lateBy);
  if (grace > 0) leader.excusedUntil ??= after(now, grace);
  else if (hasQuorum && !isResuming(leader, now)) leader.excusedUntil = null;
}

/** Whether the followers have not had time to respond since a pause of the leader. */
export const isResuming = ({ excusedUntil }: Leader, now: Instant): boolean =>
  excusedUntil !== null && now < excusedUntil;
