// Timers that are late because the node itself was paused.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { setTimer } from "../../../../src/actors/core/actor.ts";
import { millis } from "../../../../src/actors/core/scalars.ts";
import { raft } from "../../../../src/actors/raft/receive.ts";
import { appendRequest, appendResponse, at, expect, follower, leader, received } from "./build.ts";

const test = suite("actors/raft: pauses");

const late = (timer: "election" | "heartbeat", ms: number) => ({ type: "timeout", timer, lateBy: millis(ms) }) as const;

function following() {
  const state = follower({ term: 1, leader: "b" });
  raft.receive(state, received("b", appendRequest(1)), at(0));
  return state;
}

for (const [lateMs, graceMs] of [
  [150, 150],
  [4_000, 500],
] as const) {
  test(`a follower whose timer is ${lateMs} ms late waits ${graceMs} ms more for its leader`, () => {
    expect(following(), 700 + lateMs, late("election", lateMs), [setTimer("election", millis(graceMs))]);
  });
}

test("a follower campaigns if its timer has only an ordinary delay, or if it knows no leader", () => {
  for (const [state, lateMs] of [
    [following(), 100],
    [follower({ term: 1 }), 4_000],
  ] as const) {
    raft.receive(state, late("election", lateMs), at(700 + lateMs));
    assert.is(state.role.type, "candidate");
  }
});

test("a follower excuses a second late timer only if it has heard from its leader since the first", () => {
  for (const hasHeard of [true, false]) {
    const state = following();
    raft.receive(state, late("election", 4_000), at(4_700));
    if (hasHeard) raft.receive(state, received("b", appendRequest(1)), at(4_710));
    raft.receive(state, late("election", 4_000), at(9_400));
    assert.is(state.role.type, hasHeard ? "follower" : "candidate");
  }
});

/** A heartbeat timer with its time and delay, or the time of a follower's response. */
type Step = readonly [atMs: number, lateMs: number] | number;

// biome-ignore format: one case per line
const cases: readonly [name: string, steps: readonly Step[], role: string][] = [
  ["stays after a pause", [[4_000, 3_950], [4_499, 0]], "leader"],
  ["stays if the responses are overdue only after the late timer", [[950, 900], [1_100, 0]], "leader"],
  ["stays after a second pause if a quorum has responded between them", [[4_000, 3_950], 4_490, [4_500, 0], [9_000, 4_450]], "leader"],
  ["steps down if nobody responds after a pause", [[4_000, 3_950], [4_500, 0]], "follower"],
  ["steps down if its timer has only an ordinary delay", [[1_000, 100]], "follower"],
  ["gains no more time than it has missed", [[1_000, 150], [1_150, 0]], "follower"],
  ["steps down if its timers are always late, although a quorum responds", [[1_200, 1_150], 1_210, [2_400, 1_150]], "follower"],
  ["earns no second excuse without a quorum", [[4_000, 3_950], [4_050, 0], [8_000, 3_900]], "follower"],
];

for (const [name, steps, role] of cases) {
  test(`a leader ${name}`, () => {
    const state = leader({ term: 1, log: [1], commitIndex: 1 });
    for (const step of steps) {
      assert.is(state.role.type, "leader");
      if (typeof step === "number")
        raft.receive(state, received("b", appendResponse({ term: 1, matchIndex: 1 })), at(step));
      else raft.receive(state, late("heartbeat", step[1]), at(step[0]));
    }
    assert.is(state.role.type, role);
  });
}

test.run();
