// Elections. A pre-vote determines whether this node could win (PreVote, thesis §9.6); then the real vote follows (Raft
// §5.2).

import { setTimer } from "../core/actor.ts";
import type { RaftMessage } from "../core/messages.ts";
import { type Instant, type Millis, type NodeId, type Term, term } from "../core/scalars.ts";
import { inStepWith, skewMsMax } from "../rules/counters.ts";
import { countsAsVoter } from "./directories.ts";
import { becomeFollower, electionTimer } from "./follower.ts";
import { becomeLeader } from "./leader.ts";
import { lastIndex, lastTerm } from "./log.ts";
import { excuseElectionTimer } from "./pauses.ts";
import {
  type Candidate,
  canLead,
  countsFromOne,
  hardState,
  isAlone,
  isVoter,
  mayLeadWith,
  type RaftEffect,
  type RaftState,
  sameHardState,
  sendAfterPersist,
  sendMessage,
} from "./state.ts";

/** This node has not heard from a leader for an election timeout. */
export function onElectionTimeout(state: RaftState, lateBy: Millis, now: Instant): RaftEffect[] {
  if (state.role.type === "leader") return [];
  const grace = excuseElectionTimer(state, lateBy, now);
  if (grace > 0) return [setTimer("election", grace)];
  if (!isVoter(state)) {
    state.leader = null;
    state.committedByLeader = null;
  }
  if (!isVoter(state) || !canLead(state)) return [electionTimer(state)];
  return becomeCandidate(state, { pre: !isAlone(state), transfer: false }, now);
}

/**
 * The leader transfers its leadership to this node (thesis §3.10). An outdated request is ignored. A node with a late
 * thread declines, because the work that blocks the leader may block it too.
 */
export function onTimeoutNow(
  state: RaftState,
  message: Extract<RaftMessage, { type: "timeoutNow" }>,
  now: Instant,
): RaftEffect[] {
  const isReady = isVoter(state) && canLead(state) && message.lastIndex === lastIndex(state.log);
  if (state.role.type !== "follower" || !isReady || state.threadHealth === "late") return [];
  return becomeCandidate(state, { pre: false, transfer: true }, now);
}

/** Shorter than the restart of a node, and long enough that rivals in one election take the same term. */
const msPerTerm = 100;
/** 19 days. */
export const termPeriod = 2 ** 24;

/**
 * Terms follow the time of day, as tokens do. A voter that has forgotten its vote can elect a second leader, but not in
 * the same term, so index and term still identify an entry. Otherwise a follower with a part of the first leader's entries
 * could continue with those of the second, and repeat the tokens of the rest. A wrong clock lowers no term. If the
 * term is far ahead of the clock, its low bits follow the time.
 */
function nextTerm(state: RaftState, now: Instant): Term {
  const lowest = state.term + 1;
  if (state.wallOffset === null || countsFromOne(state)) return term(lowest);
  const clock = Math.floor((now + state.wallOffset) / msPerTerm);
  const isAhead = lowest > clock + skewMsMax / msPerTerm;
  return term(isAhead ? inStepWith(clock, { lowest, period: termPeriod }) : Math.max(lowest, clock));
}

export function becomeCandidate(
  state: RaftState,
  { pre, transfer }: { readonly pre: boolean; readonly transfer: boolean },
  now: Instant,
): RaftEffect[] {
  const { role: former } = state;
  const before = former.type === "candidate" ? former.undecided : 0;
  const undecided = before + (former.type === "candidate" && !former.pre ? 1 : 0);
  const candidate: Candidate = { type: "candidate", pre, transfer, votes: new Map(), undecided };
  state.role = candidate;
  state.leader = null;
  state.committedByLeader = null;
  const last = { lastIndex: lastIndex(state.log), lastTerm: lastTerm(state.log) };
  if (pre) {
    candidate.votes.set(state.self, true);
    const next = term(state.term + 1);
    const requests = state.peers.map((peer) => sendMessage(peer, { type: "preVoteRequest", term: next, ...last }));
    return [electionTimer(state), ...requests];
  }
  // Its own vote counts only when it is durable (see `onHardStateDurable`). Otherwise this node could vote twice after
  // a crash.
  state.term = nextTerm(state, now);
  state.votedFor = state.self;
  const request: RaftMessage = { type: "voteRequest", term: state.term, ...last, transfer };
  return [electionTimer(state), ...state.peers.map((peer) => sendAfterPersist(state, peer, request))];
}

export function onHardStateDurable(state: RaftState, now: Instant): RaftEffect[] {
  const { role } = state;
  if (role.type !== "candidate" || role.pre || role.votes.has(state.self)) return [];
  if (!sameHardState(state.durableHardState, hardState(state))) return [];
  return onVote(state, role, { voter: state.self, granted: true }, now);
}

export function onPreVoteResponse(
  state: RaftState,
  from: NodeId,
  message: Extract<RaftMessage, { type: "preVoteResponse" }>,
  now: Instant,
): RaftEffect[] {
  const { role } = state;
  if (role.type !== "candidate" || !role.pre) return [];
  if (message.granted && message.term !== state.term + 1) return [];
  return onVote(state, role, { voter: from, granted: message.granted }, now);
}

export function onVoteResponse(
  state: RaftState,
  from: NodeId,
  message: { readonly term: Term; readonly granted: boolean },
  now: Instant,
): RaftEffect[] {
  const { role } = state;
  if (role.type !== "candidate" || role.pre || message.term !== state.term) return [];
  return onVote(state, role, { voter: from, granted: message.granted }, now);
}

function onVote(
  state: RaftState,
  role: Candidate,
  { voter, granted }: { readonly voter: NodeId; readonly granted: boolean },
  now: Instant,
): RaftEffect[] {
  role.votes.set(voter, granted && countsAsVoter(state, voter));
  if (mayLeadWith(state, (member) => role.votes.get(member) === true)) {
    return role.pre ? becomeCandidate(state, { pre: false, transfer: false }, now) : becomeLeader(state, now);
  }
  // Even if every other vote were granted, the election could not be won.
  if (!mayLeadWith(state, (member) => role.votes.get(member) !== false)) {
    return becomeFollower(state, { term: state.term, leader: null }, now);
  }
  return [];
}
