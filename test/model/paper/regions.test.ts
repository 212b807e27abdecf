// Raft with quorums across several regions: which node can become leader, when an entry is committed, and which node
// learns of it first. In "a b c | d e f", nodes a, b and c are in one region, d, e and f in another.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Command } from "../../../src/actors/core/messages.ts";
import { nodeId, regionId } from "../../../src/actors/core/scalars.ts";
import { appendRequest, confirm, preVoteRequest, preVoteResponse } from "../../server/actors/raft/build.ts";
import { introductionOf } from "../sim/machines/disk-contents.ts";
import {
  applied,
  campaign,
  check,
  committed,
  connect,
  crash,
  deliver,
  deliverAll,
  flush,
  type Group,
  group,
  groupLedBy,
  heartbeat,
  member,
  only,
  propose,
  receive,
  role,
  type Sent,
  sent,
  stabilize,
  step,
  take,
  termOf,
  timeOut,
} from "./group.ts";
import { acquire, flushed, rejection } from "./messages.ts";

const test = suite("paper/regions");

const nine = { regions: "a b c | d e f | g h i" } as const;
const three = { regions: "a | b | c" } as const;

/** The messages in flight, for example "appendRequest a→b". */
const onTheWire = (cluster: Group): string[] =>
  cluster.wire.map(({ from, to, message }) => `${message.type} ${from}→${to}`);

test("a leader needs a majority of the nodes in a majority of regions, including its own region", () => {
  const cases: [among: string, isElected: boolean][] = [
    ["a b d e", true],
    ["a c h i", true],
    ["a b c d g", false],
    ["a b c", false],
    ["a d e g h", false],
    ["a d e f g h i", false],
  ];
  for (const [among, isElected] of cases) {
    const cluster = group(nine);
    campaign(cluster, "a", among.split(" "));
    assert.is(role(cluster, "a") === "leader", isElected, among);
  }
});

test("an entry is committed when majorities in a majority of regions have it", () => {
  const cases: [among: string, isCommitted: boolean][] = [
    ["a b d e", true],
    ["a d e g h", true],
    ["a b c d g", false],
    ["a b c", false],
  ];
  for (const [among, isCommitted] of cases) {
    const cluster = groupLedBy("a", nine);
    propose(cluster, "a", acquire("x"));
    stabilize(cluster, among.split(" "));
    assert.is(committed(cluster, "a"), isCommitted ? 2 : 1, among);
  }
});

/** An acquire request that the gateway of `id` has forwarded to the leader. */
const forwardedBy = (id: string): Command => ({ ...acquire("x"), forwarded: { gateway: id, attempt: 1 } });

/** Excludes messages from other regions to the leader `a`, which stay in flight. */
const isNotReturning = ({ from, to }: Sent): boolean => to !== "a" || from === "b" || from === "c";

test("a follower in another region applies an entry before the leader knows that it is committed", () => {
  for (const regions of [nine, three, { regions: "a | b" }]) {
    const cluster = groupLedBy("a", regions);
    const far = regions === nine ? "d" : "b";
    propose(cluster, "a", forwardedBy(far));
    deliverAll(cluster, regions === nine ? isNotReturning : ({ to }) => to !== "a");
    assert.equal([committed(cluster, "a"), applied(cluster, far)], [1, 2], regions.regions);
    assert.is(member(cluster, far).results.get("x")?.type, "granted");
  }
});

test("a follower counts only durable entries, in the leader's region and in its own", () => {
  const cases: [flushes: string, isCommitted: boolean][] = [
    ["a b d e", true],
    ["a b e f", true],
    ["a b d", false],
    ["a b e", false],
    ["a d e f", false],
  ];
  for (const [flushes, isCommitted] of cases) {
    const cluster = groupLedBy("a", nine);
    cluster.host.flushesOnDemand = true;
    propose(cluster, "a", acquire("x"));
    deliverAll(cluster, isNotReturning);
    for (const id of flushes.split(" ")) flush(cluster, id);
    deliverAll(cluster, isNotReturning);
    assert.is(committed(cluster, "d"), isCommitted ? 2 : 1, flushes);
  }
});

