// The commit index of a request that may have been delayed on its way to the node.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex } from "../../../../src/actors/core/scalars.ts";
import { committedAt, marksMax, noteCommitted } from "../../../../src/actors/gateway/commit-history.ts";
import { gateway } from "../../../../src/actors/gateway/receive.ts";
import {
  acquireAll,
  applied,
  at,
  deadlineTimer,
  expect,
  gatewayAfter,
  leading,
  proposed,
  request,
} from "./builders.ts";

const test = suite("actors/gateway: commit history");
const write = acquireAll("x");

for (const [name, sentAfter, committedAtArrival] of [
  ["before the node knew any index", -1, 0],
  ["before the next entry", 999, 7],
  ["between two entries", 30_000, 20],
  ["after the last entry", 60_000, 50],
] as const) {
  test(`a delayed write has the index of the moment when it may have been sent: ${name}`, () => {
    const state = gatewayAfter(...leading);
    gateway.receive(state, applied(20), at(1_000));
    gateway.receive(state, applied(50), at(60_000));
    const delayed = { ...request(1, write, { id: "r" }), sentAfter: at(sentAfter) };
    expect(state, 70_000, delayed, [deadlineTimer(5_000), proposed({ id: "r", write, committedAtArrival })]);
  });
}

test("a write without a request id has no other copy, so its delay does not matter", () => {
  const state = gatewayAfter(...leading);
  const delayed = { ...request(1, write), sentAfter: at(-1) };
  gateway.receive(state, delayed, at(70_000));
  assert.is(state.pending.values()[0]?.committedAtArrival, 7);
});

test("the history is bounded, outlasts the brief outcomes, and gives no index for an earlier moment", () => {
  const state = gatewayAfter();
  for (let ms = 1; ms <= 200_000; ms++) noteCommitted(state, logIndex(ms), at(ms));
  assert.is(state.commitMarks.length, marksMax);
  assert.equal([committedAt(state, at(100_000)), committedAt(state, at(90_000))], [100_000, 0]);
});

test.run();
