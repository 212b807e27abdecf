// The raft actor: elections, replication, commitment and confirmation rounds. It first applies the rules that hold in
// every role (terms, durability), then those of the current role. Storage and peers access the disk and the network on
// its behalf.

import { type Behaviour, type Inbox, type Inspection, send, type Timeout } from "../core/actor.ts";
import type { RaftFacts } from "../core/facts.ts";
import type { PeersToRaft, RaftMessage, RaftToGateway, StorageToRaft } from "../core/messages.ts";
import { between, type Instant, logIndex, millis, type NodeId, type WallTime } from "../core/scalars.ts";
import { isAtLimit } from "../rules/limits.ts";
import { noteStranger } from "./absences.ts";
import {
  becomeCandidate,
  onElectionTimeout,
  onHardStateDurable,
  onPreVoteResponse,
  onTimeoutNow,
  onVoteResponse,
} from "./candidate.ts";
import {
  onDigest,
  onRestored,
  onSnapshotSaved,
  onSnapshotTimeout,
  sendToLock,
  startApplying,
} from "./committed-entries.ts";
import { knownDirectories } from "./directories.ts";
import {
  becomeFollower,
  commitByRegions,
  electionTimer,
  onAppendRequest,
  onChunkReceived,
  onFlushed,
  onPreVoteRequest,
  onSnapshotInstalled,
  onSnapshotRequest,
  onVoteRequest,
  respondStale,
} from "./follower.ts";
import {
  appendProposals,
  onAppendResponse,
  onHeartbeatTimeout,
  onLogDurable,
  onSnapshotResponse,
  propose,
} from "./leader.ts";
import { append, emptyLog, hasOnlyFirstEntries, lastIndex, logBytes, termAt } from "./log.ts";
import {
  onFounders,
  onIntroduced,
  onMemberRequest,
  onReturned,
  onTransferRequest,
  reportMembers,
  serveMemberRequests,
  updateMembership,
} from "./membership.ts";
import { awaitRound, onConfirmTimeout, settleRounds } from "./reads.ts";
import { onChunkRead } from "./snapshot-transfer.ts";
import {
  canLead,
  hardState,
  hasRecentLeader,
  isAlone,
  isVoter,
  type Leader,
  mayVote,
  type RaftEffect,
  type RaftState,
  sameHardState,
  sendAfterPersist,
  start,
  write,
} from "./state.ts";
import { beginTransfer, moveLeadership, onTransferTimeout, reportTransfer } from "./transfer.ts";

type Received = Extract<PeersToRaft, { type: "received" }>;

export const raft: Behaviour<"raft", RaftState> = { start, receive, inspect };

function receive(state: RaftState, message: Inbox<"raft">, now: Instant): RaftEffect[] {
  const effects = dispatch(state, message, now);
  return withConsequences(state, effects, now);
}

/**
 * `receive` for a host with a real clock, which gives entries their exact time. `wallOffset` is behind by the delay of
 * the last message from storage, and misses that the machine has slept or its clock was set since then.
 */
export function receiveAt(state: RaftState, message: Inbox<"raft">, now: Instant, wallNow: WallTime): RaftEffect[] {
  state.wallNow = wallNow;
  return receive(state, message, now);
}

