// A node is ready only when its lock table has applied what was committed when the leader became known.

import * as assert from "uvu/assert";
import { millis, nodeId, term } from "../../../../src/actors/core/scalars.ts";
import type { ClusterStatus } from "../../../../src/actors/formats/operations.ts";
import { newReadiness } from "../../../../src/transport/api/readiness.ts";
import { suite } from "../../../support/suite.ts";

const test = suite("transport/api/readiness");

const following = (leader: string | null): ClusterStatus => ({
  role: "follower",
  term: term(1),
  leader: leader === null ? null : nodeId(leader),
  leaderAddress: null,
  leaderReachable: leader !== null,
});

const applying = "this node is applying its log";

function start(hasRegions: boolean) {
  let requests = 0;
  const readiness = newReadiness({
    leaderWaitMs: millis(60_000),
    hasRegions: () => hasRegions,
    onChange: () => undefined,
    catchUp: () => {
      requests += 1;
    },
  });
  return { readiness, seen: () => [readiness.problem(), requests] };
}

for (const hasRegions of [false, true]) {
  test(`a node is not ready before it has applied its log (regions: ${hasRegions})`, () => {
    const { readiness, seen } = start(hasRegions);
    readiness.update(following("b"));
    assert.equal(seen(), [applying, 1]);
    // Under load, the lock table is always a little behind. So the node asks only once.
    readiness.update(following("c"));
    readiness.caughtUp();
    assert.equal(seen(), [null, 1]);
  });
}

test("a node that was cut off catches up before it is ready again", () => {
  const { readiness, seen } = start(false);
  readiness.update(following("b"));
  readiness.caughtUp();
  readiness.update(following(null));
  readiness.update(following("c"));
  assert.equal(seen(), [applying, 2]);
  readiness.caughtUp();
  assert.equal(seen(), [null, 2]);
});

test("the response to a request from before the leader was lost does not make a node ready", () => {
  const { readiness, seen } = start(false);
  for (const leader of ["b", null, "c", null, "b"]) readiness.update(following(leader));
  assert.equal(seen(), [applying, 1]);
  readiness.caughtUp();
  assert.equal(seen(), [applying, 2]);
  readiness.update(following(null));
  readiness.caughtUp();
  assert.equal(seen(), ["no leader is known", 2]);
});

test("a node that stops does not become ready", () => {
  const { readiness, seen } = start(false);
  readiness.update(following("b"));
  readiness.stop();
  readiness.caughtUp();
  assert.equal(seen(), ["the node is stopping", 1]);
});

test.run();
