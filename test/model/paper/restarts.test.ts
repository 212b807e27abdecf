import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, term } from "../../../src/actors/core/scalars.ts";
import { appendRequest, voteRequest, voteResponse } from "../../server/actors/raft/build.ts";
import {
  applied,
  committed,
  crash,
  deliver,
  diskOf,
  flush,
  group,
  groupLedBy,
  heartbeat,
  logOf,
  member,
  only,
  propose,
  receive,
  restart,
  role,
  sent,
  stabilize,
  step,
  take,
  termOf,
  timeOut,
  tokens,
  votedFor,
} from "./group.ts";
import { acquire } from "./messages.ts";

const test = suite("paper/persisted state and restarts");

test("§3.8: a node that crashes before its vote is durable has not sent it, and may vote again", () => {
  const three = group({ flushesOnDemand: true });
  receive(three, "a", "b", voteRequest(1, [0, 0]));
  crash(three, "a");
  restart(three, "a");
  receive(three, "a", "c", voteRequest(1, [0, 0]));
  flush(three, "a");
  assert.equal(
    sent(three, "a", "voteResponse").map(({ to, message }) => [to, message.granted]),
    [["c", true]],
  );
});

test("§3.8: after a restart, a node does not vote for another candidate of the same term", () => {
  const three = group();
  receive(three, "a", "b", voteRequest(1, [0, 0]));
  take(three, () => true);
  crash(three, "a");
  restart(three, "a");
  assert.equal([termOf(three, "a"), votedFor(three, "a")], [1, "b"]);
  receive(three, "a", "c", voteRequest(1, [0, 0]));
  assert.is(only(three, "a", "voteResponse").granted, false);
});

test("§3.8: a candidate's vote for itself counts only when it is durable, so that it cannot vote twice", () => {
  const three = group({ flushesOnDemand: true });
  timeOut(three, "a");
  deliver(three, ({ to }) => to === "b");
  deliver(three, ({ from }) => from === "b");
  assert.is(termOf(three, "a"), 1);
  assert.equal(sent(three, "a", "voteRequest"), [], "no vote is requested before that");
  // An unexpected vote and the completion of an older flush do not change this.
  receive(three, "a", "b", voteResponse(1, true));
  const { hardState } = member(three, "a").disk;
  step(three, "a", { type: "persisted", hardState, replacements: 0, lastIndex: logIndex(0), lastTerm: term(0) });
  assert.is(role(three, "a"), "candidate");
  crash(three, "a");
  restart(three, "a");
  assert.equal([termOf(three, "a"), votedFor(three, "a")], [0, null]);
});

test("§3.8: the term is durable, so that a restarted node rejects requests of an older leader", () => {
  const three = group();
  receive(three, "a", "b", appendRequest(5));
  take(three, () => true);
  crash(three, "a");
  restart(three, "a");
  receive(three, "a", "c", appendRequest(4, { entries: [4] }));
  assert.equal([only(three, "a", "appendResponse").term, logOf(three, "a")], [5, []]);
});

test("§3.8: an entry counts only when it is durable, on followers and on the leader", () => {
  const three = groupLedBy("a", { flushesOnDemand: true });
  for (let turn = 0; turn < 6 && committed(three, "a") < 1; turn += 1) {
    for (const id of ["a", "b", "c"]) flush(three, id);
    stabilize(three);
  }
  propose(three, "a", acquire("x"));
  deliver(three, ({ to }) => to === "b");
  stabilize(three, ["a", "b"]);
  assert.is(committed(three, "a"), 1, "two nodes have the entry, but it is not durable on either");
  flush(three, "b");
  stabilize(three, ["a", "b"]);
  assert.is(committed(three, "a"), 1, "it is durable on one of three nodes");
  flush(three, "a");
  assert.is(committed(three, "a"), 2);
});

test("§3.8: a restarted node learns the commit index from the leader and applies its log again", () => {
  const three = groupLedBy("a");
  propose(three, "a", acquire("x"));
  stabilize(three);
  heartbeat(three, "a");
  assert.is(applied(three, "b"), 2);
  crash(three, "b");
  restart(three, "b");
  assert.equal([committed(three, "b"), applied(three, "b"), tokens(three, "b")], [0, 0, []]);
  heartbeat(three, "a");
  assert.equal([committed(three, "b"), applied(three, "b"), tokens(three, "b")], [2, 2, [["x", 1]]]);
});

test("§3.8: a node always restarts as a follower", () => {
  const three = groupLedBy("a");
  crash(three, "a");
  restart(three, "a");
  assert.equal([role(three, "a"), termOf(three, "a"), member(three, "a").raft.leader], ["follower", 1, null]);
  assert.equal(three.wire, []);
});

test("§3.8: a replaced entry is replaced on disk before the response is sent", () => {
  const three = group({ logs: { a: [1, 2, 2] }, flushesOnDemand: true });
  receive(three, "a", "b", appendRequest(3, { after: [1, 1], entries: [3] }));
  crash(three, "a");
  assert.equal([diskOf(three, "a"), three.wire], [[1, 2, 2], []]);
  restart(three, "a");
  receive(three, "a", "b", appendRequest(3, { after: [1, 1], entries: [3] }));
  flush(three, "a");
  assert.equal(diskOf(three, "a"), [1, 3]);
  assert.is(only(three, "a", "appendResponse").matchIndex, 2);
});

test.run();
