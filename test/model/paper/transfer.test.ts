import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, term } from "../../../src/actors/core/scalars.ts";
import { voteRequest } from "../../server/actors/raft/build.ts";
import {
  committed,
  deliver,
  type Group,
  groupLedBy,
  heartbeat,
  logOf,
  propose,
  receive,
  role,
  sent,
  stabilize,
  step,
  take,
  termOf,
  timeOut,
} from "./group.ts";
import { acquire } from "./messages.ts";

const test = suite("paper/leadership transfer");

const transferLeadership = (three: Group, id: string) => step(three, id, { type: "transferLeadership" });

test("§3.10: the leader sends timeoutNow only when the log of the transferee is up to date", () => {
  const three = groupLedBy("a");
  propose(three, "a", acquire("x"));
  take(three, () => true);
  transferLeadership(three, "a");
  assert.equal(sent(three, "a", "timeoutNow"), []);
  timeOut(three, "a", "heartbeat");
  deliver(three, ({ to }) => to === "b");
  deliver(three, ({ from }) => from === "b");
  deliver(three, ({ to }) => to === "b");
  deliver(three, ({ from }) => from === "b");
  assert.equal(sent(three, "a", "timeoutNow"), [
    { to: "b", message: { type: "timeoutNow", term: term(1), lastIndex: logIndex(2) } },
  ]);
});

test("§3.10: the transferee starts an election at once, without PreVote, and wins", () => {
  const three = groupLedBy("a");
  transferLeadership(three, "a");
  deliver(three, ({ message }) => message.type === "timeoutNow");
  assert.equal([role(three, "b"), termOf(three, "b")], ["candidate", 2]);
  stabilize(three);
  assert.equal(
    ["a", "b", "c"].map((id) => role(three, id)),
    ["follower", "leader", "follower"],
  );
  assert.is(committed(three, "b"), 2);
});

test("§3.10: voters that hear from the leader vote only in an election with the transfer flag", () => {
  const three = groupLedBy("a");
  receive(three, "c", "b", voteRequest(2, [1, 1]));
  assert.equal(three.wire, []);
  receive(three, "c", "b", voteRequest(2, [1, 1], { transfer: true }));
  assert.is(sent(three, "c", "voteResponse")[0]?.message.granted, true);
});

test("§3.10: a delayed timeoutNow has no effect", () => {
  const three = groupLedBy("a");
  transferLeadership(three, "a");
  const late = take(three, ({ message }) => message.type === "timeoutNow");
  timeOut(three, "a", "transfer");
  propose(three, "a", acquire("x"));
  stabilize(three);
  three.wire = late;
  stabilize(three);
  assert.equal(
    ["a", "b"].map((id) => [role(three, id), termOf(three, id)]),
    [
      ["leader", 1],
      ["follower", 1],
    ],
  );
});

test("§3.10: the transferee is the follower with the most up-to-date log", () => {
  const three = groupLedBy("a");
  propose(three, "a", acquire("x"));
  stabilize(three, ["a", "c"]);
  transferLeadership(three, "a");
  stabilize(three);
  assert.equal([role(three, "c"), logOf(three, "c")], ["leader", [1, 1, 2]]);
  heartbeat(three, "c");
  assert.equal(logOf(three, "b"), [1, 1, 2]);
});

test.run();
