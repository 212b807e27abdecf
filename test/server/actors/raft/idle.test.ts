// The heartbeats of a leader that has nothing to replicate.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { setTimer } from "../../../../src/actors/core/actor.ts";
import { logIndex, millis } from "../../../../src/actors/core/scalars.ts";
import { raft } from "../../../../src/actors/raft/receive.ts";
import type { RaftEffect, RaftState } from "../../../../src/actors/raft/state.ts";
import { at, command, leader } from "./build.ts";

const test = suite("actors/raft: idle leader");

function leaderWith(options: Parameters<typeof leader>[0]): RaftState {
  const state = leader({ log: [1, 1], commitIndex: 2, ...options });
  return { ...state, config: { ...state.config, node: { ...state.config.node, idleHeartbeatMs: millis(100) } } };
}

const heartbeatTimers = (effects: readonly RaftEffect[]): RaftEffect[] =>
  effects.filter((effect) => effect.type === "setTimer" && effect.timer === "heartbeat");

const beat = (state: RaftState): RaftEffect[] =>
  heartbeatTimers(raft.receive(state, { type: "timeout", timer: "heartbeat" }, at(1)));

function write(state: RaftState): RaftEffect[] {
  raft.receive(state, { type: "propose", commands: [command("x")] }, at(2));
  return heartbeatTimers(raft.receive(state, { type: "timeout", timer: "append" }, at(2)));
}

for (const [name, options, intervalMs] of [
  ["every follower has the whole committed log", {}, 100],
  ["a follower lacks an entry", { matched: { c: 1 } }, 50],
  ["an entry is not committed", { commitIndex: 1, matched: { b: 1, c: 1 } }, 50],
] as const) {
  test(`the next heartbeat follows after ${intervalMs} ms if ${name}`, () => {
    assert.equal(beat(leaderWith(options)), [setTimer("heartbeat", millis(intervalMs))]);
  });
}

test("the first write of an idle leader brings the next heartbeat forward, and later ones do not postpone it", () => {
  const state = leaderWith({});
  beat(state);
  assert.equal(write(state), [setTimer("heartbeat", millis(25))]);
  state.durableIndex = logIndex(3);
  assert.equal(write(state), []);
  assert.is(state.log.entries.length, 4);
  assert.equal(beat(state), [setTimer("heartbeat", millis(50))]);
});

test.run();
