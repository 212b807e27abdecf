import { suite } from "uvu";
import * as assert from "uvu/assert";
import {
  applied,
  campaign,
  committed,
  group,
  groupLedBy,
  heartbeat,
  logOf,
  member,
  propose,
  role,
  sent,
  stabilize,
  take,
  termOf,
  tokens,
} from "./group.ts";
import { acquire } from "./messages.ts";

const test = suite("paper/log");

test("§3.5: an entry that is replicated to a majority is committed, with all entries before it", () => {
  const five = groupLedBy("a", { voters: ["a", "b", "c", "d", "e"] });
  propose(five, "a", acquire("x"), acquire("y"));
  propose(five, "a", acquire("z"));
  stabilize(five, ["a", "b", "c"]);
  assert.equal([committed(five, "a"), applied(five, "a")], [4, 4]);
  assert.equal(tokens(five, "a"), [
    ["x", 1],
    ["y", 2],
    ["z", 3],
  ]);
});

test("§3.5: followers learn the commit index from the leader's next request", () => {
  const three = groupLedBy("a");
  propose(three, "a", acquire("x"));
  stabilize(three);
  assert.is(committed(three, "b"), 1);
  propose(three, "a", acquire("y"));
  assert.is(sent(three, "a", "appendRequest")[0]?.message.commitIndex, 2);
  stabilize(three);
  assert.is(committed(three, "b"), 2);
});

test("§3.5: a leader retries until every follower has every entry, even after the client has its response", () => {
  const three = groupLedBy("a");
  propose(three, "a", acquire("x"));
  stabilize(three, ["a", "b"]);
  assert.is(member(three, "a").results.get("x")?.type, "granted");
  assert.equal(logOf(three, "c"), [1]);
  heartbeat(three, "a");
  heartbeat(three, "a");
  assert.equal(logOf(three, "c"), [1, 1]);
  assert.is(applied(three, "c"), 2);
});

// Figure 3.6: possible logs of the followers when the leader of term 8 is elected.
const figure36: Readonly<Record<string, readonly number[]>> = {
  l: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6],
  a: [1, 1, 1, 4, 4, 5, 5, 6, 6],
  b: [1, 1, 1, 4],
  c: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
  d: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
  e: [1, 1, 1, 4, 4, 4, 4],
  f: [1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
};

test("§3.5, figure 3.6: a leader repairs logs that lack entries, have extra entries, or both", () => {
  const voters = ["l", "a", "b", "c", "d", "e", "f"];
  const terms = Object.fromEntries(voters.map((id) => [id, 7]));
  const seven = group({ voters, logs: figure36, terms });
  campaign(seven, "l", ["l", "a", "b", "e", "f"]);
  assert.equal([role(seven, "l"), termOf(seven, "l")], ["leader", 8]);
  heartbeat(seven, "l");
  heartbeat(seven, "l");
  const complete = [...(figure36.l ?? []), 8];
  for (const id of voters) assert.equal(logOf(seven, id), complete, id);
  for (const id of voters) assert.is(committed(seven, id), complete.length, id);
});

test("§3.7: append requests are idempotent", () => {
  const three = groupLedBy("a");
  propose(three, "a", acquire("x"));
  const requests = take(three, ({ to }) => to === "b");
  three.wire = [...requests, ...requests, ...requests];
  stabilize(three);
  assert.equal(logOf(three, "b"), [1, 1]);
  assert.is(committed(three, "a"), 2);
});

test.run();
