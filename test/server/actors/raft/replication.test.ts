// Log replication and commitment: Raft §5.3, §5.4.2; backtracking by conflicting terms (thesis §3.5); pipelining
// (§10.2.1).

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type LogIndex, logIndex, nodeId, term } from "../../../../src/actors/core/scalars.ts";
import { entriesFrom } from "../../../../src/actors/raft/log.ts";
import { raft } from "../../../../src/actors/raft/receive.ts";
import type { RaftEffect, RaftState } from "../../../../src/actors/raft/state.ts";
import * as build from "./build.ts";

const {
  appendRequest,
  appendResponse,
  apply,
  at,
  command,
  election,
  entries,
  follower,
  leader,
  received,
  toPeer,
  write,
  expect,
} = build;
const test = suite("actors/raft: replication");

/** Proposes and appends these commands in one turn of the event loop. */
const append = (state: RaftState, ...names: string[]): RaftEffect[] => {
  for (const name of names) raft.receive(state, { type: "propose", commands: [command(name)] }, at(0));
  return raft.receive(state, { type: "timeout", timer: "append" }, at(0));
};

const persisted = (
  now: number,
  lastIndex: number,
  lastTerm: number,
  { votedFor = null, replacements = 0 }: { votedFor?: string | null; replacements?: number } = {},
) =>
  ({
    type: "persisted",
    replacements,
    hardState: { term: term(now), votedFor: votedFor === null ? null : nodeId(votedFor) },
    lastIndex: logIndex(lastIndex),
    lastTerm: term(lastTerm),
  }) as const;

test("a follower acknowledges entries only when they are durable (§5.3)", () => {
  const state = follower({ term: 2, log: [1], leader: "b" });
  const fresh = entries([2, 2], 2);
  const request = appendRequest(2, { after: [1, 1], entries: fresh });
  const result = appendResponse({ term: 2, matchIndex: 3 });
  expect(state, 0, received("b", request), [
    election,
    write({ entries: fresh, release: [{ to: "b", message: result }] }),
  ]);
});

test("a response to a heartbeat acknowledges no entry that is still being flushed", () => {
  const state = follower({ term: 2, log: [1], leader: "b" });
  const fresh = entries([2], 2);
  raft.receive(state, received("b", appendRequest(2, { after: [1, 1], entries: fresh })), at(0));
  const heartbeat = appendRequest(2, { after: [2, 2], round: 7 });
  expect(state, 1, received("b", heartbeat), [
    election,
    toPeer("b", appendResponse({ term: 2, matchIndex: 1, round: 7 })),
  ]);
  raft.receive(state, persisted(2, 2, 2), at(2));
  expect(state, 3, received("b", heartbeat), [
    election,
    toPeer("b", appendResponse({ term: 2, matchIndex: 2, round: 7 })),
  ]);
});

test("a follower whose log is too short reports the end of its log (thesis §3.5)", () => {
  const state = follower({ term: 2, log: [1], leader: "b" });
  const request = appendRequest(2, { after: [5, 2], round: 3 });
  expect(state, 0, received("b", request), [
    election,
    toPeer("b", appendResponse({ term: 2, conflictIndex: 2, round: 3 })),
  ]);
});

test("a follower with a conflicting log reports the whole run of the conflicting term (thesis §3.5)", () => {
  const state = follower({ term: 5, log: [1, 3, 3, 3], leader: "b" });
  const request = appendRequest(5, { after: [4, 5] });
  expect(state, 0, received("b", request), [
    election,
    toPeer("b", appendResponse({ term: 5, conflictIndex: 2, conflictTerm: 3 })),
  ]);
});

test("conflicting entries are replaced, equal ones are kept (§5.3)", () => {
  const state = follower({ term: 5, log: [1, 3, 3, 3], commitIndex: 1, leader: "b" });
  const sent = entries([3, 5], 2);
  const request = appendRequest(5, { after: [1, 1], entries: sent });
  raft.receive(state, received("b", request), at(0));
  assert.equal(
    state.log.entries.map((entry) => entry.term),
    [1, 3, 5],
  );
  assert.is(state.durableIndex, 2, "an entry that replaced a durable one is not durable yet");
});