test("a follower commits by itself only entries of the current term (§5.4.2)", () => {
  const cluster = group({ ...three, logs: { a: [1], b: [1], c: [1] } });
  receive(cluster, "b", "a", appendRequest(2, { after: [1, 1] }));
  receive(cluster, "b", "a", flushed(2, 1));
  assert.is(committed(cluster, "b"), 0);
  receive(cluster, "b", "a", appendRequest(2, { after: [1, 1], entries: [2] }));
  receive(cluster, "b", "a", flushed(2, 2));
  assert.is(committed(cluster, "b"), 2);
});

test("a follower resets the flushed indexes of other nodes when the term changes", () => {
  const cluster = group(three);
  receive(cluster, "b", "a", appendRequest(1, { entries: [1] }));
  receive(cluster, "b", "a", flushed(1, 9));
  receive(cluster, "b", "c", appendRequest(2, { after: [1, 1], entries: [2] }));
  receive(cluster, "b", "a", flushed(1, 9));
  assert.is(committed(cluster, "b"), 1);
});

test("a read waits for entries that are committed, even if only a follower knows it (§6.4)", () => {
  const cluster = groupLedBy("a", three);
  propose(cluster, "a", forwardedBy("b"));
  deliverAll(cluster, ({ to }) => to === "b");
  assert.is(member(cluster, "b").results.get("x")?.type, "granted");
  const held = take(cluster, () => true);
  check(cluster, "a", "x");
  step(cluster, "a", { type: "read", queries: [confirm(7)] });
  // This response confirms the round, but does not acknowledge the entry.
  receive(cluster, "a", "b", rejection(1, 1));
  assert.is(member(cluster, "a").results.get("check x"), undefined);
  cluster.wire.push(...held);
  stabilize(cluster);
  assert.is(member(cluster, "a").results.get("check x")?.type, "locked");
  assert.equal(member(cluster, "a").confirmed, [7]);
});

test("with more than three regions the leader announces a commit at once", () => {
  const cluster = groupLedBy("a", { regions: "a b | c | d | e" });
  heartbeat(cluster, "a");
  propose(cluster, "a", acquire("x"));
  deliver(cluster, ({ to }) => to !== "a");
  assert.is(committed(cluster, "c"), 1);
  deliver(cluster, ({ to }) => to === "a");
  assert.equal(onTheWire(cluster), ["appendRequest a→c", "appendRequest a→d", "appendRequest a→e"]);
  stabilize(cluster);
  assert.is(committed(cluster, "c"), 2);
});

test("with one region an entry costs one request and one response for each follower", () => {
  const cluster = groupLedBy("a");
  propose(cluster, "a", acquire("x"));
  assert.equal(onTheWire(cluster), ["appendRequest a→b", "appendRequest a→c"]);
  deliver(cluster, () => true);
  assert.equal(onTheWire(cluster), ["appendResponse b→a", "appendResponse c→a"]);
  deliver(cluster, () => true);
  assert.equal(onTheWire(cluster), []);
});

test("a region whose members are unknown counts as down", () => {
  const cluster = group({ ...three, connectsOnDemand: true });
  campaign(cluster, "a");
  assert.is(role(cluster, "a"), "candidate");
  for (const id of ["a", "b", "c"]) connect(cluster, id);
  campaign(cluster, "a");
  assert.is(role(cluster, "a"), "leader");
});

test("a leader replicates its log to members that it learns of during its term", () => {
  const cluster = group({ ...three, connectsOnDemand: true });
  for (const id of ["a", "b", "c"]) {
    const [region, members] = id === "a" ? (["r1", ["b"]] as const) : (["r0", ["a"]] as const);
    step(cluster, id, { type: "founders", region: regionId(region), members: members.map(nodeId) });
    step(cluster, id, { type: "introduced", introduction: introductionOf(nodeId(members[0]), regionId(region)) });
  }
  campaign(cluster, "a");
  propose(cluster, "a", acquire("x"));
  stabilize(cluster);
  assert.equal([committed(cluster, "a"), committed(cluster, "c")], [2, 0]);
  connect(cluster, "a");
  // The leader adds c as a learner, records its data directory, and makes it a voter.
  for (let count = 0; count < 5; count += 1) heartbeat(cluster, "a");
  assert.equal([committed(cluster, "a"), committed(cluster, "c")], [5, 5]);
  assert.equal(member(cluster, "c").raft.electorate.get(regionId("r2")), ["c"]);
});

