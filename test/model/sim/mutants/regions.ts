// Bugs that matter only with several regions: their quorums, commits that followers detect before the leader, and the
// region of the leader.

import type { Mutants } from "./mutant.ts";

export const regionMutants: Mutants = {
  "region-by-one-node": {
    bug: "a single node counts for its whole region",
    file: "actors/rules/electorate.ts",
    search: "reachedByMajority(members.map(indexOf))",
    replace: "Math.max(0, ...members.map(indexOf))",
    hunts: [
      { by: "regions", at: 5, seeds: 10, says: /a committed entry is durable on a quorum|a term has one leader/ },
    ],
  },
  "regions-uncounted": {
    bug: "a majority of all nodes counts as a quorum, regardless of their regions",
    file: "actors/rules/electorate.ts",
    search: "reachedByMajority([...electorate.values()].map((members) => reachedByMajority(members.map(indexOf))))",
    replace: "reachedByMajority([...electorate.values()].flat().map(indexOf))",
    hunts: [
      { by: "regions", at: 2, seeds: 20, says: /a committed entry is durable on a quorum|a term has one leader/ },
    ],
  },
  "region-unseen-ignored": {
    bug: "a region that has not connected yet is ignored instead of counting as unavailable",
    file: "actors/rules/electorate.ts",
    search: "    ...regions.filter((region) => region !== regionId).map((region) => [region, []] as const),\n",
    // Two leaders of one term write their first entries before either can commit.
    hunts: [{ by: "regions", at: 3, seeds: 10, says: /entries with the same index and term are equal/ }],
  },
  "region-index-of-leader": {
    bug: "a leader announces its own durable index instead of that of its region",
    file: "actors/raft/leader.ts",
    search: "const reachedHere = reachedByMajority(ownRegion(state).map(held));",
    replace: "const reachedHere = held(state.self);",
    hunts: [{ by: "regions", at: 2, seeds: 20, says: /a committed entry is durable on a quorum/ }],
  },
  "early-commit-unflushed": {
    bug: "a follower counts its own entries before they are flushed",
    file: "actors/raft/follower.ts",
    search: "if (member === self) return state.durableIndex;",
    replace: "if (member === self) return lastIndex(state.log);",
    hunts: [
      { by: "regions", seeds: 20, says: /a committed entry is durable on a quorum/ },
      { explore: "region-commits", says: /durable on a quorum/ },
    ],
  },
  "early-commit-of-old-term": {
    bug: "a follower commits an entry of an older term by counting",
    file: "actors/raft/follower.ts",
    search: "if (index > state.commitIndex && termAt(state.log, index) === state.term) state.commitIndex = index;",
    replace: "if (index > state.commitIndex) state.commitIndex = index;",
    hunts: [
      { by: "figureEightAbroad", seeds: 3, says: /a leader has every committed entry/ },
      { explore: "region-figure-8", says: /a leader has every committed entry|durable on a quorum/ },
    ],
  },
  "no-early-commit": {
    bug: "a follower does not detect commits by itself and waits for the leader",
    file: "actors/raft/follower.ts",
    search: "if (index > state.commitIndex && termAt(state.log, index) === state.term) state.commitIndex = index;",
    hunts: [{ by: "oneRoundTrip", seeds: 1, says: /gets its response after one round trip/ }],
  },
  "read-behind-followers": {
    bug: "a read waits only for the entries that the leader knows to be committed",
    file: "actors/raft/reads.ts",
    search: "logIndex(Math.max(state.commitIndex, leader.regionIndex))",
    replace: "state.commitIndex",
    hunts: [
      {
        by: "regions",
        at: 4,
        seeds: 20,
        says: /a read waits until all entries that were committed|a read names the holder of a lock/,
      },
      { explore: "region-reads", says: /a read sees everything/ },
    ],
  },
  "answers-former-process": {
    bug: "a node responds to requests that it forwarded before its restart",
    file: "actors/lock/receive.ts",
    search: "forwarded?.gateway !== state.gateway",
    replace: 'forwarded?.gateway.split(".")[0] !== state.gateway.split(".")[0]',
    hunts: [{ by: "regions", at: 7, seeds: 40, says: /the responses of a node match the log/ }],
  },
  "leader-of-halved-region": {
    bug: "a leader whose region has lost its majority does not step down while there is a quorum",
    file: "actors/raft/leader.ts",
    search: "return mayLeadWith(state, (member) => member === state.self || isActive(member));",
    replace:
      "return reachedByQuorum(state.electorate, (member) => (member === state.self || isActive(member) ? 1 : 0)) === 1;",
    hunts: [{ by: "halvedRegion", seeds: 1, says: /a leader is elected/ }],
  },
  "leader-anywhere": {
    bug: "the leadership is not transferred to the preferred regions",
    file: "actors/region/receive.ts",
    search: 'return [send("raft", { type: "transfer", to })];',
    replace: "return [];",
    hunts: [{ by: "leaderGoesHome", seeds: 1, says: /the leader is in its preferred region/ }],
  },
  "quorum-never-missed": {
    bug: "the error for clients does not say that there is no quorum",
    file: "actors/gateway/receive.ts",
    search: "state.isQuorumReachable = message.isReachable;",
    replace: "state.isQuorumReachable = true;",
    hunts: [{ by: "regionsLost", seeds: 1, says: /clients get the reason/ }],
  },
  "commit-by-nodes": {
    bug: "an entry is committed when a majority of all nodes hold it, regardless of their regions",
    file: "actors/raft/leader.ts",
    search: "reachedByQuorum(state.electorate, held)",
    replace: "reachedByMajority([...state.electorate.values()].flat().map(held))",
    hunts: [{ explore: "region-commits", says: /durable on a quorum/ }],
  },
  "votes-by-nodes": {
    bug: "a node becomes leader with the votes of a majority of all nodes, regardless of their regions",
    file: "actors/raft/state.ts",
    search: "isQuorum(state.electorate, has) &&",
    replace: "isMajority([...state.electorate.values()].flat(), has) &&",
    hunts: [{ explore: "region-quorums", says: /a leader has every committed entry/ }],
  },
  "flushed-early": {
    bug: "a follower reports entries to its region that are not on its disk",
    file: "actors/raft/follower.ts",
    search: "  if (fresh.length === 0) {\n",
    replace: `  const flushed = { type: "flushed", term: state.term, index: lastNew };
  if (fresh.length > 0) effects.push(...regionPeersOf(state).map((peer) => sendMessage(peer, flushed)));
  else {`,
    hunts: [{ explore: "region-commits", says: /entries are durable before/ }],
  },
};
