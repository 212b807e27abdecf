// The options of a watch: it can begin with the latest events, and can receive rejected deadlocks.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { send, setTimer } from "../../../../src/actors/core/actor.ts";
import { leaseId, logIndex, millis } from "../../../../src/actors/core/scalars.ts";
import type { WatchOptions } from "../../../../src/actors/formats/operations.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { eventsKept } from "../../../../src/actors/lock/watch/watches.ts";
import { applyWrite, receive } from "./build.ts";
import { acquireAll, enqueue, eventTexts, grantAtOnce, releaseAll, replicaWithLeases } from "./queue-build.ts";
import { all, eventsOfWrite, read } from "./watch-build.ts";

const test = suite("actors/lock: recent events and deadlocks in watches");

function start(state: LockState, options: Partial<WatchOptions>) {
  const received = read(
    state,
    receive(state, { type: "watch", call: 1, options: { what: all, after: null, ...options } }),
  );
  assert.equal([received.isTooOld, received.revision], [false, state.table.index]);
  return eventTexts(received.events);
}

/** The entries 5 to 8. Bert's request for x would now cause a deadlock. */
function history(): LockState {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x"));
  grantAtOnce(state, acquireAll(2, ["y", "z"]));
  enqueue(state, acquireAll(1, "y"), "q1");
  grantAtOnce(state, acquireAll(3, "other"));
  return state;
}

const [grantedY, queuedY, grantedOther] = ["granted y bert 2 0", "queued y anna 0 1", "granted other carl 3 0"];
const deadlock = "deadlock x bert 0 0";

test("a watch begins with the latest events that match, in complete revisions", () => {
  const cases: readonly (readonly [Partial<WatchOptions>, readonly string[]])[] = [
    [{ what: { lock: "y" }, recent: 1 }, [queuedY]],
    [{ what: { lock: "y" }, recent: 100 }, [grantedY, queuedY]],
    [{ what: { lock: "unused" }, recent: 100 }, []],
    [{ recent: 2 }, [queuedY, grantedOther]],
    [{ recent: 3 }, [grantedY, "granted z bert 2 0", queuedY, grantedOther]],
    [{ recent: 1, visible: ["x"] }, ["granted x anna 1 0"]],
    [{ recent: 100, after: logIndex(7) }, [grantedOther]],
  ];
  for (const [options, expected] of cases) assert.equal(start(history(), options), expected, JSON.stringify(options));
});

test("new events follow the latest ones", () => {
  const state = history();
  start(state, { what: { lock: "y" }, recent: 1 });
  assert.equal(eventsOfWrite(state, releaseAll(2, 2)), ["released y bert 2 1", "granted y anna 4 0"]);
});

test("a revision of which some events were dropped is left out", () => {
  const state = history();
  state.watching.oldest = logIndex(6);
  assert.equal(start(state, { recent: 100 }), [queuedY, grantedOther]);
});

test("only a watch that has requested deadlocks receives them, at once or later", () => {
  const cases: readonly (readonly [Partial<WatchOptions>, readonly string[]])[] = [
    [{ hasDeadlocks: true }, [deadlock]],
    [{ what: { lock: "x" }, hasDeadlocks: true }, [deadlock]],
    [{ what: { lease: leaseId(2) }, hasDeadlocks: true }, [deadlock]],
    [{ visible: ["y"], hasDeadlocks: true }, []],
    [{}, []],
    [{ what: { lock: "x" } }, []],
    [{ what: { lease: leaseId(2) } }, []],
    [{ what: { holder: leaseId(2) } }, []],
  ];
  for (const [options, expected] of cases) {
    const [early, late] = [history(), history()];
    start(early, options);
    assert.equal(eventsOfWrite(early, acquireAll(2, "x")), expected, JSON.stringify(options));
    applyWrite(late, acquireAll(2, "x"));
    assert.equal(start(late, { ...options, after: logIndex(8) }), expected, JSON.stringify(options));
  }
});

test("watches that search all events take turns, and entries are applied in between", () => {
  const state = history();
  for (let n = 0; n < eventsKept / 64; n += 1) {
    grantAtOnce(
      state,
      acquireAll(
        3,
        Array.from({ length: 64 }, (_, each) => `${n}/${each}`),
      ),
    );
  }
  const callsIn = (effects: ReturnType<typeof receive>) =>
    effects.flatMap((effect) =>
      effect.type === "send" && effect.message.type === "watched" ? effect.message.call : [],
    );
  const begin = (call: number, options: Partial<WatchOptions>) =>
    receive(state, { type: "watch", call, options: { what: { lock: "unused" }, after: null, ...options } });
  const nextTurn = () => receive(state, { type: "timeout", timer: "watch" });
  const first = begin(1, { recent: 1 });
  assert.equal([callsIn(first), first.at(-1)], [[1], setTimer("watch", millis(0))]);
  const later = [
    begin(2, { recent: 1 }),
    begin(3, { recent: 1 }),
    begin(4, { what: { prefix: "" }, after: state.watching.oldest }),
  ];
  assert.equal(later.flat(), []);
  assert.equal(callsIn(begin(5, {})), [5], "a watch that does not search");
  receive(state, { type: "unwatch", call: 3 });
  grantAtOnce(state, acquireAll(3, "between"));
  assert.equal(callsIn(nextTurn()), [2]);
  assert.equal(nextTurn()[0], send("gateway", { type: "watchTooOld", call: 4, oldest: state.watching.oldest }));
  assert.equal(nextTurn(), []);
});

test.run();