function dispatch(state: RaftState, message: Inbox<"raft">, now: Instant): RaftEffect[] {
  switch (message.type) {
    case "loaded":
      return onLoaded(state, message, now);
    case "received":
      return onReceived(state, message, now);
    case "founders":
      return onFounders(state, message);
    case "introduced":
      return onIntroduced(state, message.introduction, now);
    case "returned":
      return onReturned(state, message, now);
    case "strangerMet":
      if (state.role.type === "leader") noteStranger(state.role, now);
      return [];
    case "founding":
      return onFounding(state, message.isAllowed, now);
    case "readLog":
      return [send("founding", { type: "logRead", ticket: message.ticket, isBlank: hasOnlyFirstEntries(state.log) })];
    case "memberRequest":
      return asLeader(state, (leader) => onMemberRequest(state, leader, message, now));
    case "transferRequest":
      return asLeader(state, (leader) => onTransferRequest(state, leader, message, now));
    case "persisted":
      return onPersisted(state, message, now);
    case "diskSpeed":
      state.isDiskSlow = message.isSlow;
      return [];
    case "threadHealth":
      state.threadHealth = message.health;
      return [];
    case "propose":
      return asLeader(state, (leader) => propose(state, leader, message.commands));
    case "read":
      return asLeader(state, (leader) => awaitRound(state, leader, message.queries));
    case "restored":
      return [...onRestored(state, message.index), ...electAlone(state, now)];
    case "digest":
      return onDigest(state, message.digest);
    case "snapshotSaved":
      return onSnapshotSaved(state, message.position, now);
    case "chunkRead":
      return asLeader(state, (leader) => onChunkRead(state, leader, message, now));
    case "chunkReceived":
      return onChunkReceived(state, message);
    case "snapshotInstalled":
      return onSnapshotInstalled(state, message);
    case "transferLeadership":
      state.isTransferAwaited = true;
      return asLeader(state, (leader) => beginTransfer(state, leader, state.peers, now));
    case "transfer":
      return asLeader(state, (leader) => moveLeadership(state, leader, message.to, now));
    case "limit":
      if (!message.isReached) state.limits.delete(message.limit);
      else if (!state.limits.has(message.limit)) state.limits.set(message.limit, now);
      return [];
    case "timeout":
      return onTimeout(state, message, now);
  }
}

/**
 * Drops what only a leader can do if this node does not lead. The sender learns from `clusterStatus` or `following`
 * that it must use another leader.
 */
const asLeader = (state: RaftState, act: (leader: Leader) => RaftEffect[]): RaftEffect[] =>
  state.role.type === "leader" ? act(state.role) : [];

function onTimeout(state: RaftState, { timer, lateBy = millis(0) }: Timeout<"raft">, now: Instant): RaftEffect[] {
  switch (timer) {
    case "election":
      return onElectionTimeout(state, lateBy, now);
    case "heartbeat":
      return asLeader(state, (leader) => onHeartbeatTimeout(state, leader, lateBy, now));
    case "append":
      return asLeader(state, (leader) => appendProposals(state, leader, now));
    case "confirm":
      return asLeader(state, (leader) => onConfirmTimeout(state, leader));
    case "transfer":
      return asLeader(state, (leader) => onTransferTimeout(state, leader));
    case "snapshot":
      return onSnapshotTimeout(state);
  }
}

function onLoaded(state: RaftState, message: Extract<StorageToRaft, { type: "loaded" }>, now: Instant): RaftEffect[] {
  state.loaded = true;
  if (message.loadedAt !== undefined) state.wallOffset = message.loadedAt - now;
  state.term = message.hardState.term;
  state.votedFor = message.hardState.votedFor;
  state.writtenHardState = message.hardState;
  state.durableHardState = message.hardState;
  if (message.snapshot !== null) state.snapshot = message.snapshot;
  state.log = emptyLog(state.snapshot);
  append(state.log, message.entries);
  state.durableIndex = lastIndex(state.log);
  state.commitIndex = state.snapshot.index;
  const { cluster, node } = state.config;
  const { nodeId: self, version, level } = node;
  // If the system chooses the port, `peers` introduces this node.
  const address = node.address?.endsWith(":0") ? null : node.address;
  const { directory } = message;
  const own = { node: self, region: cluster.regionId, address, directory, version, level };
  state.introductions.set(self, own);
  // `peers` connects to the members only when it has received them, even if the log defines none.
  const members = [...updateMembership(state, now), reportMembers(state)];
  const applying = startApplying(state);
  const election = electAlone(state, now);
  return [...members, ...(election.length > 0 ? election : [electionTimer(state)]), ...applying];
}

function onFounding(state: RaftState, isAllowed: boolean, now: Instant): RaftEffect[] {
  state.mayFound = isAllowed;
  // The clock may have been set since the last flush, and the first term follows it.
  if (state.wallNow !== null) state.wallOffset = state.wallNow - now;
  if (mayVote(state)) return electAlone(state, now);
  return state.role.type === "candidate" ? becomeFollower(state, { term: state.term, leader: null }, now) : [];
}

