// A leader raises the term, the tokens and the lease ids to the time of its election.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, term, wallTime } from "../../../../src/actors/core/scalars.ts";
import { termPeriod } from "../../../../src/actors/raft/candidate.ts";
import { raft } from "../../../../src/actors/raft/receive.ts";
import { counterAt } from "../../../../src/actors/rules/counters.ts";
import { a, at, config, noop } from "./build.ts";
import { loaded, membershipOf } from "./members.ts";

const test = suite("actors/raft: counters");

const flushedAt = wallTime(1_800_000_000_000);
const now = counterAt(flushedAt);
const earlier = [{ index: logIndex(1), term: term(0), command: noop, membership: membershipOf(["a"]) }];

for (const [name, entries, configured, expected] of [
  ["the first leader of a cluster counts from 1", [], {}, noop],
  ["every later leader continues from its election", earlier, {}, { ...noop, counter: now }],
  ["with FIRST_TOKEN=clock the first leader does too", [], { counter: now - 9 }, { ...noop, counter: now }],
  ["a clock that was set back lowers nothing", [], { counter: now + 9 }, { ...noop, counter: now + 9 }],
  ["a later leader ignores the time of its start", earlier, { counter: now + 9 }, { ...noop, counter: now }],
] as const) {
  test(name, () => {
    const { cluster, node } = config(["a"]);
    const state = raft.start({ cluster, node: { ...node, ...configured } });
    raft.receive(state, { ...loaded, entries }, at(0));
    raft.receive(state, { type: "restored", index: logIndex(0) }, at(0));
    const durable = { hardState: { term: term(1), votedFor: a }, lastIndex: logIndex(0), lastTerm: term(0) };
    raft.receive(state, { type: "persisted", replacements: 0, ...durable, flushedAt }, at(1));
    assert.equal([state.role.type, state.log.entries.at(-1)?.command], ["leader", expected]);
  });
}

const tenths = flushedAt / 100;

for (const [name, entries, configured, before, expected] of [
  ["the first term of a cluster is 1", [], {}, 0, 1],
  ["every later term is the time of its election", earlier, {}, 1, tenths + 7],
  ["with FIRST_TOKEN=clock the first term is too", [], { counter: now }, 0, tenths + 7],
  ["a clock that was set back lowers no term", earlier, {}, tenths + 50, tenths + 51],
  ["a term that is far ahead gets in step with the time", earlier, {}, tenths + 9000, tenths + 7 + termPeriod],
  ["a term in step rises with the time", earlier, {}, tenths + termPeriod, tenths + 7 + termPeriod],
] as const) {
  test(name, () => {
    const { cluster, node } = config(["a"]);
    const state = raft.start({ cluster, node: { ...node, ...configured } });
    const hardState = { term: term(before), votedFor: null };
    raft.receive(state, { ...loaded, hardState, entries, loadedAt: flushedAt }, at(50));
    raft.receive(state, { type: "restored", index: logIndex(0) }, at(790));
    assert.equal([state.role.type, state.term], ["candidate", expected]);
  });
}

test.run();
