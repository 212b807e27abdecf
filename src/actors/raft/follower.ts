// The follower: it votes, accepts entries and snapshots from the leader, and acknowledges only what is durable.
// Contains the only transition to this role.

import { cancelTimer, send, setTimerWithin } from "../core/actor.ts";
import { invariant } from "../core/invariant.ts";
import type { Entry, RaftMessage, SnapshotPosition, StorageToRaft } from "../core/messages.ts";
import { type Instant, type LogIndex, logIndex, millis, type NodeId, type Term, term } from "../core/scalars.ts";
import { reachedByQuorum } from "../rules/electorate.ts";
import { compareDigest, sendToLock, startApplying } from "./committed-entries.ts";
import { compareCommitted, contains, invariantOfDisks } from "./contradictions.ts";
import { append, emptyLog, firstIndexOfTerm, isUpToDate, lastIndex, lastTerm, termAt } from "./log.ts";
import { chunksMax } from "./snapshot-transfer.ts";
import {
  envelope,
  hasRecentLeader,
  mayVote,
  newFollower,
  offersToLead,
  ownRegion,
  type RaftEffect,
  type RaftState,
  sendAfterPersist,
  sendMessage,
  write,
} from "./state.ts";

type Message<Type extends RaftMessage["type"]> = Extract<RaftMessage, { type: Type }>;
type Stored<Type extends StorageToRaft["type"]> = Extract<StorageToRaft, { type: Type }>;

/** The longest election timeout, as a multiple of the configured one. */
const patienceMax = 4;

/**
 * Each region has its own part of the range of election timeouts, and `leaderRegions` have the first parts. Otherwise
 * distant nodes would campaign at the same time and split the votes, because a request takes longer to arrive than
 * their timers differ. If the responses take longer than the timeout, a candidate waits longer in each vote. A
 * follower with a slow disk lets the others campaign first.
 */
export function electionTimer({ config: { cluster, node }, electorate, role, isDiskSlow }: RaftState): RaftEffect {
  const patience = role.type === "candidate" ? Math.min(1 + role.undecided, patienceMax) : 1 + Number(isDiskSlow);
  const regions = [...new Set([...node.leaderRegions, ...[...electorate.keys()].sort(), cluster.regionId])];
  const part = (node.electionMsMax - node.electionMsMin) / regions.length;
  const min = node.electionMsMin + part * regions.indexOf(cluster.regionId);
  return setTimerWithin("election", { min: millis(patience * min), max: millis(patience * (min + part)) });
}

/** Enters `at.term`, or stays in it. A node that stays keeps its vote: one vote per term (Raft §5.2). */
export function becomeFollower(
  state: RaftState,
  at: { readonly term: Term; readonly leader: NodeId | null },
  now: Instant,
): RaftEffect[] {
  invariant(at.term >= state.term, "a term never decreases");
  const led = state.role.type === "leader";
  if (at.term > state.term) state.votedFor = null;
  state.term = at.term;
  state.role = newFollower();
  state.leader = at.leader;
  state.committedByLeader = null;
  if (at.leader !== null) state.leaderContactAt = now;
  const effects: RaftEffect[] = [electionTimer(state)];
  if (led) effects.push(cancelTimer("heartbeat"), cancelTimer("confirm"), cancelTimer("transfer"));
  return effects;
}

/** A pre-vote changes no state (thesis §9.6), so a node that was partitioned cannot disturb the others. */
export function onPreVoteRequest(
  state: RaftState,
  from: NodeId,
  message: Message<"preVoteRequest">,
  now: Instant,
): RaftEffect[] {
  const granted =
    message.term > state.term &&
    !hasRecentLeader(state, now) &&
    !campaignsFirst(state, from, message) &&
    isEligible(state, message);
  return [sendMessage(from, { type: "preVoteResponse", term: granted ? message.term : state.term, granted })];
}

/** Whether this node may vote, and the log of the candidate is complete enough (Raft §5.4.1). */
const isEligible = (
  state: RaftState,
  { lastIndex: index, lastTerm: term }: Message<"voteRequest" | "preVoteRequest">,
): boolean => mayVote(state) && isUpToDate(state.log, { index, term });

/**
 * Whether this node should campaign before `from`. If two nodes with equal logs send each other pre-vote requests at
 * the same time and both campaign, they split the votes.
 */
const campaignsFirst = ({ role, log, self }: RaftState, from: NodeId, theirs: Message<"preVoteRequest">): boolean =>
  role.type === "candidate" &&
  role.pre &&
  !role.votes.has(from) &&
  theirs.lastIndex === lastIndex(log) &&
  theirs.lastTerm === lastTerm(log) &&
  self < from;

