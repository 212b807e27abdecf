// Confirmation rounds (ReadIndex, thesis §6.4) and leadership transfer (§3.10), which stops them.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Query } from "../../../../src/actors/core/messages.ts";
import { logIndex, millis, nodeId, term } from "../../../../src/actors/core/scalars.ts";
import { raft } from "../../../../src/actors/raft/receive.ts";
import type { RaftEffect } from "../../../../src/actors/raft/state.ts";
import * as build from "./build.ts";

const { appendRequest, appendResponse, at, check, leader, received, toPeer, expect } = build;
const test = suite("actors/raft: reads");

const heartbeat = (round: number, last = 1) => appendRequest(2, { after: [last, 2], commit: last, round });
const ack = (round: number, matchIndex = 1) => appendResponse({ term: 2, matchIndex, round });
const read = (name: string) => ({ type: "read", queries: [check(name)] }) as const;
const respondedByLock = (...queries: Query[]): RaftEffect => ({
  type: "send",
  to: "lock",
  message: { type: "read", queries },
});
const readByLock = (...names: string[]): RaftEffect => respondedByLock(...names.map(check));
const confirmTimer: RaftEffect = { type: "setTimer", timer: "confirm", min: millis(5), max: millis(5) };

test("a read waits until a majority responds to a heartbeat that was sent after the read arrived", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  expect(state, 0, read("x"), [toPeer("b", heartbeat(1)), toPeer("c", heartbeat(1))]);
  assert.equal(
    raft.receive(state, received("b", ack(0)), at(1)),
    [],
    "a response to an older heartbeat proves nothing",
  );
  expect(state, 1, received("b", ack(1)), [readByLock("x")]);
});

test("a read waits until all entries committed before its round have been sent to the lock actor (thesis §6.4)", () => {
  const state = leader({ term: 2, log: Array(9).fill(2), commitIndex: 9 });
  // A snapshot is due, and later entries wait until this node's log durably contains it.
  state.durableIndex = logIndex(3);
  state.sentToLock = logIndex(8);
  raft.receive(state, read("x"), at(0));
  assert.equal(
    raft.receive(state, received("b", ack(1, 9)), at(1)),
    [],
    "the lock actor has not been sent the last entry",
  );
  const durable = { replacements: 0, hardState: state.durableHardState, lastIndex: logIndex(9), lastTerm: term(2) };
  const effects = raft.receive(state, { type: "persisted", ...durable }, at(2));
  const types = effects.flatMap((effect) =>
    effect.type === "send" && effect.to === "lock" ? [effect.message.type] : [],
  );
  assert.equal(types, ["takeSnapshot", "apply", "read"]);
});

test("a read with a confirmed round is sent together with the entry that it waits for", () => {
  const state = leader({ term: 2, log: [2, 2], commitIndex: 1, matched: { b: 1, c: 1 } });
  // A follower in another region may already know that the second entry is committed.
  if (state.role.type === "leader") state.role.regionIndex = logIndex(2);
  raft.receive(state, read("x"), at(0));
  const effects = raft.receive(state, received("b", ack(1, 2)), at(1));
  assert.equal(effects.slice(0, 2), [build.apply(build.entries([2], 2), "proposer"), readByLock("x")]);
});

test("reads that arrive during a round share the next one", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  raft.receive(state, read("x"), at(0));
  expect(state, 1, read("y"), [confirmTimer]);
  expect(state, 1, { type: "read", queries: [build.confirm(3)] }, []);
  expect(state, 2, received("b", ack(1)), [readByLock("x"), toPeer("b", heartbeat(2)), toPeer("c", heartbeat(2))]);
  expect(state, 3, received("c", ack(2)), [respondedByLock(check("y"), build.confirm(3))]);
});

test("a slow round does not delay later reads", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  raft.receive(state, read("x"), at(0));
  raft.receive(state, read("y"), at(1));
  expect(state, 6, { type: "timeout", timer: "confirm" }, [toPeer("b", heartbeat(2)), toPeer("c", heartbeat(2))]);
  expect(state, 7, received("b", ack(2)), [readByLock("x"), readByLock("y")]);
});

test("a new leader executes no read before an entry of its own term is committed (thesis §6.4)", () => {
  const state = leader({ term: 2, log: [1, 2], commitIndex: 1, firstIndex: 2, matched: { b: 1, c: 1 } });
  expect(state, 0, read("x"), []);
  const effects = raft.receive(state, received("b", ack(0, 2)), at(1));
  assert.equal(effects, [
    build.apply(build.entries([2], 2), "proposer"),
    toPeer("b", heartbeat(1, 2)),
    toPeer("c", { ...heartbeat(1, 2), previousIndex: logIndex(1), previousTerm: term(1) }),
  ]);
});

test("a single node confirms its leadership by itself", () => {
  const state = leader({ voters: ["a"], term: 2, log: [2], commitIndex: 1 });
  expect(state, 0, read("x"), [readByLock("x")]);
});

test("a deposed leader drops waiting reads, because the gateway resends them", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  raft.receive(state, read("x"), at(0));
  raft.receive(state, received("b", appendResponse({ term: 3 })), at(1));
  const effects = raft.receive(state, received("b", ack(1)), at(2));
  assert.equal(effects, []);
});

test("a transfer stops proposals and confirmations at once, and is reported to all actors (thesis §3.10)", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  raft.receive(state, read("x"), at(0));
  expect(state, 1, { type: "transferLeadership" }, [
    { type: "setTimer", timer: "transfer", min: millis(1000), max: millis(1000) },
    toPeer("b", { type: "timeoutNow", term: term(2), lastIndex: logIndex(1) }),
    ...build.leadership("following", 2),
    build.clusterStatus("leader", 2, null, 1),
    build.led(false),
  ]);
  expect(state, 2, read("y"), []);
  expect(state, 2, { type: "propose", commands: [build.command("z")] }, []);
  assert.equal(raft.receive(state, received("b", ack(1)), at(2)), [], "the waiting read was dropped");
});

const settled: RaftEffect = { type: "send", to: "supervisor", message: { type: "transferSettled" } };

test("a follower and the only voter have no leadership to transfer, and say so at once", () => {
  expect(build.follower(), 0, { type: "transferLeadership" }, [settled]);
  expect(leader({ voters: ["a"], term: 2, log: [2], commitIndex: 1 }), 0, { type: "transferLeadership" }, [settled]);
});

test("the supervisor learns once that the leader has stepped down", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  raft.receive(state, { type: "transferLeadership" }, at(0));
  const reports = (term: number) =>
    raft
      .receive(state, received("b", appendResponse({ term })), at(1))
      .filter((effect) => effect.type === "send" && effect.to === "supervisor");
  assert.equal([reports(3), reports(4)], [[settled], []]);
});

test("a follower that needs a snapshot cannot be the transferee", () => {
  const state = leader({ term: 2, log: [2, 2], commitIndex: 2, matched: { b: 0 } });
  build.progressOf(state, "b").mode = "snapshot";
  const transfer = (to: string) => ({ type: "transfer", to: [nodeId(to)] }) as const;
  expect(state, 0, transfer("b"), []);
  assert.not.equal(raft.receive(state, transfer("c"), at(0)), []);
});

test("after a failed transfer the leader resumes everything that it had stopped", () => {
  const state = leader({ term: 2, log: [2], commitIndex: 1 });
  raft.receive(state, { type: "transferLeadership" }, at(1));
  expect(state, 501, { type: "timeout", timer: "transfer" }, [
    ...build.leadership("leading", 2),
    build.clusterStatus("leader", 2, "a", 1),
    build.led(true),
  ]);
});

test.run();
