// The founders of a cluster, before and after its first entry is committed.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Entry } from "../../../../src/actors/core/messages.ts";
import { logIndex, term } from "../../../../src/actors/core/scalars.ts";
import { becomeLeader } from "../../../../src/actors/raft/leader.ts";
import { raft } from "../../../../src/actors/raft/receive.ts";
import type { RaftEffect } from "../../../../src/actors/raft/state.ts";
import * as build from "./build.ts";
import { loaded, membershipOf } from "./members.ts";

const { appendRequest, appendResponse, at, received } = build;
const test = suite("actors/raft: founders");

test("a list of members is newer than others only when the cluster exists, however often a founder has led", () => {
  const first = (index: number, at: number) =>
    ({
      index: logIndex(index),
      term: term(at),
      command: build.noop,
      membership: membershipOf(["a", "b", "c"]),
    }) as const;
  const reported = (effects: readonly RaftEffect[]) =>
    effects.flatMap((effect) =>
      effect.type === "send" && effect.to === "peers" && effect.message.type === "members" ? [effect.message] : [],
    );
  const start = (entries: readonly Entry[]) => {
    const state = raft.start(build.config(["a", "b", "c"]));
    const [{ membership = null, since } = {}] = reported(raft.receive(state, { ...loaded, entries }, at(0)));
    return { state, membership, since };
  };
  const founding = start([first(1, 1), first(2, 2)]);
  assert.equal(founding.membership, membershipOf(["a", "b", "c"]));
  assert.equal(founding.since, { index: 0, term: 0 });
  const heartbeat = appendRequest(2, { after: [2, 2], commit: 2 });
  const [committed] = reported(raft.receive(founding.state, received("b", heartbeat), at(0)));
  assert.equal(committed?.membership, membershipOf(["a", "b", "c"]));
  assert.equal(committed?.since, { index: 2, term: 2 });

  const restored = raft.start(build.config(["a", "b", "c"]));
  const backup = { ...loaded, snapshot: { index: logIndex(70), term: term(7) }, entries: [first(71, 8)] };
  assert.equal(reported(raft.receive(restored, backup, at(0)))[0]?.since, { index: 0, term: 0 }, "after a restore");

  const second = { index: logIndex(3), term: term(2), command: build.noop } as const;
  const member = start([first(1, 1), first(2, 2), second]);
  assert.equal(member.since, { index: 2, term: 2 }, "a leader appends the last entry only in a cluster");
});

test("the first leader of a cluster accepts no request before the cluster exists", () => {
  const state = raft.start(build.config(["a", "b", "c"]));
  raft.receive(state, loaded, at(0));
  raft.receive(state, { type: "restored", index: logIndex(0) }, at(0));
  becomeLeader(state, at(0));
  const proposal = { type: "propose", commands: [build.noop] } as const;
  raft.receive(state, proposal, at(0));
  assert.is(build.leading(state).proposals.length, 0);
  const durable = { replacements: 0, hardState: state.durableHardState, lastIndex: logIndex(1), lastTerm: term(0) };
  raft.receive(state, { type: "persisted", ...durable }, at(0));
  raft.receive(state, received("b", appendResponse({ term: 0, matchIndex: 1 })), at(0));
  raft.receive(state, proposal, at(0));
  assert.is(build.leading(state).proposals.length, 1);
});

test.run();