/** A node that is a quorum by itself elects itself as soon as it can serve clients. */
const electAlone = (state: RaftState, now: Instant): RaftEffect[] =>
  state.loaded && isVoter(state) && isAlone(state) && canLead(state) && state.role.type === "follower"
    ? becomeCandidate(state, { pre: false, transfer: false }, now)
    : [];

function onPersisted(
  state: RaftState,
  message: Extract<StorageToRaft, { type: "persisted" }>,
  now: Instant,
): RaftEffect[] {
  state.durableHardState = message.hardState;
  if (message.flushedAt !== undefined) state.wallOffset = message.flushedAt - now;
  const effects = onHardStateDurable(state, now);
  // Entries or the whole log may have been replaced since this append. The message then says nothing about the current
  // log.
  const isCurrent =
    message.replacements === state.replacements && termAt(state.log, message.lastIndex) === message.lastTerm;
  if (isCurrent && message.lastIndex > state.durableIndex) {
    state.durableIndex = message.lastIndex;
    effects.push(...asLeader(state, (leader) => onLogDurable(state, leader, now)));
    commitByRegions(state);
    // A snapshot may have waited for this flush, entries for the snapshot, and reads for the entries.
    effects.push(...sendToLock(state), ...asLeader(state, (leader) => settleRounds(state, leader)));
  }
  return effects;
}

/** The rule of terms (Raft §5.1), then the message. */
function onReceived(state: RaftState, { from, message }: Received, now: Instant): RaftEffect[] {
  // Nodes exchange messages only after a handshake. A request may come from a member that this node does not know yet.
  if (!state.loaded) return [];
  if (message.type === "preVoteRequest") return onPreVoteRequest(state, from, message, now);
  if (message.type === "preVoteResponse" && message.granted) return onPreVoteResponse(state, from, message, now);
  if (message.term < state.term) return onOlderTerm(state, from, message);
  if (message.term === state.term) return onCurrentTerm(state, from, message, now);
  // A node that has a recent leader ignores elections, except those that this leader has started (thesis §4.2.3).
  if (message.type === "voteRequest" && !message.transfer && hasRecentLeader(state, now)) return [];
  const effects = becomeFollower(state, { term: message.term, leader: null }, now);
  return [...effects, ...onCurrentTerm(state, from, message, now)];
}

function onOlderTerm(state: RaftState, from: NodeId, message: RaftMessage): RaftEffect[] {
  switch (message.type) {
    case "appendRequest":
    case "snapshotRequest":
      return [respondStale(state, from)];
    case "voteRequest":
      return [sendAfterPersist(state, from, { type: "voteResponse", term: state.term, granted: false })];
    default:
      return [];
  }
}

function onCurrentTerm(state: RaftState, from: NodeId, message: RaftMessage, now: Instant): RaftEffect[] {
  switch (message.type) {
    case "preVoteRequest":
      return onPreVoteRequest(state, from, message, now);
    case "preVoteResponse":
      return onPreVoteResponse(state, from, message, now);
    case "voteRequest":
      return onVoteRequest(state, from, message);
    case "voteResponse":
      return onVoteResponse(state, from, message, now);
    case "appendRequest":
      return onAppendRequest(state, from, message, now);
    case "appendResponse":
      return asLeader(state, (leader) => onAppendResponse(state, leader, from, message, now));
    case "flushed":
      return onFlushed(state, from, message);
    case "snapshotRequest":
      return onSnapshotRequest(state, from, message, now);
    case "snapshotResponse":
      return asLeader(state, (leader) => onSnapshotResponse(state, leader, from, message, now));
    case "timeoutNow":
      return onTimeoutNow(state, message, now);
  }
}

/**
 * Adds the effects that follow from a change of the state. A new term or vote is written before anything else happens,
 * and the actors that depend on the leadership are informed.
 */
