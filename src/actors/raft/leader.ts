// The leader: it appends commands, replicates its log, commits what a quorum has, and steps down when it no longer
// reaches a quorum (CheckQuorum).

import { both, cancelTimer, setTimer } from "../core/actor.ts";
import type { Command, RaftMessage } from "../core/messages.ts";
import {
  between,
  type Instant,
  type LogIndex,
  logIndex,
  type Millis,
  millis,
  type NodeId,
  wallTime,
} from "../core/scalars.ts";
import { counterOf } from "../rules/counters.ts";
import { reachedByMajority, reachedByQuorum } from "../rules/electorate.ts";
import { noteAbsences, raiseIfDue } from "./absences.ts";
import { sendToLock } from "./committed-entries.ts";
import { distrust, hasForgotten } from "./directories.ts";
import { becomeFollower } from "./follower.ts";
import { lastIndex, lastIndexWithin, termAt } from "./log.ts";
import { firstMembership, maintainMembership, updateFollowers } from "./membership.ts";
import { excuseHeartbeatTimer, isResuming } from "./pauses.ts";
import { type Progress, probeAt, recordMatch } from "./progress.ts";
import { beginRoundIfDue, settleRounds } from "./reads.ts";
import { announce, appendCommands, appendMembership, replicate, sendHeartbeats } from "./replication.ts";
import { beginSnapshot, keepSendingSnapshot, onChunkStored } from "./snapshot-transfer.ts";
import { countsFromOne, type Leader, mayLeadWith, ownRegion, type RaftEffect, type RaftState } from "./state.ts";
import { transferAtLimit, transferIfHung, transferIfReady } from "./transfer.ts";

type Message<Type extends RaftMessage["type"]> = Extract<RaftMessage, { type: Type }>;

/** The shortest span of an `elapsed` entry. */
const elapsedMsMin = 1000;

export function becomeLeader(state: RaftState, now: Instant): RaftEffect[] {
  const next = logIndex(lastIndex(state.log) + 1);
  const counter = firstCounter(state, now);
  const leader: Leader = {
    type: "leader",
    followers: new Map(),
    firstIndex: next,
    electedAt: now,
    transferredAt: now,
    sendsHeartbeats: false,
    isIdle: false,
    excusedUntil: null,
    forgetful: new Set(),
    elapsedAt: now,
    absent: new Set(),
    followsTime: counter !== undefined,
    raisedAt: now,
    stranger: null,
    proposals: [],
    regionIndex: logIndex(0),
    announced: logIndex(0),
    round: 0,
    waiting: [],
    rounds: [],
    transfer: null,
    memberRequests: [],
  };
  state.role = leader;
  state.leader = state.self;
  state.committedByLeader = null;
  // Raft §8: the leader learns what is committed by committing an entry of its own term. This entry also contains the
  // members, so that no node has a newer list than the leader (see `isNewer` in handshake.ts).
  const members = firstMembership(state, leader, now);
  const heartbeat = updateFollowers(state, leader, now);
  const noop: Command = { type: "noop", ...(counter !== undefined && { counter }) };
  const first = appendMembership(state, leader, members, now, noop);
  return [cancelTimer("election"), ...heartbeat, ...first];
}

/**
 * Above which number tokens and lease ids continue. This log may lack grants if a disk has lost them, but the time of the
 * election is later than all of them. Only the first leader of a cluster that counts from 1 has no such number.
 */
function firstCounter(state: RaftState, now: Instant): number | undefined {
  const { counter, newClusterUid } = state.config.node;
  if (state.wallOffset === null || countsFromOne(state)) return counter;
  const time = counterOf(state.membership?.uid ?? newClusterUid, wallTime(now + state.wallOffset));
  // `counter` is the time at the start of this process. If that was ahead, it must not stand in for later elections.
  return state.membership === null ? Math.max(time, counter ?? 0) : time;
}

/**
 * Commands that arrive in one turn of the event loop, or while a batch is stored, are appended together. They need one
 * flush and one request for each follower. The first leader of a cluster accepts none before the cluster exists.
 */
