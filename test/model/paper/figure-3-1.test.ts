import { suite } from "uvu";
import * as assert from "uvu/assert";
import { appendRequest, preVoteResponse, voteRequest, voteResponse } from "../../server/actors/raft/build.ts";
import {
  campaign,
  committed,
  deliver,
  group,
  groupLedBy,
  logOf,
  member,
  only,
  receive,
  role,
  sent,
  take,
  termOf,
  timeOut,
  votedFor,
} from "./group.ts";
import { rejection } from "./messages.ts";

// The condensed summary of Raft, in its order: the two RPCs with the rules of their receivers, then the rules for
// servers. The numbers that are missing here are tested in test/server/actors/raft, or with their sections in this folder.
const test = suite("paper/figure 3.1");

test("AppendEntries 1 (§3.3): a request of an older term is rejected, and the response has the newer term", () => {
  const three = group({ logs: { a: [1] }, terms: { a: 3 } });
  receive(three, "a", "b", appendRequest(2, { after: [1, 1], entries: [2] }));
  const result = only(three, "a", "appendResponse");
  assert.equal([result.term, result.matchIndex], [3, null]);
  assert.equal(logOf(three, "a"), [1]);
});

test("AppendEntries 4 (§3.5): entries that are not in the log are appended, the others are kept", () => {
  const three = group({ logs: { a: [1, 1, 2] } });
  receive(three, "a", "b", appendRequest(2, { after: [1, 1], entries: [1, 2, 2] }));
  assert.equal(logOf(three, "a"), [1, 1, 2, 2]);
  three.wire = [];
  receive(three, "a", "b", appendRequest(2, { after: [1, 1], entries: [1] }));
  assert.equal(logOf(three, "a"), [1, 1, 2, 2], "a delayed request removes no entries");
  assert.is(only(three, "a", "appendResponse").matchIndex, 2, "only the entries of the request are known to match");
});

test("AppendEntries 5 (§3.5): commitIndex becomes leaderCommit, but at most the index of the last new entry", () => {
  const three = group({ logs: { a: [1, 1, 1] } });
  receive(three, "a", "b", appendRequest(2, { after: [1, 1], commit: 3 }));
  assert.is(committed(three, "a"), 1, "the entries after the first may differ from the leader's");
  receive(three, "a", "b", appendRequest(2, { after: [2, 1], entries: [1], commit: 2 }));
  assert.is(committed(three, "a"), 2);
});

test("RequestVote 1 (§3.3): a candidate of an older term gets no vote, and the response has the newer term", () => {
  const three = group({ terms: { a: 3 } });
  receive(three, "a", "b", voteRequest(2, [9, 2]));
  const { term, granted } = only(three, "a", "voteResponse");
  assert.equal([term, granted], [3, false]);
  assert.is(votedFor(three, "a"), null);
});

test("All servers 2 (§3.3): a node that receives a newer term adopts it and becomes a follower", () => {
  const three = groupLedBy("a");
  campaign(three, "b", ["b"]);
  receive(three, "a", "c", rejection(9));
  receive(three, "b", "c", rejection(9));
  receive(three, "c", "b", voteRequest(9, [0, 0]));
  for (const id of ["a", "b", "c"]) assert.equal([role(three, id), termOf(three, id)], ["follower", 9], id);
});

test("Followers 1 (§3.4): a follower responds to candidates and leaders, and sends no requests", () => {
  const three = group({ logs: { a: [1] } });
  receive(three, "a", "b", voteRequest(2, [1, 1]));
  receive(three, "a", "c", appendRequest(2, { after: [1, 1] }));
  assert.equal(
    three.wire.map(({ from, to, message }) => `${from}→${to} ${message.type}`),
    ["a→b voteResponse", "a→c appendResponse"],
  );
});

test("Followers 2 (§3.4): a follower becomes a candidate after a timeout without heartbeats or granted votes", () => {
  const three = group({ terms: { a: 1, b: 1 } });
  const restarted = (effects: readonly { type: string; timer?: string }[]): boolean =>
    effects.some(({ type, timer }) => type === "setTimer" && timer === "election");
  // The messages have the current term, because a newer term always restarts the timer.
  assert.ok(restarted(receive(three, "a", "b", appendRequest(1))), "a heartbeat restarts the timer");
  assert.ok(restarted(receive(three, "a", "b", appendRequest(1))), "every heartbeat does");
  assert.ok(restarted(receive(three, "b", "c", voteRequest(1, [0, 0]))), "a granted vote restarts the timer");
  const denying = group({ logs: { a: [1] }, terms: { a: 2 } });
  assert.not(restarted(receive(denying, "a", "b", voteRequest(2, [0, 0]))), "a denied vote does not");
  timeOut(denying, "a");
  assert.is(role(denying, "a"), "candidate");
});

test("Candidates 2 (§3.4): a candidate becomes leader with the votes of a majority, not before", () => {
  const five = group({ voters: ["a", "b", "c", "d", "e"] });
  campaign(five, "a", ["a", "b"]);
  assert.is(role(five, "a"), "candidate", "only b has granted a PreVote");
  campaign(five, "a", ["a", "b", "c"]);
  assert.is(role(five, "a"), "leader");
});

test("Candidates 3 (§3.4): a candidate that discovers the leader of its term becomes a follower", () => {
  const three = group();
  timeOut(three, "a");
  deliver(three, ({ message }) => message.type === "preVoteRequest");
  deliver(three, ({ message }) => message.type === "preVoteResponse");
  assert.equal([role(three, "a"), termOf(three, "a")], ["candidate", 1]);
  receive(three, "a", "b", appendRequest(1));
  assert.equal([role(three, "a"), member(three, "a").raft.leader], ["follower", "b"]);
  assert.is(votedFor(three, "a"), "a", "it keeps its vote of this term");
});

test("Candidates 4 (§3.4): a candidate starts a new election after an election timeout", () => {
  const stuck = group();
  timeOut(stuck, "a");
  receive(stuck, "a", "b", preVoteResponse(1, true));
  assert.equal([role(stuck, "a"), termOf(stuck, "a")], ["candidate", 1]);
  take(stuck, () => true);
  campaign(stuck, "a");
  assert.equal([role(stuck, "a"), termOf(stuck, "a")], ["leader", 2]);
});

test("Leaders 1 (§3.4): a leader sends requests to all nodes at once, and again at every heartbeat", () => {
  const three = group();
  timeOut(three, "a");
  receive(three, "a", "b", preVoteResponse(1, true));
  take(three, () => true);
  receive(three, "a", "b", voteResponse(1, true));
  assert.equal(
    sent(three, "a", "appendRequest").map(({ to }) => to),
    ["b", "c"],
  );
  take(three, () => true);
  for (const beat of [1, 2]) {
    const effects = timeOut(three, "a", "heartbeat");
    assert.ok(
      effects.some((effect) => effect.type === "setTimer" && effect.timer === "heartbeat"),
      `beat ${beat}`,
    );
    assert.equal([...new Set(take(three, () => true).map(({ to }) => to))], ["b", "c"], `beat ${beat}`);
  }
});

test.run();
