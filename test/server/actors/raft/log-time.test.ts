// Log time: when `elapsed` entries are appended, and that log time is never faster than any clock.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { becomeLeader } from "../../../../src/actors/raft/leader.ts";
import { raft } from "../../../../src/actors/raft/receive.ts";
import type { RaftState } from "../../../../src/actors/raft/state.ts";
import { at, candidate, command, leader } from "./build.ts";

const test = suite("actors/raft: log time");

/** Proposes and appends a command on a disk that flushes at once. Returns the new `elapsed` spans in the log. */
function write(state: RaftState, now: number): (number | string)[] {
  const before = state.log.entries.length;
  raft.receive(state, { type: "propose", commands: [command("x")] }, at(now));
  raft.receive(state, { type: "timeout", timer: "append" }, at(now));
  state.durableIndex = (state.log.base.index + state.log.entries.length) as typeof state.durableIndex;
  return state.log.entries
    .slice(before)
    .map(({ command }) => (command.type === "elapsed" ? command.span : command.type));
}

test("an elapsed entry precedes the proposals if the last one is at least a second old", () => {
  const state = leader({ log: [1], commitIndex: 1 });
  assert.equal(write(state, 1000), ["write"]);
  // Clocks may be wrong by 1 %, and log time is never ahead of any.
  assert.equal(write(state, 2000), [1980, "write"]);
  assert.equal(write(state, 2500), ["write"]);
  assert.equal(write(state, 1_002_000), [990_000, "write"]);
});

test("no elapsed entry is appended without proposals", () => {
  const state = leader({ log: [1], commitIndex: 1 });
  raft.receive(state, { type: "timeout", timer: "append" }, at(50_000));
  assert.is(state.log.entries.length, 1);
});

test("a new leader counts only its own time, so that no time is counted twice", () => {
  const state = candidate({ log: [1], term: 2 });
  becomeLeader(state, at(60_000));
  state.durableIndex = 2 as typeof state.durableIndex;
  assert.equal(write(state, 60_900), ["write"]);
  assert.equal(write(state, 62_000), [1980, "write"]);
});

test.run();