export function propose(state: RaftState, leader: Leader, commands: readonly Command[]): RaftEffect[] {
  if (leader.transfer !== null || state.isFounding) return [];
  const wasIdle = leader.proposals.length === 0 && isStored(state, leader);
  for (const command of commands) leader.proposals.push(command);
  return wasIdle && leader.proposals.length > 0 ? [setTimer("append", millis(0))] : [];
}

/** Appends the proposed commands. If the last batch is not stored yet, this happens when it is. */
export function appendProposals(state: RaftState, leader: Leader, now: Instant): RaftEffect[] {
  if (leader.proposals.length === 0 || !isStored(state, leader)) return [];
  const before = [...raiseIfDue(state, leader, now), ...timeElapsed(state, leader, now)];
  const effects = appendCommands(state, leader, [...before, ...leader.proposals.splice(0)], now);
  // If no more entries follow, the followers and their watches learn of the commit from the next heartbeat.
  if (leader.isIdle) effects.push(setTimer("heartbeat", millis(state.config.node.heartbeatMs / 2)));
  leader.isIdle = false;
  return effects;
}

/**
 * Returns an `elapsed` entry if the last one is at least a second old. It is appended only together with other entries,
 * and before them, so that no entry seems older than it is.
 */
function timeElapsed({ config }: RaftState, leader: Leader, now: Instant): Command[] {
  // The clock of this node may be too fast.
  const span = Math.floor(between(leader.elapsedAt, now) * (1 - config.cluster.clockRateErrorMax));
  if (span < elapsedMsMin) return [];
  leader.elapsedAt = now;
  return [{ type: "elapsed", span: millis(span) }];
}

/**
 * Whether the last batch is on the disk of this node, of a majority of its region, or of a quorum. The first of them
 * sets the pace, so a slow disk of the leader delays nothing while the others can commit without it (thesis §10.2.1).
 */
const isStored = ({ durableIndex, commitIndex, log }: RaftState, { regionIndex }: Leader): boolean =>
  Math.max(durableIndex, regionIndex, commitIndex) === lastIndex(log);

/** This node's log has become durable up to `durableIndex`. */
export function onLogDurable(state: RaftState, leader: Leader, now: Instant): RaftEffect[] {
  return [...advanceCommit(state, leader), ...appendProposals(state, leader, now)];
}

/** A follower has more of the log than before. */
function onMatch(state: RaftState, leader: Leader, now: Instant): RaftEffect[] {
  const wasStored = isStored(state, leader);
  const effects = advanceCommit(state, leader);
  return wasStored ? effects : both(effects, appendProposals(state, leader, now));
}

export function onHeartbeatTimeout(state: RaftState, leader: Leader, lateBy: Millis, now: Instant): RaftEffect[] {
  const hasQuorum = hasRecentQuorum(state, leader, now);
  excuseHeartbeatTimer(state, leader, { lateBy, hasQuorum }, now);
  if (!hasQuorum && !isResuming(leader, now)) {
    // CheckQuorum (thesis §6.2): a leader without a quorum can commit nothing.
    return becomeFollower(state, { term: state.term, leader: null }, now);
  }
  const { heartbeatMs, idleHeartbeatMs = heartbeatMs } = state.config.node;
  leader.isIdle = idleHeartbeatMs > heartbeatMs && isReplicated(state, leader);
  const effects: RaftEffect[] = [
    setTimer("heartbeat", leader.isIdle ? idleHeartbeatMs : heartbeatMs),
    ...sendHeartbeats(state, leader),
  ];
  for (const [to, follower] of leader.followers) {
    follower.quota = Number.POSITIVE_INFINITY;
    effects.push(...replicate(state, leader, to, follower), ...keepSendingSnapshot(state, to, follower, now));
  }
  noteAbsences(state, leader, now);
  effects.push(...maintainMembership(state, leader, now), ...transferAtLimit(state, leader, now));
  effects.push(...transferIfHung(state, leader, now));
  return effects;
}

/** Whether the whole log is committed, and every follower has it. */
function isReplicated({ log, commitIndex }: RaftState, { followers }: Leader): boolean {
  return (
    commitIndex === lastIndex(log) && [...followers.values()].every(({ matchIndex }) => matchIndex === commitIndex)
  );
}

