import { suite } from "uvu";
import * as assert from "uvu/assert";
import {
  committed,
  deliver,
  diskOf,
  flush,
  groupLedBy,
  heartbeat,
  logOf,
  propose,
  sent,
  stabilize,
  take,
} from "./group.ts";
import { acquire } from "./messages.ts";

const test = suite("paper/building for performance");

test("§10.2.1: an entry on the disks of a majority is committed, even if the leader has not flushed it", () => {
  const three = groupLedBy("a");
  three.host.flushesOnDemand = true;
  propose(three, "a", acquire("x"));
  for (const id of ["b", "c"]) {
    deliver(three, ({ to }) => to === id);
    flush(three, id);
  }
  deliver(three, ({ to }) => to === "a");
  assert.equal([diskOf(three, "a"), committed(three, "a")], [[1], 2]);
});

test("§10.2.2: a leader sends the next entries without waiting for the response to earlier ones", () => {
  const three = groupLedBy("a");
  propose(three, "a", acquire("x"));
  propose(three, "a", acquire("y"));
  assert.equal(
    sent(three, "a", "appendRequest")
      .filter(({ to }) => to === "b")
      .map(({ message }) => [message.previousIndex, message.entries.length]),
    [
      [1, 1],
      [2, 1],
    ],
  );
  stabilize(three);
  assert.is(committed(three, "a"), 3);
});

test("§10.2.2: the number of requests in flight to a follower is limited", () => {
  const three = groupLedBy("a");
  for (let at = 0; at < 10; at += 1) propose(three, "a", acquire(`x${at}`));
  assert.is(sent(three, "a", "appendRequest").filter(({ to }) => to === "b").length, 2);
  stabilize(three);
  assert.is(committed(three, "a"), 11);
});

test("§10.2.2: a leader resends requests that arrived out of order and were rejected", () => {
  const three = groupLedBy("a");
  propose(three, "a", acquire("x"));
  propose(three, "a", acquire("y"));
  three.wire = three.wire.reverse();
  stabilize(three);
  heartbeat(three, "a");
  for (const id of ["a", "b", "c"]) assert.equal([logOf(three, id), committed(three, id)], [[1, 1, 1], 3], id);
});

test("§10.2.2: after a lost request, a leader sends one request at a time until it knows where the logs match", () => {
  const three = groupLedBy("a");
  propose(three, "a", acquire("x"));
  take(three, () => true);
  propose(three, "a", acquire("y"));
  deliver(three, ({ to }) => to === "b");
  // After the rejection the leader probes the log of b. New entries wait.
  deliver(three, ({ from }) => from === "b");
  propose(three, "a", acquire("z"));
  assert.equal(
    sent(three, "a", "appendRequest")
      .filter(({ to }) => to === "b")
      .map(({ message }) => [message.previousIndex, message.entries.length]),
    [[1, 2]],
  );
  stabilize(three);
  heartbeat(three, "a");
  assert.equal(logOf(three, "b"), [1, 1, 1, 1]);
});

test.run();