/** Called in the term of the request. */
export function onVoteRequest(state: RaftState, from: NodeId, message: Message<"voteRequest">): RaftEffect[] {
  const granted =
    (state.votedFor === null || state.votedFor === from) && state.leader === null && isEligible(state, message);
  if (granted) state.votedFor = from;
  const result = sendAfterPersist(state, from, { type: "voteResponse", term: state.term, granted });
  return granted ? [electionTimer(state), result] : [result];
}

/** Called in the term of the request. */
export function onAppendRequest(
  state: RaftState,
  from: NodeId,
  message: Message<"appendRequest">,
  now: Instant,
): RaftEffect[] {
  const effects = follow(state, from, now);
  compareCommitted(state, message);
  if (message.commitIndex > (state.committedByLeader ?? 0)) state.committedByLeader = message.commitIndex;
  if (message.digest !== null) compareDigest(state, message.digest);
  const { entries, previousIndex } = withoutCompacted(state, message);
  const agrees = previousIndex > message.previousIndex || termAt(state.log, previousIndex) === message.previousTerm;
  if (!agrees) {
    effects.push(sendAfterPersist(state, from, conflict(state, message)));
    return effects;
  }
  const known = countKnown(state, entries);
  const fresh = entries.slice(known);
  // Storage may be about to replace the whole log. An entry that is appended now could be acknowledged and then be
  // lost.
  if (fresh.length > 0 && state.chunksInStorage > 0) return effects;
  // The log is full, so these entries are dropped. The leader sends them again after the snapshot in progress. Without
  // a snapshot in progress they are accepted, because the commit may depend on them.
  if (fresh.length > 0 && state.isLogFull && state.isSnapshotInProgress) return effects;
  const lastNew = logIndex(previousIndex + entries.length);
  if (fresh.length > 0) effects.push(storeEntries(state, from, fresh, accept(state, message, lastNew)));
  // Raft §5.3: never beyond the last entry that this request has proved to be equal.
  const committed = logIndex(Math.min(message.commitIndex, lastNew));
  if (committed > state.commitIndex) state.commitIndex = committed;
  if (fresh.length === 0) {
    const durable = logIndex(Math.min(lastNew, state.durableIndex));
    effects.push(sendAfterPersist(state, from, accept(state, message, durable)));
  }
  effects.push(...sendToLock(state));
  return effects;
}

function follow(state: RaftState, from: NodeId, now: Instant): RaftEffect[] {
  invariantOfDisks(state.role.type !== "leader", "a term has one leader (Raft §5.2)");
  if (state.role.type === "candidate") return becomeFollower(state, { term: state.term, leader: from }, now);
  invariantOfDisks(state.leader === null || state.leader === from, "a term has one leader (Raft §5.2)");
  state.leader = from;
  state.leaderContactAt = now;
  return [electionTimer(state)];
}

/** Skips entries that this node has compacted. These are committed, so they agree with those of every leader. */
function withoutCompacted(
  state: RaftState,
  message: Message<"appendRequest">,
): { entries: readonly Entry[]; previousIndex: LogIndex } {
  const base = state.log.base.index;
  if (message.previousIndex >= base) return message;
  return { entries: message.entries.slice(base - message.previousIndex), previousIndex: base };
}

/** The number of leading entries that the log already contains. */
function countKnown(state: RaftState, entries: readonly Entry[]): number {
  let known = 0;
  for (const entry of entries) {
    if (!contains(state.log, entry)) break;
    known += 1;
  }
  return known;
}

/** Raft §5.3: new entries replace those that conflict with them; the response waits for the flush. */
function storeEntries(state: RaftState, from: NodeId, fresh: readonly Entry[], result: RaftMessage): RaftEffect {
  const first = (fresh[0] as Entry).index;
  invariantOfDisks(first > state.commitIndex, "a committed entry is never replaced (Raft §5.4.3)");
  if (first <= lastIndex(state.log)) state.replacements += 1;
  if (first <= state.durableIndex) state.durableIndex = logIndex(first - 1);
  append(state.log, fresh);
  const flushed = { type: "flushed", term: state.term, index: (fresh.at(-1) as Entry).index } as const;
  const reports = regionPeersOf(state).map((peer) => envelope(peer, flushed));
  return write(state, { entries: fresh, release: [envelope(from, result), ...reports] });
}

/** The other members of this region, if the leader is in another region. They report their progress to each other. */
function regionPeersOf(state: RaftState): readonly NodeId[] {
  const region = ownRegion(state);
  return state.leader !== null && region.includes(state.leader) ? [] : region.filter((member) => member !== state.self);
}

/** Called in the term of the message. */
export function onFlushed(state: RaftState, from: NodeId, { index }: Message<"flushed">): RaftEffect[] {
  const { role } = state;
  if (role.type !== "follower") return [];
  role.flushed.set(from, logIndex(Math.max(index, role.flushed.get(from) ?? 0)));
  commitByRegions(state);
  return sendToLock(state);
}

