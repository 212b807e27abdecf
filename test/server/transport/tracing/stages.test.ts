// How the times of batches are recorded, and how they divide the time of a request.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Behaviour, send } from "../../../../src/actors/core/actor.ts";
import type { Command, Timing } from "../../../../src/actors/core/messages.ts";
import { instant, logIndex, millis, nodeId, requestId, term } from "../../../../src/actors/core/scalars.ts";
import type { RaftState } from "../../../../src/actors/raft/state.ts";
import { batchesMax, batchTimesOf, newBatchTimes, withBatchTimes } from "../../../../src/host/batch-times.ts";
import { command as commandCodec } from "../../../../src/host/codec/replication.ts";
import { decode, encode, list } from "../../../../src/host/codec/schema.ts";
import { stagesOf } from "../../../../src/transport/tracing/stages.ts";
import { acquire, check, granted } from "../../actors/gateway/builders.ts";

const test = suite("transport/tracing stages");

const self = nodeId("a");
const write = (attempt: number): Command => ({
  type: "write",
  requestId: requestId("r"),
  committedAtArrival: logIndex(0),
  attempt,
  write: acquire("x"),
});
const elapsed: Command = { type: "elapsed", span: millis(0) };

/** A leader whose first entry is committed. The test decides when it appends, flushes and commits. */
function newLeader() {
  const memory = newBatchTimes();
  const state = { role: { type: "leader" }, durableIndex: 0, commitIndex: 0 };
  let last = 0;
  const appending: Pick<Behaviour<"raft", RaftState>, "receive"> = {
    receive: (_state, message) => {
      const proposed = message.type === "propose" ? message.commands : [];
      const entries = proposed.map((command) => ({ index: logIndex(++last), term: term(1), command }));
      return [send("storage", { type: "append", hardState: null, entries, replacements: 0, release: [] })];
    },
  };
  const { receive } = withBatchTimes(appending as Behaviour<"raft", RaftState>, memory);
  const append = (moment: number, ...batch: Command[]): void => {
    const commands = list(commandCodec);
    const sealed = decode(commands, encode(commands, batch), "commands", true);
    receive(state as RaftState, { type: "propose", commands: sealed }, instant(moment));
  };
  const change = (moment: number, changes: Partial<typeof state>): void => {
    Object.assign(state, changes);
    append(moment);
  };
  const flush = (moment: number) => change(moment, { durableIndex: last });
  const commit = (moment: number) => change(moment, { commitIndex: last });
  append(0, { type: "noop" });
  flush(1);
  commit(1);
  /** The stages of attempt 5, which arrives at 10 and ends at 100. */
  const stages = (changes: Partial<Timing> = {}) => {
    const timing: Timing = {
      requestId: requestId("r"),
      operation: acquire("x"),
      result: granted,
      attempts: 1,
      receivedAt: instant(10),
      lackedLeader: false,
      sent: { to: self, at: instant(11), attempt: 5 },
      endedAt: instant(100),
      ...changes,
    };
    const found = stagesOf(timing, self, (attempt) => batchTimesOf(memory, attempt));
    return found.map(({ name, from, until }) => `${name} ${until - from}`).join(", ");
  };
  return { append, flush, commit, change, stages };
}

test("a write has the times of its own batch", () => {
  const { append, flush, commit, stages } = newLeader();
  for (const [moment, ...batch] of [
    [2, write(3)],
    [13, write(4), write(5), write(6), elapsed],
    [90, write(7)],
  ] as const) {
    append(moment, ...batch);
    flush(moment + (moment === 13 ? 7 : 1));
    commit(moment + (moment === 13 ? 37 : 1));
  }
  assert.is(stages(), "edge 1, append 2, disk 7, quorum 30, apply 50");
});

test("waiting for the flush of the previous batch is time of the disk, also if that flush never ends", () => {
  const { append, flush, commit, stages } = newLeader();
  append(5, elapsed);
  assert.is(stages(), "edge 1, disk 89");
  flush(60);
  append(60, write(5));
  flush(70);
  commit(70);
  assert.is(stages(), "edge 1, disk 59, apply 30");
});

test("the disk counts only until the followers have committed the entry", () => {
  const { append, commit, stages } = newLeader();
  append(11, write(5));
  commit(20);
  assert.is(stages(), "edge 1, disk 9, apply 80");
});

test("an entry is not committed by the entries that have replaced it", () => {
  const { append, flush, commit, change, stages } = newLeader();
  append(11, write(5));
  flush(20);
  change(30, { role: { type: "follower" } });
  change(40, { role: { type: "leader" } });
  commit(50);
  assert.is(stages(), "edge 1, disk 9, quorum 80");
});

test("a request whose batch has left the ring does not get the times of another", () => {
  const { append, flush, stages } = newLeader();
  for (let batch = 0; batch <= batchesMax; batch += 1) {
    append(20, write(5 + batch));
    flush(20);
  }
  assert.is(stages(), "edge 1, leader 89");
  assert.is(stages({ sent: { to: self, at: instant(20), attempt: batchesMax } }), "edge 10, quorum 80");
});

test("requests without an entry on this node have stages of their own", () => {
  const { stages } = newLeader();
  assert.is(stages(), "edge 1, append 89");
  assert.is(stages({ operation: check("x") }), "edge 1, confirm 89");
  assert.is(stages({ sent: null, lackedLeader: true }), "noLeader 90");
  const sent = { to: nodeId("b"), at: instant(70), attempt: 5 };
  assert.is(stages({ sent, lackedLeader: true }), "noLeader 60, forward 30");
});

test.run();
