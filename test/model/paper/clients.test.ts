import { suite } from "uvu";
import * as assert from "uvu/assert";
import { allOutcomes } from "../../../src/actors/lock/table/deduplication.ts";
import { confirm } from "../../server/actors/raft/build.ts";
import {
  campaign,
  check,
  crash,
  deliver,
  type Group,
  groupLedBy,
  heartbeat,
  logOf,
  member,
  propose,
  receive,
  role,
  sent,
  stabilize,
  step,
  take,
  tokens,
} from "./group.ts";
import { acquire, rejection } from "./messages.ts";

const test = suite("paper/clients");

const result = (of: Group, id: string, request: string) => member(of, id).results.get(request);

test("§6.2: a follower does not execute requests of clients, and reports the leader", () => {
  const three = groupLedBy("a");
  for (const id of ["b", "c"]) {
    propose(three, id, acquire("x"));
    check(three, id, "x");
    assert.equal([logOf(three, id), three.wire], [[1], []], id);
    assert.is(member(three, id).clusterStatus?.leader, "a", id);
  }
});

test("§6.3: a request is executed once even if its leader crashes and the client retries it", () => {
  const three = groupLedBy("a");
  propose(three, "a", acquire("x", "r"));
  deliver(three, ({ to }) => to === "b");
  crash(three, "a");
  take(three, () => true);
  campaign(three, "b", ["b", "c"]);
  assert.equal(tokens(three, "b"), [["x", 1]], "b has the entry, and commits it with its own noop");
  assert.not(member(three, "b").results.has("r"), "b did not propose it");
  propose(three, "b", acquire("x", "r"));
  stabilize(three, ["b", "c"]);
  const repeated = result(three, "b", "r");
  assert.equal([repeated?.type, repeated?.type === "granted" && repeated.token], ["granted", 1]);
  assert.equal(tokens(three, "b"), [["x", 1]]);
});

test("§6.3: every replica deduplicates the same requests, because the log determines the remembered outcomes", () => {
  const three = groupLedBy("a");
  for (const request of ["r", "s", "t", "r", "s"]) propose(three, "a", acquire("x", request));
  propose(three, "a", acquire("y", "s"));
  stabilize(three);
  heartbeat(three, "a");
  const outcomes = (id: string) => allOutcomes(member(three, id).lock.table.retries);
  assert.is(outcomes("a").length, 2);
  for (const id of ["b", "c"]) assert.equal([outcomes(id), tokens(three, id)], [outcomes("a"), tokens(three, "a")], id);
});

test("§6.4: a deposed leader serves no reads, even if it does not know its successor yet", () => {
  const three = groupLedBy("a");
  campaign(three, "b", ["b", "c"]);
  propose(three, "b", acquire("x"));
  stabilize(three, ["b", "c"]);
  assert.is(role(three, "a"), "leader");
  check(three, "a", "x");
  stabilize(three);
  assert.not(member(three, "a").results.has("check x"), '"free" would be stale');
  assert.is(role(three, "a"), "follower");
});

test("§6.4: every response in the leader's term confirms the leader, even if the logs do not match", () => {
  const three = groupLedBy("a");
  step(three, "a", { type: "read", queries: [confirm(7)] });
  const [heartbeatRequest] = sent(three, "a", "appendRequest");
  take(three, () => true);
  assert.is(heartbeatRequest?.message.round, 1);
  // The log of b does not match, but the response shows that b knows no newer leader.
  receive(three, "a", "b", rejection(1, 1));
  assert.equal(member(three, "a").confirmed, [7]);
});

test.run();