/**
 * An entry of this term is committed once a quorum has it durably, no matter which node learns this first. The leader
 * reports the progress of its region to this node, and the other members of this region report theirs. With up to three
 * regions these two are a majority, so clients here get their responses after one round trip to the leader instead of
 * two.
 */
export function commitByRegions(state: RaftState): void {
  const { role, electorate, leader, self } = state;
  if (role.type !== "follower" || leader === null) return;
  const leaderRegion = [...electorate.values()].find((members) => members.includes(leader)) ?? [];
  const held = reachedByQuorum(electorate, (member) => {
    if (member === self) return state.durableIndex;
    return role.flushed.get(leaderRegion.includes(member) ? leader : member) ?? logIndex(0);
  });
  const index = logIndex(Math.min(held, lastIndex(state.log)));
  // An entry of the current term came from its leader, so the log agrees up to that entry.
  if (index > state.commitIndex && termAt(state.log, index) === state.term) state.commitIndex = index;
}

const accept = (state: RaftState, message: Message<"appendRequest">, matchIndex: LogIndex): RaftMessage => ({
  type: "appendResponse",
  term: state.term,
  round: message.round,
  canLead: offersToLead(state),
  matchIndex,
  conflictTerm: term(0),
  conflictIndex: logIndex(0),
});

/** Thesis §3.5: reports the whole run of conflicting entries, so that the leader skips it in one step. */
function conflict(state: RaftState, message: Message<"appendRequest">): RaftMessage {
  const at = termAt(state.log, message.previousIndex);
  return {
    type: "appendResponse",
    term: state.term,
    round: message.round,
    canLead: offersToLead(state),
    matchIndex: null,
    conflictTerm: at ?? term(0),
    conflictIndex:
      at === null ? logIndex(lastIndex(state.log) + 1) : firstIndexOfTerm(state.log, message.previousIndex),
  };
}

/** Tells a leader of an older term about the newer one, so that it steps down. */
export const respondStale = (state: RaftState, from: NodeId): RaftEffect =>
  sendAfterPersist(state, from, {
    type: "appendResponse",
    term: state.term,
    round: 0,
    canLead: offersToLead(state),
    matchIndex: null,
    conflictTerm: term(0),
    conflictIndex: logIndex(lastIndex(state.log) + 1),
  });

/** Called in the term of the request. */
export function onSnapshotRequest(
  state: RaftState,
  from: NodeId,
  message: Message<"snapshotRequest">,
  now: Instant,
): RaftEffect[] {
  const effects = follow(state, from, now);
  const { position, chunks } = message.chunk;
  const held = Math.min(state.commitIndex, state.durableIndex);
  // No snapshot is needed if its entries are committed and durable here, or if the log contains its last entry.
  const has = position.index <= held || termAt(state.log, position.index) === position.term;
  if (!has) {
    // There is room for the chunks of this leader and of the last one. Any more are repetitions, which would pile up if
    // the disk is slow.
    if (state.chunksInStorage >= 2 * chunksMax) return effects;
    state.chunksInStorage += 1;
    effects.push(send("storage", { type: "receiveChunk", from, chunk: message.chunk }));
  } else if (position.index <= state.durableIndex) {
    effects.push(sendAfterPersist(state, from, snapshotResponse(state, position, { next: chunks, installed: true })));
  }
  return effects;
}

const snapshotResponse = (
  state: RaftState,
  position: SnapshotPosition,
  { next, installed }: { next: number; installed: boolean },
): RaftMessage => ({ type: "snapshotResponse", term: state.term, position, next, installed });

export function onChunkReceived(state: RaftState, message: Stored<"chunkReceived">): RaftEffect[] {
  state.chunksInStorage -= 1;
  const { from, position, next } = message;
  if (next === null) return [];
  return [sendAfterPersist(state, from, snapshotResponse(state, position, { next, installed: false }))];
}

/**
 * The snapshot replaces the log. No acknowledged entry is lost: the log ended before the snapshot or conflicted with
 * it.
 */
export function onSnapshotInstalled(state: RaftState, message: Stored<"snapshotInstalled">): RaftEffect[] {
  const { from, position } = message;
  invariant(position.index > state.commitIndex, "a snapshot never removes a committed entry");
  state.chunksInStorage -= 1;
  state.log = emptyLog(position);
  state.snapshot = position;
  state.isSnapshotInProgress = false;
  state.snapshotTimer = "off";
  state.durableIndex = position.index;
  state.commitIndex = position.index;
  state.sentToLock = null;
  const result = sendAfterPersist(state, from, snapshotResponse(state, position, { next: 0, installed: true }));
  return [result, ...startApplying(state)];
}
