// The time of day that a leader gives its entries.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, term, wallTime } from "../../../../src/actors/core/scalars.ts";
import { wallTimeLevel } from "../../../../src/actors/formats/members.ts";
import { raft, receiveAt } from "../../../../src/actors/raft/receive.ts";
import { appendMembership } from "../../../../src/actors/raft/replication.ts";
import { at, command, leader, leading } from "./build.ts";
import { membershipOf } from "./members.ts";

const test = suite("actors/raft: logged times");

const membersAt = (level: number) => ({ ...membershipOf([..."abc"]), level });

function leaderAt(level: number) {
  const state = leader({ log: [1], commitIndex: 1 });
  state.log.memberships = [{ index: logIndex(0), term: term(0), membership: membersAt(level) }];
  state.wallOffset = 5000;
  return state;
}

const cases: Record<string, { level?: number; clock?: number; logged: number | undefined }> = {
  "an entry has the time that the host reads, not that of the last flush": { clock: 9000, logged: 9000 },
  "without that, the time counts from the last flush, in whole milliseconds": { logged: 5010 },
  "a time before 1970, which cannot be encoded, is logged as 0": { clock: -1, logged: 0 },
  "an entry has no time while a member could not read it": { level: wallTimeLevel - 1, clock: 9000, logged: undefined },
};

for (const [name, { level = wallTimeLevel, clock, logged }] of Object.entries(cases)) {
  test(name, () => {
    const state = leaderAt(level);
    const timeout = { type: "timeout", timer: "append" } as const;
    raft.receive(state, { type: "propose", commands: [command("x")] }, at(10));
    if (clock === undefined) raft.receive(state, timeout, at(10.25));
    else receiveAt(state, timeout, at(10.25), wallTime(clock));
    assert.equal(
      state.log.entries.slice(1).map(({ loggedAt }) => loggedAt),
      [logged],
    );
  });
}

test("the entry that raises the level is the first with a time", () => {
  const state = leaderAt(wallTimeLevel - 1);
  for (const level of [wallTimeLevel - 1, wallTimeLevel])
    appendMembership(state, leading(state), membersAt(level), at(10));
  assert.equal(
    state.log.entries.slice(1).map(({ loggedAt }) => loggedAt),
    [undefined, 5010],
  );
});

test.run();
