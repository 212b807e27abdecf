import { suite } from "uvu";
import * as assert from "uvu/assert";
import { appendRequest, preVoteRequest, preVoteResponse, voteRequest } from "../../server/actors/raft/build.ts";
import {
  campaign,
  deliver,
  group,
  groupLedBy,
  heartbeat,
  member,
  only,
  receive,
  role,
  sent,
  stabilize,
  take,
  termOf,
  timeOut,
  votedFor,
} from "./group.ts";

const test = suite("paper/elections");

test("§3.3: terms act as a logical clock: every message carries the term, and it only increases", () => {
  const three = groupLedBy("a");
  campaign(three, "b", ["b", "c"]);
  assert.equal([termOf(three, "b"), termOf(three, "c")], [2, 2]);
  assert.equal([role(three, "a"), termOf(three, "a")], ["leader", 1], "a does not know the new term yet");
  heartbeat(three, "a", ["a", "c"]);
  assert.equal([role(three, "a"), termOf(three, "a")], ["follower", 2], "a learns the term from the response of c");
});

test("§3.4: a node starts as a follower and remains one while it receives heartbeats", () => {
  const three = group();
  for (const id of ["a", "b", "c"]) assert.is(role(three, id), "follower");
  campaign(three, "a");
  for (let beat = 0; beat < 5; beat += 1) {
    three.now += 50;
    heartbeat(three, "a");
  }
  assert.equal([role(three, "b"), termOf(three, "b"), member(three, "b").raft.leader], ["follower", 1, "a"]);
});

test("§3.4: a split vote elects no leader, and the next election timeout starts a new term", () => {
  const voters = ["a", "b", "c", "d"];
  const four = group({ voters });
  for (const id of ["a", "d"]) timeOut(four, id);
  deliver(four, ({ message }) => message.type === "preVoteRequest");
  deliver(four, ({ message }) => message.type === "preVoteResponse");
  deliver(four, ({ from, to }) => from === "a" && to === "b");
  deliver(four, ({ from, to }) => from === "d" && to === "c");
  stabilize(four);
  assert.equal(
    voters.filter((id) => role(four, id) === "leader"),
    [],
  );
  assert.equal(
    voters.map((id) => votedFor(four, id)),
    ["a", "a", "d", "d"],
  );
  campaign(four, "d");
  assert.equal([role(four, "d"), termOf(four, "d")], ["leader", 2]);
});

test("§3.6.1: a voter denies its vote if its log has a later last term, or the same one and is longer", () => {
  const grants = (voter: readonly number[], last: readonly [number, number]): boolean => {
    const three = group({ logs: { a: voter } });
    receive(three, "a", "b", voteRequest(9, last));
    return only(three, "a", "voteResponse").granted;
  };
  assert.is(grants([1, 1, 3], [1, 4]), true, "later last term, but shorter");
  assert.is(grants([1, 1, 3], [5, 2]), false, "earlier last term, but longer");
  assert.is(grants([1, 1, 3], [2, 3]), false, "same last term, shorter");
  assert.is(grants([1, 1, 3], [3, 3]), true, "equally up to date");
  assert.is(grants([1, 1, 3], [4, 3]), true, "same last term, longer");
});

test("§3.9: every election timeout is drawn at random from a range, so that split votes do not repeat", () => {
  const three = group();
  const range = { type: "setTimer", timer: "election", min: 500, max: 1000 };
  const timer = () => member(three, "a").timers.get("election");
  assert.equal(timer(), range, "at the start");
  for (const cause of [
    () => receive(three, "a", "b", appendRequest(1)),
    () => receive(three, "a", "c", voteRequest(2, [0, 0], { transfer: true })),
    () => timeOut(three, "a"),
    () => receive(three, "a", "b", preVoteResponse(3, true)),
    () => receive(three, "a", "b", appendRequest(4)),
  ]) {
    member(three, "a").timers.delete("election");
    cause();
    assert.equal(timer(), range, cause.toString());
  }
});

test("§3.9: a leader sends several heartbeats within the shortest election timeout", () => {
  const three = groupLedBy("a");
  const beat = member(three, "a").timers.get("heartbeat");
  const election = member(three, "b").timers.get("election");
  assert.ok((beat?.max ?? Number.NaN) * 5 <= (election?.min ?? Number.NaN));
});

test("§4.2.3: a partitioned node cannot depose a leader that other nodes hear from", () => {
  const three = groupLedBy("a");
  three.now += 100;
  heartbeat(three, "a", ["a", "b"]);
  // These are the requests of a node without PreVote.
  receive(three, "b", "c", voteRequest(7, [1, 1]));
  receive(three, "a", "c", voteRequest(7, [1, 1]));
  assert.equal([termOf(three, "a"), termOf(three, "b")], [1, 1]);
  assert.is(role(three, "a"), "leader");
  assert.equal(sent(three, "b", "voteResponse"), [], "the request is ignored, not rejected");
});

test("§4.2.3: voters accept an election after the shortest election timeout without a heartbeat", () => {
  const three = groupLedBy("a");
  three.now += 499;
  receive(three, "b", "c", voteRequest(2, [1, 1]));
  assert.is(termOf(three, "b"), 1);
  three.now += 1;
  receive(three, "b", "c", voteRequest(2, [1, 1]));
  assert.equal([termOf(three, "b"), votedFor(three, "b")], [2, "c"]);
});

test("§9.6: a node that was partitioned returns without disrupting the leader", () => {
  const three = groupLedBy("a");
  for (let election = 0; election < 4; election += 1) {
    campaign(three, "c", ["c"]);
    heartbeat(three, "a", ["a", "b"]);
  }
  timeOut(three, "c");
  stabilize(three);
  assert.equal([role(three, "a"), termOf(three, "a")], ["leader", 1]);
  heartbeat(three, "a");
  assert.equal([role(three, "c"), member(three, "c").raft.leader], ["follower", "a"]);
});

test("§9.6: a voter grants a PreVote only if the log is as up to date as its own and it hears from no leader", () => {
  const three = group({ logs: { b: [1, 1] } });
  receive(three, "b", "c", preVoteRequest(2, [1, 1]));
  assert.is(only(three, "b", "preVoteResponse").granted, false);
  take(three, () => true);
  receive(three, "b", "c", preVoteRequest(2, [2, 1]));
  assert.is(only(three, "b", "preVoteResponse").granted, true);
  assert.equal([termOf(three, "b"), votedFor(three, "b")], [1, null], "a PreVote is not a vote");
  take(three, () => true);
  receive(three, "b", "a", appendRequest(1, { after: [2, 1] }));
  receive(three, "b", "c", preVoteRequest(2, [2, 1]));
  assert.is(only(three, "b", "preVoteResponse").granted, false);
});

test.run();
