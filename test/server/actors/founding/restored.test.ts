// What a node with JOIN says while it waits, with and without a restored backup.

import { deepEqual } from "node:assert/strict";
import { send } from "../../../../src/actors/core/actor.ts";
import { instant, logIndex, term } from "../../../../src/actors/core/scalars.ts";
import { founding } from "../../../../src/actors/founding/receive.ts";
import { restoredWithJoin, start } from "../../../../src/actors/founding/state.ts";
import { suite } from "../../../support/suite.ts";
import { configOf } from "../config.ts";

const test = suite("founding/restored");

const loaded = (node: { readonly isRestored?: true }) =>
  founding.receive(
    start(configOf({ node: { founding: "join", ...node } })),
    { type: "members", membership: null, directory: "", since: { index: logIndex(0), term: term(0) } },
    instant(0),
  );
const waiting = (waitingReason: string) =>
  send("clients", { type: "cluster", uid: null, isMember: false, waitingReason });
const joining = send("peers", { type: "joining", isOn: true });

test("a restored node with JOIN names the remedy in its log and its readiness, and still asks to join", () => {
  const notice = send("peers", { type: "notice", notice: "restoredWithJoin", peer: "" });
  deepEqual(loaded({ isRestored: true }), [waiting(restoredWithJoin), notice, joining]);
});

test("an empty node with JOIN gets no such warning", () => {
  const reason =
    "this node has no data, and waits until the cluster in JOIN adds it. If that takes long, see the log of this node";
  deepEqual(loaded({}), [waiting(reason), joining]);
});

test.run();