test("replacing a committed entry breaks an invariant", () => {
  const state = follower({ term: 5, log: [1, 4], commitIndex: 2, leader: "b" });
  const sent = entries([5], 2);
  const request = appendRequest(5, { after: [1, 1], entries: sent });
  assert.throws(() => raft.receive(state, received("b", request), at(0)), /committed entry is never replaced/);
});

test("two leaders in one term break an invariant (§5.2)", () => {
  const state = follower({ term: 5, leader: "b" });
  assert.throws(() => raft.receive(state, received("c", appendRequest(5)), at(0)), /one leader/);
});

test("a leader writes its own log and sends to followers at the same time (thesis §10.2.1)", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  const entry = { index: logIndex(2), term: term(2), command: command("x") };
  const request = appendRequest(2, { after: [1, 2], entries: [entry], commit: 1 });
  assert.equal(append(state, "x"), [write({ entries: [entry] }), toPeer("b", request), toPeer("c", request)]);
});

test("commands that are proposed in one turn of the event loop are appended together", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  const propose = (name: string) => raft.receive(state, { type: "propose", commands: [command(name)] }, at(0));
  assert.equal(propose("x"), [{ type: "setTimer", timer: "append", min: 0, max: 0 }]);
  assert.equal(propose("y"), []);
  const together = ["x", "y"].map((name, place) => ({
    index: logIndex(2 + place),
    term: term(2),
    command: command(name),
  }));
  const effects = raft.receive(state, { type: "timeout", timer: "append" }, at(0));
  assert.equal(effects[0], write({ entries: together }));
  assert.equal(raft.receive(state, { type: "timeout", timer: "append" }, at(0)), [], "nothing is appended twice");
});

test("commands that are proposed during a flush are appended together when it ends", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  append(state, "x");
  expect(state, 0, { type: "propose", commands: [command("y")] }, []);
  expect(state, 0, { type: "propose", commands: [command("z")] }, []);
  const effects = raft.receive(state, persisted(2, 2, 2, { votedFor: "a" }), at(1));
  const together = [
    { index: logIndex(3), term: term(2), command: command("y") },
    { index: logIndex(4), term: term(2), command: command("z") },
  ];
  assert.equal(effects[0], write({ entries: together }));
});

test("an entry is committed when a majority has it, and the lock actor responds to its proposer", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  append(state, "x");
  raft.receive(state, persisted(2, 2, 2, { votedFor: "a" }), at(1));
  assert.is(state.commitIndex, 1, "one of three");
  const entry = { index: logIndex(2), term: term(2), command: command("x") };
  const effects = raft.receive(state, received("b", appendResponse({ term: 2, matchIndex: 2 })), at(1));
  assert.equal(effects, [apply([entry], "proposer")]);
});

test("only entries of the current term are committed by counting replicas (§5.4.2, figure 8)", () => {
  const state = leader({ term: 4, log: [1, 2, 4], commitIndex: 1, matched: { b: 1, c: 1 }, firstIndex: 3 });
  raft.receive(state, received("b", appendResponse({ term: 4, matchIndex: 2 })), at(0));
  assert.is(state.commitIndex, 1, "the entry of term 2 is on a majority, and is not committed");
  const effects = raft.receive(state, received("b", appendResponse({ term: 4, matchIndex: 3 })), at(0));
  assert.is(state.commitIndex, 3);
  assert.equal(effects, [apply(entries([2], 2), "none"), apply(entries([4], 3), "proposer")]);
});

test("a leader skips a whole conflicting term in one step (thesis §3.5)", () => {
  const state = leader({ term: 6, log: [1, 1, 4, 5, 6], matched: { b: 0, c: 5 } });
  const progress = build.progressOf(state, "b");
  progress.nextIndex = logIndex(6);
  raft.receive(state, received("b", appendResponse({ term: 6, conflictIndex: 3, conflictTerm: 2 })), at(0));
  assert.is(progress.nextIndex, 3, "entry 2 of term 1 is the last that may agree");
  assert.is(progress.mode, "probing");
});