function withConsequences(state: RaftState, effects: RaftEffect[], now: Instant): RaftEffect[] {
  effects.push(...updateMembership(state, now));
  if (state.role.type === "leader" && state.role.memberRequests.length > 0) {
    effects.push(...serveMemberRequests(state, state.role, now), ...updateMembership(state, now));
  }
  const current = hardState(state);
  if (!sameHardState(current, state.writtenHardState)) {
    state.writtenHardState = current;
    effects.unshift(write(state, { hardState: current }));
  }
  const isLeading = state.role.type === "leader" && state.role.transfer === null;
  const leadingTerm = isLeading ? state.term : null;
  if (leadingTerm !== state.reportedLeading) {
    state.reportedLeading = leadingTerm;
    const leadership = { type: isLeading ? "leading" : "following", term: state.term } as const;
    effects.push(send("lease", leadership), send("region", leadership));
  }
  reportStatus(state, effects, now);
  if (state.isTransferAwaited) effects.push(...reportTransfer(state));
  const isLogFull = isAtLimit(logBytes(state.log), state.config.node.logBytesMax, state.isLogFull);
  if (isLogFull !== state.isLogFull) {
    state.isLogFull = isLogFull;
    effects.push(send("gateway", { type: "limit", limit: "log-full", isReached: isLogFull }));
  }
  return effects;
}

/**
 * The shortest interval between two status messages to the gateway if only the commit index has changed. Requests count
 * as older by up to this interval. At high load the lock table may keep outcomes for less than a second.
 */
const statusIntervalMsMin = 100;

/**
 * Reports the leader to the gateway only when its commit index is known, because every request needs a correct
 * `committedAtArrival`.
 */
function reportStatus(state: RaftState, effects: RaftEffect[], now: Instant): void {
  const { role, term, committedByLeader, reportedStatus: last } = state;
  const isTransferring = role.type === "leader" && role.transfer !== null;
  const leader = committedByLeader === null || isTransferring ? null : state.leader;
  const committed = logIndex(Math.max(state.commitIndex, committedByLeader ?? 0));
  // Without the commit index, a gateway whose lock table is far behind would give new requests a `committedAtArrival`
  // that is too old.
  const isCurrent = last?.committed === committed || between(state.reportedStatusAt, now) < statusIntervalMsMin;
  const isLearner = (leader !== null && role.type === "follower" && !isVoter(state)) || undefined;
  const isSame =
    last?.role === role.type && last.term === term && last.leader === leader && last.isLearner === isLearner;
  if (isSame && isCurrent) return;
  const clusterStatus: RaftToGateway = {
    type: "clusterStatus",
    role: role.type,
    term,
    leader,
    committed,
    ...(isLearner && { isLearner }),
  };
  state.reportedStatus = clusterStatus;
  state.reportedStatusAt = now;
  effects.push(send("gateway", clusterStatus));
  const hasLeader = leader !== null;
  if (hasLeader !== ((last?.leader ?? null) !== null)) effects.push(send("peers", { type: "led", hasLeader }));
}

function inspect(state: RaftState): RaftFacts & Inspection {
  const { role } = state;
  const followers = role.type === "leader" ? [...role.followers.values()] : [];
  const members = state.membership?.members.map(({ node }) => node) ?? [];
  const withSetting = (neverFounds: boolean): string[] =>
    members.filter((member) => state.introductions.get(member)?.neverFounds === neverFounds);
  return {
    role: role.type,
    leader: state.leader ?? "",
    clusterUid: state.membership?.uid ?? "",
    term: state.term,
    commitIndex: state.commitIndex,
    lastIndex: lastIndex(state.log),
    durableIndex: state.durableIndex,
    snapshotIndex: state.snapshot.index,
    logEntries: state.log.entries.length,
    logBytes: logBytes(state.log),
    logBytesMax: state.config.node.logBytesMax,
    behindMax: Math.max(0, ...followers.map((follower) => lastIndex(state.log) - follower.matchIndex)),
    voters: [...state.electorate.values()].flat().length,
    members,
    membersThatMayFound: withSetting(false),
    membersThatNeverFound: withSetting(true),
    membersWithNewDirectory: [...state.withNewDirectory],
    membersReplaced: state.membersReplaced,
    directories: knownDirectories(state),
    limits: [...state.limits.keys()],
    transferring: role.type === "leader" && role.transfer !== null ? 1 : 0,
  };
}