function hasRecentQuorum(state: RaftState, { followers }: Leader, now: Instant): boolean {
  const isActive = (member: NodeId): boolean => {
    const follower = followers.get(member);
    return follower !== undefined && now - follower.lastContactAt < state.config.node.electionMsMax;
  };
  return mayLeadWith(state, (member) => member === state.self || isActive(member));
}

export function onAppendResponse(
  state: RaftState,
  leader: Leader,
  from: NodeId,
  message: Message<"appendResponse">,
  now: Instant,
): RaftEffect[] {
  const follower = recordContact(leader, from, now);
  if (follower === null) return [];
  if (hasForgotten(leader, follower, message)) return distrust(leader, from);
  // The follower has compacted entries that the others have forgotten. It notices this in the next probe.
  if ((message.matchIndex ?? 0) > lastIndex(state.log)) {
    follower.probed = false;
    return [];
  }
  if (message.round > follower.round) follower.round = message.round;
  follower.canLead = message.canLead;
  const effects = settleRounds(state, leader);
  if (message.matchIndex !== null) {
    if (follower.mode === "snapshot" && message.matchIndex < state.log.base.index) return effects;
    recordMatch(follower, message.matchIndex);
    effects.push(...onMatch(state, leader, now), ...transferIfReady(state, leader));
  } else if (follower.mode !== "snapshot") {
    const isNew = probeAt(follower, nextAfterConflict(state, message));
    if (isNew && follower.nextIndex <= state.log.base.index) {
      return [...effects, ...beginSnapshot(follower, from, now)];
    }
  }
  effects.push(...replicate(state, leader, from, follower));
  return effects;
}

/** The entry after the last one that may agree. The leader skips a whole conflicting term in one step (thesis §3.5). */
function nextAfterConflict(state: RaftState, message: Message<"appendResponse">): LogIndex {
  if (message.conflictTerm === 0) return logIndex(Math.min(message.conflictIndex, lastIndex(state.log) + 1));
  const agreed = lastIndexWithin(state.log, message.conflictIndex, message.conflictTerm);
  return logIndex(Math.min(agreed + 1, message.conflictIndex));
}

/** Null for a node that has been removed in the meantime. */
function recordContact(leader: Leader, from: NodeId, now: Instant): Progress | null {
  const follower = leader.followers.get(from);
  if (follower === undefined) return null;
  follower.lastContactAt = now;
  return follower;
}

export function onSnapshotResponse(
  state: RaftState,
  leader: Leader,
  from: NodeId,
  message: Message<"snapshotResponse">,
  now: Instant,
): RaftEffect[] {
  const follower = recordContact(leader, from, now);
  if (follower === null) return [];
  if (!message.installed) return onChunkStored(follower, from, message, now);
  recordMatch(follower, message.position.index);
  // It must restore its lock table now.
  follower.canLead = false;
  return [...onMatch(state, leader, now), ...replicate(state, leader, from, follower)];
}

/** The highest index of the leader's log that a member has durably. */
const heldBy = (state: RaftState, leader: Leader, member: NodeId): LogIndex =>
  member === state.self ? state.durableIndex : (leader.followers.get(member)?.matchIndex ?? logIndex(0));

/**
 * Raft §5.4.2: only entries of the current term are committed by counting replicas. Earlier entries are then committed
 * as well.
 */
function advanceCommit(state: RaftState, leader: Leader): RaftEffect[] {
  const held = (member: NodeId): LogIndex => heldBy(state, leader, member);
  const reachedHere = reachedByMajority(ownRegion(state).map(held));
  if (reachedHere > leader.regionIndex) leader.regionIndex = reachedHere;
  const reached = reachedByQuorum(state.electorate, held);
  if (reached <= state.commitIndex || termAt(state.log, reached) !== state.term) return announce(state, leader);
  const isFirst = state.committedByLeader === null;
  state.commitIndex = reached;
  state.committedByLeader = reached;
  // Followers forward requests only after this leader has reported its first commit index, so it is sent at once.
  const reports = isFirst ? sendHeartbeats(state, leader) : announce(state, leader);
  return [...sendToLock(state), ...settleRounds(state, leader), ...reports, ...beginRoundIfDue(state, leader)];
}
