// A cluster takes no first token from a clock that has not been set.

import { deepEqual } from "node:assert/strict";
import { send, setTimer } from "../../../../src/actors/core/actor.ts";
import type { NodeConfig } from "../../../../src/actors/core/config.ts";
import { logIndex, term, wallTime } from "../../../../src/actors/core/scalars.ts";
import { clockCheckMs, listenMs, receiveAt } from "../../../../src/actors/founding/receive.ts";
import { clockUnset, start } from "../../../../src/actors/founding/state.ts";
import { suite } from "../../../support/suite.ts";
import { configOf } from "../config.ts";

const test = suite("founding/clock");

const [unset, set] = [wallTime(Date.UTC(2024, 11, 31)), wallTime(Date.UTC(2025, 0, 2))];
const waiting = (waitingReason: string | null, isMember = false) =>
  send("clients", { type: "cluster", uid: null, isMember, waitingReason });
const mayVote = send("raft", { type: "founding", isAllowed: true });

function loaded(node: Partial<NodeConfig>, index = 0) {
  const state = start(configOf({ node: { founding: "afterAsking", peerAddresses: [], ...node } }));
  const since = { index: logIndex(index), term: term(index) };
  const effects = receiveAt(state, { type: "members", membership: null, directory: "", since }, unset);
  const timeout = (timer: "listen" | "clock", time = unset) => receiveAt(state, { type: "timeout", timer }, time);
  return { effects, timeout };
}

for (const [name, node] of [
  ["a node", {}],
  ["a node for development", { founding: "atOnce" }],
  ["a restored node", { isRestored: true }],
] as const) {
  test(`${name} creates its cluster only when its clock has been set, and says so`, () => {
    const { effects, timeout } = loaded({ ...node, counter: 0 });
    const notice = send("peers", { type: "notice", notice: "clockUnset", peer: "" } as const);
    deepEqual(effects, [waiting(clockUnset), setTimer("listen", listenMs), setTimer("clock", clockCheckMs), notice]);
    deepEqual([timeout("listen"), timeout("clock")], [[], [setTimer("clock", clockCheckMs)]]);
    deepEqual(timeout("clock", set), [mayVote, waiting(null)]);
  });
}

test("a clock that is set early does not shorten the listening", () => {
  const { timeout } = loaded({ counter: 0 });
  deepEqual([timeout("clock", set), timeout("listen", set)], [[waiting(null)], [mayVote]]);
});

test("a cluster that counts from 1, and a member of a cluster, need no clock", () => {
  deepEqual(loaded({}).timeout("listen"), [mayVote]);
  deepEqual(loaded({ counter: 0 }, 1).effects, [waiting(null, true)]);
});

test.run();
