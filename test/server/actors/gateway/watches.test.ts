// Watches: every node serves them from its own lock table.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Inbox, send } from "../../../../src/actors/core/actor.ts";
import type { BackedUp, BackUp, CallId, Watched } from "../../../../src/actors/core/messages.ts";
import { fencingToken, leaseId, logIndex, millis, requestId, wallTime } from "../../../../src/actors/core/scalars.ts";
import type { WatchOptions } from "../../../../src/actors/formats/operations.ts";
import { emptySlice } from "../../../../src/actors/formats/records.ts";
import { gateway } from "../../../../src/actors/gateway/receive.ts";
import { behindGaps } from "../../../../src/actors/rules/history-continuity.ts";
import { at, cancelled, expect, following, gatewayAfter, leading, refusal, request, responded } from "./builders.ts";

const { receive } = gateway;
const test = suite("actors/gateway: watches");

const options: WatchOptions = { what: { prefix: "a/" }, after: logIndex(4) };
const watch = (call: CallId): Inbox<"gateway"> => ({ type: "watch", call, options });
const backUp: BackUp = { type: "backUp", call: 1, after: requestId("marker") };
const watched = (call: CallId): Watched => ({
  type: "watched",
  call,
  revision: logIndex(9),
  events: [
    {
      revision: logIndex(9),
      kind: "granted",
      lock: "a/b",
      owner: "me",
      lease: leaseId(1),
      token: fencingToken(2),
      text: "",
      span: millis(0),
      queue: 0,
    },
  ],
});

test("a watch goes to this node's lock actor, with or without a leader", () => {
  for (const messages of [leading, following, []]) {
    const state = gatewayAfter(...messages);
    expect(state, 0, watch(1), [send("lock", { type: "watch", call: 1, options })]);
    assert.is(state.inflight, 0);
  }
});

test("events are passed on to the watcher", () => {
  const state = gatewayAfter(watch(1));
  expect(state, 0, watched(1), [send("clients", watched(1))]);
  expect(state, 1, watched(1), [send("clients", watched(1))]);
});

test("a watch ends if events after its revision have been dropped", () => {
  const state = gatewayAfter(watch(1));
  const gone: Watched = { type: "watchTooOld", call: 1, oldest: logIndex(6) };
  expect(state, 0, gone, [send("clients", gone)]);
  expect(state, 1, watched(1), []);
  expect(state, 2, cancelled(1), []);
});

test("a cancelled watch also ends at the lock actor, and its remaining events are dropped", () => {
  const state = gatewayAfter(watch(1), watch(2));
  expect(state, 0, cancelled(1), [send("lock", { type: "unwatch", call: 1 })]);
  expect(state, 1, watched(1), []);
  expect(state, 1, watched(2), [send("clients", watched(2))]);
});

test("a watcher that has read its page gets the next one, unless it has disconnected", () => {
  const state = gatewayAfter(watch(1));
  const more: Inbox<"gateway"> = { type: "continueWatch", call: 1 };
  expect(state, 0, more, [send("lock", { type: "continueWatch", call: 1 })]);
  receive(state, cancelled(1), at(1));
  expect(state, 2, more, []);
});

test("a backup goes to this node's lock actor, and ends there when its client has left", () => {
  const state = gatewayAfter();
  const slice: BackedUp = { type: "backedUp", call: 1, slice: emptySlice };
  expect(state, 0, backUp, [send("lock", backUp)]);
  expect(state, 0, slice, [send("clients", slice)]);
  expect(state, 0, { type: "continueWatch", call: 1 }, [send("lock", { type: "continueWatch", call: 1 })]);
  expect(state, 1, cancelled(1), [send("lock", { type: "unwatch", call: 1 })]);
  expect(state, 1, slice, []);
});

test("a draining node rejects new watches and backups", () => {
  const draining = gatewayAfter({ type: "drain" });
  expect(draining, 0, backUp, [responded(1, refusal("stopping"))]);
  expect(draining, 0, watch(1), [responded(1, refusal("stopping"))]);
});

test("the history lacks the present if the node is behind or reaches no leader, but not if it is only idle", () => {
  const period = { since: wallTime(10), until: wallTime(900) };
  const query = { type: "history", lock: "a", prefix: "", ...period, limit: 1, after: "" } as const;
  const committed = logIndex(7);
  const asked = (known: object) => [send("lock", { type: "query", call: 1, query: { ...query, ...known } } as const)];
  expect(gatewayAfter(...following), 0, request(1, query), asked({ committed }));
  expect(gatewayAfter(), 0, request(1, query), asked({}));
  const gapsAt = (index: number, known?: typeof committed) =>
    behindGaps({ index: logIndex(index), at: period.since }, known, period.until);
  const away = [{ kind: "away", ...period }];
  assert.equal([gapsAt(7, committed), gapsAt(6, committed), gapsAt(7)], [[], away, away]);
});

test("a local query goes to this node's lock actor, with or without a leader, and its outcome to the client", () => {
  const query = { type: "deadlocks" } as const;
  const result = { type: "deadlockList", events: [] } as const;
  for (const messages of [leading, following, []]) {
    const state = gatewayAfter(...messages);
    expect(state, 0, request(1, query), [send("lock", { type: "query", call: 1, query })]);
    expect(state, 0, { type: "responded", call: 1, result }, [responded(1, result)]);
  }
});

test.run();
