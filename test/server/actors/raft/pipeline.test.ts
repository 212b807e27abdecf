// The requests in flight between a leader and a distant follower, whatever the order of the responses.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, requestId } from "../../../../src/actors/core/scalars.ts";
import { append } from "../../../../src/actors/raft/log.ts";
import { raft } from "../../../../src/actors/raft/receive.ts";
import type { RaftEffect } from "../../../../src/actors/raft/state.ts";
import * as build from "./build.ts";
import { sentTo } from "./members.ts";

const { appendResponse, at, entries, leader, received } = build;
const test = suite("actors/raft: pipeline");

test("reordered responses do not multiply the requests in flight", () => {
  const state = leader({ term: 2, log: Array.from({ length: 100 }, () => 2) });
  let sent = 0;
  for (let count = 0; count < 1000; count += 1) {
    const responses = count % 2 === 0 ? { conflictIndex: 10 } : { matchIndex: 12 };
    const effects = raft.receive(state, received("b", appendResponse({ term: 2, ...responses })), at(0));
    sent += effects.filter((effect) => effect.type === "send" && effect.to === "peers").length;
  }
  assert.ok(sent <= 100, `${sent} requests before the next heartbeat`);
  raft.receive(state, { type: "timeout", timer: "heartbeat" }, at(50));
  assert.is(build.progressOf(state, "b").quota, Number.POSITIVE_INFINITY);
});

test("heartbeats repeat no entries that are in flight, however long the round trip is", () => {
  const state = leader({ term: 6, log: [6, 6, 6], matched: { b: 0, c: 3 } });
  build.progressOf(state, "b").nextIndex = logIndex(4);
  raft.receive(state, received("b", appendResponse({ term: 6, conflictIndex: 1 })), at(0));
  const sent = (effects: readonly RaftEffect[]): number[] =>
    sentTo(effects, "b").flatMap((message) =>
      message.type === "appendRequest" ? message.entries.map(({ index }) => index) : [],
    );
  for (let now = 50; now < 500; now += 50) {
    assert.equal(sent(raft.receive(state, { type: "timeout", timer: "heartbeat" }, at(now))), []);
  }
  // If the entries were lost, the response to a heartbeat would show it.
  const isHeard = received("b", appendResponse({ term: 6, matchIndex: 0 }));
  assert.equal(sent(raft.receive(state, isHeard, at(500))), [1, 2, 3]);
});

test("the bytes in flight to a follower are limited, so that heartbeats are not delayed", () => {
  const state = leader({ term: 2 });
  const write = { type: "release", lock: "x".repeat(62_500), grant: { owner: "o" } } as const;
  const large = entries(Array(30).fill(2)).map((entry) => ({
    ...entry,
    command: { type: "write", requestId: requestId("r"), committedAtArrival: logIndex(0), attempt: 1, write } as const,
  }));
  append(state.log, large);
  const { node } = state.config;
  const generous = {
    ...state,
    config: { ...state.config, node: { ...node, appendEntriesMax: 1, appendsInflightMax: 100 } },
  };
  const progress = build.progressOf(state, "b");
  const acknowledge = (matchIndex: number) =>
    raft.receive(generous, received("b", appendResponse({ term: 2, matchIndex })), at(0));
  acknowledge(0);
  assert.is(progress.nextIndex, 10);
  acknowledge(4);
  assert.is(progress.nextIndex, 14);
});

test.run();
