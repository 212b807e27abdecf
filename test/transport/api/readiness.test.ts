// A node is ready only when its lock table has applied what was committed when the leader became known.

import * as assert from "uvu/assert";
import { millis, nodeId, term } from "../../../src/actors/core/scalars.ts";
import type { ClusterStatus } from "../../../src/actors/formats/operations.ts";
import { newReadiness } from "../../../src/transport/api/readiness.ts";
import { suite } from "../../suite.ts";

const test = suite("transport/api/readiness");

const following = (leader: string | null): ClusterStatus => ({
  role: "follower",
  term: term(1),
  leader: leader === null ? null : nodeId(leader),
  leaderAddress: null,
  leaderReachable: leader !== null,
});

function start(hasRegions: boolean) {
  const node = { committed: 100, appliedIndex: 0, inspections: 0 };
  const readiness = newReadiness({
    leaderWaitMs: millis(60_000),
    hasRegions: () => hasRegions,
    onChange: () => undefined,
    inspectNode: async () => {
      node.inspections += 1;
      return { gateway: { committed: node.committed }, lock: { appliedIndex: node.appliedIndex } };
    },
  });
  const inspected = async (): Promise<void> => {
    for (const before = node.inspections; node.inspections === before; ) await new Promise(setImmediate);
    await new Promise(setImmediate);
  };
  return { node, readiness, inspected };
}

for (const hasRegions of [false, true]) {
  test(`a node is not ready before it has applied its log (regions: ${hasRegions})`, async () => {
    const { node, readiness, inspected } = start(hasRegions);
    readiness.update(following("b"));
    await inspected();
    assert.is(readiness.problem(), "this node is applying its log");
    // Under load, the lock table is always a little behind.
    Object.assign(node, { committed: 200, appliedIndex: 100 });
    await inspected();
    assert.is(readiness.problem(), null);
  });
}

test("a node that was cut off catches up before it is ready again", async () => {
  const { node, readiness, inspected } = start(false);
  readiness.update(following("b"));
  node.appliedIndex = 100;
  await inspected();
  readiness.update(following(null));
  node.committed = 500;
  readiness.update(following("c"));
  await inspected();
  assert.is(readiness.problem(), "this node is applying its log");
  readiness.stop();
});

test.run();
