// The cost of one log entry with 200,000 waiting requests, holders or simultaneous ends: the same for each affected one
// as with a hundredth of them. The tests count work, not time.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, requestId } from "../../../../src/actors/core/scalars.ts";
import type { Demand, Write } from "../../../../src/actors/formats/operations.ts";
import { waitersMax } from "../../../../src/actors/lock/rules/commands.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { waitAlarm } from "../../../../src/actors/rules/alarms.ts";
import { worksOf } from "../../../support/work.ts";
import { acquire, expire, nextEntry, openLease, receive, release, writeCommand } from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  applyEntry,
  askYield,
  cancel,
  endLease,
  enqueue,
  exclusive,
  grantAtOnce,
  list,
  permits,
  proclaim,
  releaseAll,
  replicaWithLeases,
  responseTo,
  shared,
  viewOf,
} from "./queue-build.ts";

const test = suite("actors/lock: cost of entries");

/** Almost the maximum number of waiting requests, so that a few more can be added. */
const many = waitersMax - 20;
const few = 2_000;

type Act = (state: LockState, size: number) => unknown;
type Acts = Readonly<Record<string, Act>>;

/**
 * Builds the same state twice, with few and with many requests, and compares the cost of the given actions, in order.
 * An action in `one` affects one request or grant, and must cost the same with many. An action in `all` affects all of
 * them, and must cost the same for each.
 */
function compare(build: (size: number) => LockState, { one = {}, all = {} }: { one?: Acts; all?: Acts }): void {
  const costs = new Map<string, number>();
  for (const size of [few, many]) {
    const state = build(size);
    const acts = Object.entries({ ...one, ...all });
    const works = worksOf(
      acts.map(
        ([, act]) =>
          () =>
            act(state, size),
      ),
    );
    for (const [place, [name]] of acts.entries()) {
      const items = name in all ? size : 1;
      const cost = (works[place] as number) / items;
      const before = costs.get(name) ?? cost;
      // A logarithm grows by 1.6 from 2,000 to 200,000. A single action can also split a full node of a tree. A loop
      // over all of them costs 200,000.
      assert.ok(
        cost < 2.5 * before + (items === 1 ? 5_000 : 100),
        `${name}: ${before} where ${few} are, ${cost} where ${many} are`,
      );
      costs.set(name, cost);
    }
  }
}

/** Applies one request for each number below `size`. Its id is a name and the number. */
function fill(state: LockState, size: number, requestOf: (task: number) => Write, name = "q"): void {
  for (let from = 0; from < size; from += 500) {
    const entries = Array.from({ length: Math.min(500, size - from) }, (_, at) => {
      const entry = nextEntry(state, writeCommand(state, requestOf(from + at), { as: `${name}${from + at}` }));
      return { ...entry, index: logIndex(entry.index + at) };
    });
    receive(state, { type: "apply", entries, audience: "none" });
  }
}

/** Unrelated actions. */
const unrelatedActions: Acts = {
  "a lease is opened and ended": (state) => {
    const opened = responseTo(state, openLease("eve"));
    assert.ok(opened?.type === "leaseOpened");
    applyEntry(state, endLease(opened.lease));
  },
  "another lock is acquired and released": (state) =>
    applyEntry(state, releaseAll(1, grantAtOnce(state, acquireAll(1, "other")))),
  "an older client takes a lock": (state) => applyEntry(state, acquire("older", "eve")),
  "a request that nobody knows is cancelled": (state) => applyEntry(state, cancel("unknown", null)),
  "a page of locks": (state) => viewOf(state, list({ limit: 10 })),
  "a page of waiters": (state, size) => viewOf(state, { type: "waiters", lock: "x", after: size / 2, limit: 10 }),
  "a page of leases": (state) => viewOf(state, { type: "leases", owner: "", after: 1 as never, limit: 10 }),
  "a page of waits": (state) => viewOf(state, { type: "waits", limit: 10 }),
  "a lock is looked at": (state) => viewOf(state, { type: "inspect", lock: "x", token: null }),
};

const modes = {
  exclusive: exclusive("x"),
  shared: shared("x"),
  semaphore: permits("x", 1, 1),
};

/**
 * One request holds a lock, and `size` tasks wait for it with different priorities. In shared mode every thousandth
 * task requests it exclusively.
 */
function queue(size: number, demand: Demand, others: readonly Demand[] = []): LockState {
  const state = replicaWithLeases(5);
  grantAtOnce(state, acquireAll(1, demand.mode === "semaphore" ? demand : "x"));
  if (others.length > 0)
    grantAtOnce(
      state,
      acquireAll(
        1,
        others.map(({ lock }) => lock),
      ),
    );
  fill(state, size, (task) => {
    const first = demand.mode === "shared" && task % 1_000 === 999 ? exclusive("x") : demand;
    return acquireAll(2, [first, ...others], { context: `task ${task}`, priority: task % 3 });
  });
  assert.is(state.table.waiters.size, size);
  return state;
}

