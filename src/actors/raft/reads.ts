// Confirmation rounds (ReadIndex, thesis §6.4). A query waits until a quorum has responded to a heartbeat that was sent
// after the query arrived. This proves that this node still leads, without a log entry, a flush or synchronised clocks.

import { send, setTimer } from "../core/actor.ts";
import type { Query } from "../core/messages.ts";
import { logIndex } from "../core/scalars.ts";
import { reachedByQuorum } from "../rules/electorate.ts";
import { sendHeartbeats } from "./replication.ts";
import { isAlone, type Leader, type RaftEffect, type RaftState } from "./state.ts";

/** Queues queries and starts a confirmation round. If a round is in progress, they wait for the next one. */
export function awaitRound(state: RaftState, leader: Leader, queries: readonly Query[]): RaftEffect[] {
  if (leader.transfer !== null) return [];
  const isFirst = leader.waiting.length === 0;
  for (const query of queries) leader.waiting.push(query);
  if (leader.rounds.length === 0) return beginRound(state, leader);
  return isFirst ? [setTimer("confirm", state.config.node.confirmMs)] : [];
}

export const beginRoundIfDue = (state: RaftState, leader: Leader): RaftEffect[] =>
  leader.rounds.length === 0 ? beginRound(state, leader) : [];

/**
 * Starts a round for all waiting queries. A leader does not know the commit index before an entry of its own term is
 * committed (thesis §6.4).
 */
function beginRound(state: RaftState, leader: Leader): RaftEffect[] {
  const knowsCommitted = state.commitIndex >= leader.firstIndex;
  if (leader.waiting.length === 0 || !knowsCommitted || leader.transfer !== null) return [];
  leader.round += 1;
  // A follower in another region may have responded to its client before this leader knows that the entry is committed.
  const readIndex = logIndex(Math.max(state.commitIndex, leader.regionIndex));
  leader.rounds.push({ round: leader.round, readIndex, waiting: leader.waiting });
  leader.waiting = [];
  return isAlone(state) ? settleRounds(state, leader) : sendHeartbeats(state, leader);
}

/** If a round is slow, the queries that arrived during it do not wait for its end: the next round starts now. */
export const onConfirmTimeout = (state: RaftState, leader: Leader): RaftEffect[] => beginRound(state, leader);

/**
 * Sends the lock actor the queries of rounds that a quorum has confirmed, after every entry up to the read index of the
 * round (thesis §6.4). Those entries may wait for this node's own disk when a snapshot is due.
 */
export function settleRounds(state: RaftState, leader: Leader): RaftEffect[] {
  if (leader.rounds.length === 0) return [];
  const reached = reachedByQuorum(state.electorate, (member) =>
    member === state.self ? leader.round : (leader.followers.get(member)?.round ?? 0),
  );
  const effects: RaftEffect[] = [];
  for (let first = leader.rounds[0]; first !== undefined; first = leader.rounds[0]) {
    if (first.round > reached || first.readIndex > (state.sentToLock ?? -1)) break;
    leader.rounds.shift();
    effects.push(send("lock", { type: "read", queries: first.waiting }));
  }
  if (effects.length > 0) effects.push(...beginRoundIfDue(state, leader));
  return effects;
}
