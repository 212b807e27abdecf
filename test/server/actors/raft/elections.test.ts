// Elections: Raft §5.2 and §5.4.1, PreVote and CheckQuorum (thesis §9.6, §6.2, §4.2.3), durability of votes (§5).

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { send } from "../../../../src/actors/core/actor.ts";
import { logIndex, nodeId, regionId, term } from "../../../../src/actors/core/scalars.ts";
import { raft } from "../../../../src/actors/raft/receive.ts";
import * as build from "./build.ts";
import { loaded, membershipOf, noMembers } from "./members.ts";

const { at, candidate, election, follower, leader, received, toPeer, write, expect } = build;
const test = suite("actors/raft: elections");

test("a voter grants one vote per term, and repeats it to the same candidate (§5.2)", () => {
  const voter = follower({ term: 4, votedFor: "b" });
  expect(voter, 0, received("c", build.voteRequest(4)), [toPeer("c", build.voteResponse(4, false))]);
  expect(voter, 0, received("b", build.voteRequest(4)), [election, toPeer("b", build.voteResponse(4, true))]);
});

test("a vote is sent only after term and vote are durable (§5)", () => {
  const voter = follower({ term: 3 });
  const granted = build.voteResponse(4, true);
  expect(voter, 0, received("b", build.voteRequest(4)), [
    write({ hardState: { term: 4, votedFor: "b" } }),
    election,
    election,
    write({ release: [{ to: "b", message: granted }] }),
    build.clusterStatus("follower", 4, null),
  ]);
});

test("a follower without a leader starts a pre-vote, which does not change the term (thesis §9.6)", () => {
  const state = follower({ term: 4, log: [1, 4], leader: "b" });
  const preVote = { type: "preVoteRequest", term: term(5), lastIndex: logIndex(2), lastTerm: term(4) } as const;
  expect(state, 9000, { type: "timeout", timer: "election" }, [
    election,
    toPeer("b", preVote),
    toPeer("c", preVote),
    build.clusterStatus("candidate", 4, null),
    build.led(false),
  ]);
  assert.is(state.term, 4);
});

test("a majority of pre-votes starts the election, after the candidate's own vote is durable (§5.2)", () => {
  const state = candidate({ term: 4, pre: true });
  const request = build.voteRequest(5);
  expect(state, 0, received("b", build.preVoteResponse(5, true)), [
    write({ hardState: { term: 5, votedFor: "a" } }),
    election,
    write({ release: [{ to: "b", message: request }] }),
    write({ release: [{ to: "c", message: request }] }),
    build.clusterStatus("candidate", 5, null),
  ]);
});

test("a candidate waits longer for votes if they did not arrive within an election timeout", () => {
  const state = follower({ term: 1 });
  const timeout = () => raft.receive(state, { type: "timeout", timer: "election" }, at(0));
  const waits: number[] = [];
  for (let vote = 0; vote < 6; vote += 1) {
    const [timer] = timeout().filter((effect) => effect.type === "setTimer");
    waits.push((timer?.min ?? 0) / state.config.node.electionMsMin);
    const granted = { type: "preVoteResponse", term: term(state.term + 1), granted: true } as const;
    raft.receive(state, received("b", granted), at(0));
  }
  assert.equal(waits, [1, 2, 3, 4, 4, 4]);
  raft.receive(state, received("b", build.appendRequest(state.term + 1)), at(0));
  const [timer] = timeout().filter((effect) => effect.type === "setTimer");
  assert.is(timer?.min, state.config.node.electionMsMin, "another node has won");
});

test("a vote of another term is ignored (§5.2)", () => {
  const state = candidate({ term: 5 });
  expect(state, 0, received("b", build.voteResponse(4, true)), []);
  assert.is(state.role.type, "candidate");
});

test("a candidate that a majority rejects becomes a follower (§5.2)", () => {
  const state = candidate({ term: 5 });
  const refusal = build.voteResponse(5, false);
  raft.receive(state, received("b", refusal), at(0));
  raft.receive(state, received("c", refusal), at(0));
  assert.is(state.role.type, "follower");
});

test("a new leader starts its term with an entry that repeats the members, and sends it to all followers (§8)", () => {
  const state = candidate({ term: 5, log: [1] });
  const membership = membershipOf(["a", "b", "c"]);
  const first = { index: logIndex(2), term: term(5), command: build.noop, membership };
  const since = { index: logIndex(2), term: term(5) };
  const request = build.appendRequest(5, { after: [1, 1], entries: [first] });
  expect(state, 7, received("b", build.voteResponse(5, true)), [
    { type: "cancelTimer", timer: "election" },
    build.heartbeat,
    write({ entries: [first] }),
    toPeer("b", request),
    toPeer("c", request),
    send("region", {
      type: "electorate",
      regions: [{ region: regionId("here"), voters: [build.a, build.b, build.c] }],
    }),
    send("peers", { type: "members", membership, since, directory: null }),
    ...build.leadership("leading", 5),
    build.clusterStatus("leader", 5, null),
  ]);
});