test("a follower that restarts with an empty disk gets all entries again", () => {
  const state = leader({ term: 6, log: [6, 6, 6], commitIndex: 3 });
  const effects = raft.receive(state, received("b", appendResponse({ term: 6, conflictIndex: 1 })), at(0));
  assert.is(build.progressOf(state, "b").matchIndex, 0);
  const all = appendRequest(6, { entries: [6, 6, 6], commit: 3 });
  assert.equal(effects, [toPeer("b", all)]);
});

test("outdated responses do not repeat a probe that is in flight", () => {
  const state = leader({ term: 6, log: [6, 6, 6], matched: { b: 0, c: 3 } });
  build.progressOf(state, "b").nextIndex = logIndex(4);
  const tooShort = received("b", appendResponse({ term: 6, conflictIndex: 1 }));
  assert.is(raft.receive(state, tooShort, at(0)).length, 1);
  assert.is(raft.receive(state, tooShort, at(0)).length, 0);
});

test("the response to a heartbeat reveals lost requests, which are then resent", () => {
  const state = leader({ term: 6, log: Array(6).fill(6), matched: { b: 2, c: 6 } });
  const progress = build.progressOf(state, "b");
  progress.nextIndex = logIndex(7);
  progress.inflight = [logIndex(6)];
  const effects = raft.receive(state, received("b", appendResponse({ term: 6, conflictIndex: 3 })), at(0));
  const resent = appendRequest(6, { after: [2, 6], entries: entriesFrom(state.log, 3 as LogIndex, 4) });
  assert.equal(effects, [toPeer("b", resent)]);
});

test("an append that was replaced before its flush makes nothing durable", () => {
  const state = follower({ term: 3, log: [1], leader: "b" });
  raft.receive(state, received("b", appendRequest(3, { after: [1, 1], entries: [2, 2] })), at(0));
  raft.receive(state, received("c", appendRequest(4, { after: [1, 1], entries: [4, 4] })), at(0));
  raft.receive(state, persisted(3, 3, 2), at(1));
  assert.is(state.durableIndex, 1);
  raft.receive(state, persisted(4, 3, 4, { replacements: 1 }), at(1));
  assert.is(state.durableIndex, 3);
});

test("an entry that was replaced and appended again is durable only after the second write", () => {
  const state = follower({ term: 3, log: [1], leader: "b" });
  const take = (from: string, now: number, terms: number[]) =>
    raft.receive(state, received(from, appendRequest(now, { after: [1, 1], entries: terms })), at(0));
  take("b", 3, [2]);
  take("c", 4, [3]);
  take("b", 5, [2, 5]);
  raft.receive(state, persisted(3, 2, 2), at(1));
  assert.is(state.durableIndex, 1, "only the first write is on disk; the second one is still in progress");
  raft.receive(state, persisted(5, 3, 5, { replacements: 2 }), at(1));
  assert.is(state.durableIndex, 3);
});

test("a replica stops if its digest differs from the leader's", () => {
  const state = follower({ term: 2, log: [2], leader: "b" });
  raft.receive(state, { type: "digest", digest: { index: logIndex(64), digest: "x" } }, at(0));
  const heartbeat = (digest: string) => received("b", appendRequest(2, { digest: { index: logIndex(64), digest } }));
  raft.receive(state, heartbeat("x"), at(0));
  assert.throws(() => raft.receive(state, heartbeat("y"), at(0)), /lock table at index 64/);
});

test("a digest for an index that the follower has not reached is compared later", () => {
  const state = follower({ term: 2, log: [2], leader: "b" });
  raft.receive(state, received("b", appendRequest(2, { digest: { index: logIndex(64), digest: "x" } })), at(0));
  assert.throws(
    () => raft.receive(state, { type: "digest", digest: { index: logIndex(64), digest: "y" } }, at(0)),
    /lock table at index 64/,
  );
});

test.run();