test("if two nodes send PreVote requests at the same time, only one starts an election", () => {
  const cluster = group({ regions: "a | b | c" });
  crash(cluster, "c");
  cluster.now += 500;
  timeOut(cluster, "a");
  timeOut(cluster, "b");
  stabilize(cluster);
  assert.equal([role(cluster, "a"), role(cluster, "b")], ["leader", "follower"]);
  assert.equal([termOf(cluster, "a"), termOf(cluster, "b")], [1, 1]);
});

test("if two nodes send PreVote requests at the same time, the one with the better log starts an election", () => {
  const cluster = group({ regions: "a | b | c", logs: { a: [1, 1], b: [1, 2] } });
  crash(cluster, "c");
  cluster.now += 500;
  timeOut(cluster, "a");
  timeOut(cluster, "b");
  stabilize(cluster);
  assert.equal([role(cluster, "a"), role(cluster, "b")], ["follower", "leader"]);
});

test("a node whose PreVote was denied grants the PreVote of another node", () => {
  const cluster = group({ voters: ["a", "b", "c"] });
  cluster.now += 500;
  timeOut(cluster, "a");
  receive(cluster, "a", "b", preVoteResponse(0, false));
  assert.is(role(cluster, "a"), "candidate");
  take(cluster, () => true);
  receive(cluster, "a", "b", preVoteRequest(1, [0, 0]));
  assert.is(only(cluster, "a", "preVoteResponse").granted, true);
});

test("each region has its own range of election timeouts, and LEADER_REGIONS have the shortest", () => {
  const cases: [leaderRegions: string[], spans: [number, number][]][] = [
    [
      [],
      [
        [500, 750],
        [750, 1000],
      ],
    ],
    [
      ["r1"],
      [
        [750, 1000],
        [500, 750],
      ],
    ],
  ];
  for (const [leaderRegions, spans] of cases) {
    const cluster = group({ regions: "a | b", leaderRegions });
    const timers = ["a", "b"].map((id) => member(cluster, id).timers.get("election"));
    assert.equal(
      timers.map((timer) => [timer?.min, timer?.max]),
      spans,
    );
  }
});

test("a leader that stops transfers its leadership to a region with a majority, preferably its own (§3.10)", () => {
  const cases: [regions: string, down: string, transferee: string][] = [
    ["a b c | d e f | g h i", "", "b"],
    ["a b c | d e f | g h i", "b", "d"],
    ["a b | c d | e", "", "c"],
    ["a b", "", "b"],
  ];
  for (const [regions, down, transferee] of cases) {
    const cluster = groupLedBy("a", { regions });
    heartbeat(cluster, "a");
    for (const id of down) crash(cluster, id);
    cluster.now += 500;
    heartbeat(cluster, "a");
    step(cluster, "a", { type: "transferLeadership" });
    assert.equal(
      sent(cluster, "a", "timeoutNow").map(({ to }) => to),
      [transferee],
      regions,
    );
    stabilize(cluster);
    assert.is(role(cluster, transferee), "leader");
  }
});

test("a leader that stops transfers its leadership to a region of LEADER_REGIONS if one has a majority", () => {
  const cases: [regions: string, down: string, transferee: string][] = [
    ["a | b | c", "", "c"],
    ["a b c | d e f | g h i", "", "g"],
    ["a b c | d e f | g h i", "hi", "b"],
  ];
  for (const [regions, down, transferee] of cases) {
    const cluster = groupLedBy("a", { regions, leaderRegions: ["r2"] });
    for (const id of down) crash(cluster, id);
    cluster.now += 500;
    heartbeat(cluster, "a");
    step(cluster, "a", { type: "transferLeadership" });
    stabilize(cluster);
    assert.is(role(cluster, transferee), "leader", `${regions} without ${down}`);
  }
});

test("a leader transfers its leadership to the most up-to-date of the given nodes", () => {
  const cluster = groupLedBy("a", nine);
  propose(cluster, "a", acquire("x"));
  stabilize(cluster, ["a", "b", "c", "d", "e"]);
  step(cluster, "a", { type: "transfer", to: ["f", "e", "g"].map(nodeId) });
  stabilize(cluster);
  assert.is(role(cluster, "e"), "leader");
});

test.run();
