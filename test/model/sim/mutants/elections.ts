// Bugs in terms, votes and leadership.

import type { Mutants } from "./mutant.ts";

export const electionMutants: Mutants = {
  "vote-before-flush": {
    bug: "a vote is answered before it is flushed",
    file: "actors/raft/follower.ts",
    search: 'const result = sendAfterPersist(state, from, { type: "voteResponse", term: state.term, granted });',
    replace: 'const result = sendMessage(from, { type: "voteResponse", term: state.term, granted });',
    hunts: [
      { by: "seeds", seeds: 10, says: /a vote is durable before it is sent/ },
      { explore: "restarts", says: /vote is durable before/ },
    ],
  },
  "vote-forgotten": {
    bug: "a vote is lost in a restart",
    file: "actors/raft/receive.ts",
    search: "state.votedFor = message.hardState.votedFor;",
    replace: "state.votedFor = null;",
    hunts: [
      { by: "storm", seeds: 40, says: /a voter grants one vote per term|a term has one leader/ },
      { explore: "restarts", says: /one vote per term|one leader/ },
    ],
  },
  "term-unwritten": {
    bug: "a new term is written only together with a vote",
    file: "actors/raft/receive.ts",
    search: "if (!sameHardState(current, state.writtenHardState)) {",
    replace: "if (current.votedFor !== null && !sameHardState(current, state.writtenHardState)) {",
    hunts: [{ by: "seeds", at: 2, seeds: 10, says: /a term is durable before a response is sent in it/ }],
  },
  "vote-reset-on-step-down": {
    bug: "a node that steps down within its term loses its vote",
    file: "actors/raft/follower.ts",
    search: "if (at.term > state.term) state.votedFor = null;",
    replace: "state.votedFor = null;",
    hunts: [
      { by: "storm", seeds: 40, says: /a voter grants one vote per term|a vote is durable/ },
      { explore: "elections", bounds: { timeouts: 3 }, says: /one vote per term|one leader/ },
    ],
  },
  "votes-twice": {
    bug: "a voter grants its vote to every candidate",
    file: "actors/raft/follower.ts",
    search: "(state.votedFor === null || state.votedFor === from) &&",
    hunts: [
      { by: "seeds", at: 2, seeds: 20, says: /a vote is durable before it is sent|a voter grants one vote per term/ },
      { explore: "elections", says: /one vote per term|one leader/ },
    ],
  },
  "vote-for-the-incomplete": {
    bug: "a vote is granted without comparing the logs",
    file: "actors/raft/follower.ts",
    search: "state.leader === null && isEligible(state, message);",
    replace: "state.leader === null;",
    hunts: [
      {
        by: "lateCampaign",
        seeds: 5,
        says: /a leader has every committed entry|a vote goes to a log that is at least as up to date/,
      },
      { explore: "replication", says: /a leader has every committed entry/ },
    ],
  },
  "longer-log-wins": {
    bug: "logs are compared only by their length",
    file: "actors/raft/log.ts",
    search: "return last.term > own || (last.term === own && last.index >= lastIndex(log));",
    replace: "return last.index >= lastIndex(log);",
    hunts: [
      {
        by: "longerLog",
        seeds: 3,
        says: /a leader has every committed entry|a vote goes to a log that is at least as up to date/,
      },
    ],
  },
  "prevote-disturbs": {
    bug: "a node that has a leader grants pre-votes",
    file: "actors/raft/follower.ts",
    search: "!hasRecentLeader(state, now) &&",
    hunts: [{ by: "deafFollower", seeds: 3, says: /no node deposes a healthy leader/ }],
  },
  "prevote-promises": {
    bug: "a pre-vote deletes the vote of the current term",
    file: "actors/raft/follower.ts",
    search: 'return [sendMessage(from, { type: "preVoteResponse"',
    replace: 'if (granted) state.votedFor = from;\n  return [sendMessage(from, { type: "preVoteResponse"',
    hunts: [{ by: "voteStays", seeds: 5, says: /the vote of a term is not changed|a voter grants one vote per term/ }],
  },
  "check-quorum-off": {
    bug: "a leader without contact to a quorum does not step down",
    file: "actors/raft/leader.ts",
    search: "if (!hasQuorum && !isResuming(leader, now)) {",
    replace: "if (false) {",
    hunts: [{ by: "deafLeader", seeds: 1, says: /a leader is elected/ }],
  },
  "own-pause-deposes": {
    bug: "a leader takes its own pause for the silence of its followers",
    file: "actors/raft/leader.ts",
    search: " && !isResuming(leader, now)",
    hunts: [{ by: "allPaused", seeds: 3, says: /a pause of all nodes causes no election/ }],
  },
  "own-pause-campaigns": {
    bug: "a follower takes its own pause for the silence of its leader",
    file: "actors/raft/candidate.ts",
    search: 'if (grace > 0) return [setTimer("election", grace)];',
    hunts: [{ by: "allPaused", seeds: 3, says: /a pause of all nodes causes no election/ }],
  },
  "late-leader-stays": {
    bug: "every late timer of a leader is excused",
    file: "actors/raft/pauses.ts",
    search: "leader.excusedUntil ??= after(now, grace);",
    replace: "leader.excusedUntil = after(now, grace);",
    hunts: [{ by: "lateLeader", seeds: 1, says: /a leader with late timers steps down/ }],
  },
  "late-follower-waits": {
    bug: "every late timer of a follower is excused",
    file: "actors/raft/pauses.ts",
    search: "if (grace > 0) state.excusedAt = now;",
    hunts: [{ by: "lateFollowers", seeds: 3, says: /followers with late timers elect a leader/ }],
  },
  "punctual-timer-excused": {
    bug: "an election timer that is on time is excused too",
    file: "actors/raft/candidate.ts",
    search: "excuseElectionTimer(state, lateBy, now)",
    replace: "excuseElectionTimer(state, state.config.node.electionMsMin, now)",
    hunts: [{ by: "failoverAfterPause", seeds: 3, says: /a follower campaigns after one election timeout/ }],
  },
  "timeout-now-stale": {
    bug: "a delayed request to start an election is still obeyed",
    file: "actors/raft/candidate.ts",
    search: "const isReady = isVoter(state) && canLead(state) && message.lastIndex === lastIndex(state.log);",
    replace: "const isReady = isVoter(state) && canLead(state);",
    hunts: [{ by: "transferGivenUp", seeds: 3, says: /no node deposes a healthy leader/ }],
  },
  "read-without-round": {
    bug: "reads and renewals are confirmed without a round of heartbeats",
    file: "actors/raft/reads.ts",
    search: "return isAlone(state) ? settleRounds(state, leader) : sendHeartbeats(state, leader);",
    replace:
      "for (const follower of leader.followers.values()) follower.round = leader.round;\n  return settleRounds(state, leader);",
    hunts: [
      { by: "leaderCutOff", seeds: 1, says: /no lease ends early|(read|renewal) waits for a confirmation round/ },
      { explore: "reads", says: /no read is answered by a leader that was deposed/ },
    ],
  },
  "any-answer-confirms": {
    bug: "a response to an older heartbeat confirms the newest round",
    file: "actors/raft/leader.ts",
    search: "if (message.round > follower.round) follower.round = message.round;",
    replace: "follower.round = leader.round;",
    hunts: [{ by: "oldAnswers", seeds: 1, says: /no lease ends early|(read|renewal) waits for a confirmation round/ }],
  },
  "read-before-own-commit": {
    bug: "a new leader reads before an entry of its own term is committed",
    file: "actors/raft/reads.ts",
    search: "const knowsCommitted = state.commitIndex >= leader.firstIndex;",
    replace: "const knowsCommitted = true;",
    hunts: [
      {
        by: "readAtOnce",
        at: 8,
        seeds: 20,
        says: /a read names the holder of a lock|a leader confirms nothing before/,
      },
    ],
  },
};