test("in a restored cluster, this entry raises the counters", () => {
  const state = candidate({ term: 5 });
  const { config } = state;
  const restored = { ...state, config: { ...config, node: { ...config.node, counter: 7 } } };
  raft.receive(restored, received("b", build.voteResponse(5, true)), at(0));
  assert.equal(
    restored.log.entries.map(({ command }) => command),
    [{ type: "noop", counter: 7 }],
  );
});

test("the gateway learns about a new leader only when that knows the commit index (thesis §6.4)", () => {
  const state = leader({ term: 5, log: [1, 5], commitIndex: 1, firstIndex: 2, matched: { b: 1, c: 1 } });
  state.committedByLeader = null;
  raft.receive(state, { type: "timeout", timer: "heartbeat" }, at(0));
  assert.is(state.reportedStatus?.leader, null);
  const effects = raft.receive(state, received("b", build.appendResponse({ term: 5, matchIndex: 2 })), at(0));
  assert.equal(effects.slice(-2), [build.clusterStatus("leader", 5, "a", 2), build.led(true)]);
  const heartbeat = build.appendRequest(5, { after: [2, 5], commit: 2 });
  assert.equal(effects[1], toPeer("b", heartbeat), "followers are informed at once");
});

test("a follower reports its leader to the gateway only when the leader has sent a commit index", () => {
  const state = follower({ term: 5, log: [5], leader: null });
  const heartbeat = build.appendRequest(5, { after: [1, 5] });
  const toGateway = (message: typeof heartbeat, now = 0) =>
    raft.receive(state, received("b", message), at(now)).filter((effect) => "to" in effect && effect.to === "gateway");
  assert.equal(toGateway(heartbeat), []);
  assert.equal(toGateway({ ...heartbeat, commitIndex: logIndex(9) }), [build.clusterStatus("follower", 5, "b", 9)]);
  assert.equal(
    toGateway({ ...heartbeat, commitIndex: logIndex(10) }, 99),
    [],
    "the gateway is not informed of every commit",
  );
  assert.equal(toGateway({ ...heartbeat, commitIndex: logIndex(10) }, 100), [
    build.clusterStatus("follower", 5, "b", 10),
  ]);
  assert.equal(toGateway({ ...heartbeat, commitIndex: logIndex(10) }, 5000), [], "nothing is new");
});

test("a node with a recent leader grants no pre-vote and ignores vote requests (thesis §4.2.3)", () => {
  const state = follower({ term: 4, leader: "b", leaderHeardAt: 1000 });
  expect(state, 1499, received("c", build.voteRequest(9)), []);
  assert.is(state.term, 4);
  expect(state, 1499, received("c", build.preVoteRequest(5)), [toPeer("c", build.preVoteResponse(4, false))]);
  expect(state, 1500, received("c", build.preVoteRequest(5)), [toPeer("c", build.preVoteResponse(5, true))]);
});

test("a leader without responses from a majority for an election timeout steps down (CheckQuorum, thesis §6.2)", () => {
  const state = leader({ term: 4, log: [4] });
  build.progressOf(state, "b").lastContactAt = at(100);
  assert.is(raft.receive(state, { type: "timeout", timer: "heartbeat" }, at(1099)).length > 0, true);
  assert.is(state.role.type, "leader");
  expect(state, 1100, { type: "timeout", timer: "heartbeat" }, [
    election,
    ...build.noLeaderTimers,
    ...build.leadership("following", 4),
    build.clusterStatus("follower", 4, null),
    build.led(false),
  ]);
});

test("a single node elects itself when its lock table is restored and its vote is durable", () => {
  const state = raft.start(build.config(["a"]));
  const start = { ...loaded, hardState: { term: term(2), votedFor: null } } as const;
  expect(state, 0, start, [noMembers, election, build.clusterStatus("follower", 2, null)]);
  expect(state, 0, { type: "restored", index: logIndex(0) }, [
    write({ hardState: { term: 3, votedFor: "a" } }),
    election,
    build.clusterStatus("candidate", 3, null),
  ]);
  const persisted = { hardState: { term: term(3), votedFor: nodeId("a") }, lastIndex: logIndex(0), lastTerm: term(0) };
  raft.receive(state, { type: "persisted", replacements: 0, ...persisted }, at(1));
  assert.is(state.role.type, "leader");
});

test("a node whose lock table is not restored yet does not become the leader", () => {
  const snapshot = { index: logIndex(7), term: term(2) };
  const start = { ...loaded, hardState: { term: term(2), votedFor: null }, snapshot } as const;
  const alone = raft.start(build.config(["a"]));
  raft.receive(alone, start, at(0));
  expect(alone, 1, { type: "timeout", timer: "election" }, [election]);
  raft.receive(alone, { type: "restored", index: logIndex(7) }, at(2));
  assert.equal([alone.role.type, alone.term], ["candidate", 3]);

  const member = follower({ term: 2, log: [2] });
  member.sentToLock = null;
  expect(member, 0, { type: "timeout", timer: "election" }, [election]);
  expect(member, 0, received("b", { type: "timeoutNow", term: term(2), lastIndex: logIndex(1) }), []);
  member.sentToLock = logIndex(0);
  raft.receive(member, { type: "timeout", timer: "election" }, at(3));
  assert.is(member.role.type, "candidate");
});

test.run();