const newRequests = (demand: Demand): Acts => ({
  "another waits": (state) => enqueue(state, acquireAll(3, demand), "another"),
  "another overtakes most": (state) => enqueue(state, acquireAll(4, demand, { priority: 2 }), "urgent"),
  "another is rejected": (state) => responseTo(state, acquireAll(5, demand, { wait: 0 })),
  "one is cancelled": (state, size) => applyEntry(state, cancel(`q${size / 2}`, 2)),
  "one reaches its wait limit": (state, size) => applyEntry(state, alarmEntry(waitAlarm(requestId(`q${size / 4}`)))),
  "one is retried": (state, size) => responseTo(state, acquireAll(2, demand), `q${size - 1}`),
});

for (const [mode, demand] of Object.entries(modes)) {
  test(`the cost of an entry does not depend on the number of ${mode} requests in a queue`, () => {
    const nextIsGranted: Act = (state) => assert.is(applyEntry(state, releaseAll(1, 1)).waitResults.length, 1);
    const one = {
      ...unrelatedActions,
      ...newRequests(demand),
      ...(mode !== "shared" && { "the next is served": nextIsGranted }),
    };
    compare((size) => queue(size, demand), { one, all: { "all give up": (state) => applyEntry(state, endLease(2)) } });
  });
}

test("the cost of a grant of two locks does not depend on the length of their queues", () => {
  compare((size) => queue(size, shared("x"), [shared("y")]), {
    one: newRequests(shared("x")),
    all: {
      "one of the locks is released": (state) => applyEntry(state, releaseAll(1, 1)),
      "the other one is released": (state) => assert.ok(applyEntry(state, releaseAll(1, 2)).waitResults.length > 0),
      "their lease ends": (state) => applyEntry(state, endLease(2)),
    },
  });
});

for (const [mode, demand] of Object.entries({ shared: shared("x"), semaphore: permits("x", 1, 2 * many) })) {
  test(`the cost of an entry does not depend on the number of ${mode} holders of a lock`, () => {
    const build = (size: number): LockState => {
      const state = replicaWithLeases(5);
      fill(state, size, (task) => acquireAll(2, demand, { context: `task ${task}`, delay: 60_000 }));
      return state;
    };
    const one: Acts = {
      ...unrelatedActions,
      "another joins them": (state) => applyEntry(state, releaseAll(3, grantAtOnce(state, acquireAll(3, demand)))),
      "one leaves": (state, size) => applyEntry(state, releaseAll(2, size / 2)),
      "one leaves, by an older interface": (state, size) => applyEntry(state, release("x", { token: size / 4 + 1 })),
      "one changes what it says": (state, size) => applyEntry(state, proclaim("x", 2, size / 4, "new")),
      "one is asked to give up": (state, size) => applyEntry(state, askYield("x", { token: size / 4, force: true })),
      "one is cancelled": (state, size) => applyEntry(state, cancel(`q${size / 5}`, 2)),
      "somebody waits for them": (state) => enqueue(state, acquireAll(4, "x"), "q"),
      "and gives up": (state) => applyEntry(state, cancel("q", 4)),
    };
    const all: Acts = {
      "they are asked to give it up": (state) => applyEntry(state, askYield("x", { force: true })),
      "their lease expires": (state) => applyEntry(state, expire(2)),
    };
    compare(build, { one, all });
  });
}

test("when a lease with very many contended locks ends, each lock costs as much as with few locks", () => {
  const build = (size: number): LockState => {
    const state = replicaWithLeases(5);
    fill(state, size, (lock) => acquireAll(1, `lock ${lock}`), "held");
    fill(state, size, (lock) => acquireAll(2, `lock ${lock}`, { context: `task ${lock}` }));
    return state;
  };
  const end: Act = (state, size) => assert.is(applyEntry(state, endLease(1)).waitResults.length, size);
  compare(build, { all: { "it ends": end } });
});

test("the cost of waiting does not depend on the length of a chain of waits", () => {
  /** Each party holds a lock and waits for that of the next one. */
  const chain = (size: number): LockState => {
    const state = replicaWithLeases(5);
    fill(state, size + 1, (task) => acquireAll(1, `lock ${task}`, { context: `task ${task}` }), "held");
    fill(state, size, (task) => acquireAll(1, `lock ${task + 1}`, { context: `task ${task}` }));
    return state;
  };
  const one: Acts = {
    "another waits for the last of them": (state) => enqueue(state, acquireAll(2, "lock 0"), "q"),
    "the first of them waits for another": (state, size) => {
      grantAtOnce(state, acquireAll(3, "free"));
      enqueue(state, acquireAll(1, "free", { context: `task ${size}` }), "free");
      applyEntry(state, cancel("free", 1));
    },
  };
  const close: Act = (state, size) => {
    assert.is(responseTo(state, acquireAll(1, "lock 0", { context: `task ${size}` }))?.type, "deadlock");
  };
  compare(chain, { one, all: { "the cycle is closed": close } });
});

test.run();
