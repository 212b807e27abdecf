// How long a node listens for the members of a cluster before it may create one.

import { deepEqual } from "node:assert/strict";
import { send, setTimer } from "../../../../src/actors/core/actor.ts";
import { instant, logIndex, millis, term } from "../../../../src/actors/core/scalars.ts";
import { founding, listenMs } from "../../../../src/actors/founding/receive.ts";
import { start } from "../../../../src/actors/founding/state.ts";
import { suite } from "../../../support/suite.ts";
import { configOf } from "../config.ts";

const test = suite("founding/listening");

/** The effects of timeouts with these delays. */
function timeouts(...delaysMs: readonly number[]): unknown[] {
  const state = start(configOf({ node: { founding: "afterAsking", peerAddresses: [] } }));
  const since = { index: logIndex(0), term: term(0) };
  founding.receive(state, { type: "members", membership: null, directory: "", since }, instant(0));
  return delaysMs.map((ms) =>
    founding.receive(state, { type: "timeout", timer: "listen", lateBy: millis(ms) }, instant(0)),
  );
}

const mayCreate = [send("raft", { type: "founding", isAllowed: true })];

test("a timer with an ordinary delay ends the listening", () => {
  deepEqual(timeouts(200), [mayCreate]);
});

test("a node that was paused listens for the time that it has missed, but only once", () => {
  deepEqual(timeouts(300, 0), [[setTimer("listen", millis(300))], mayCreate]);
  deepEqual(timeouts(4_000, 4_000), [[setTimer("listen", listenMs)], mayCreate]);
});

test.run();
