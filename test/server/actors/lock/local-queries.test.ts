// Queries that a node executes on its own lock table: the longest queues, the requests of a lease, and the last
// deadlocks.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Effect, setTimer } from "../../../../src/actors/core/actor.ts";
import { instant, leaseId, millis } from "../../../../src/actors/core/scalars.ts";
import type { LocalQuery, QueuesQuery, Result } from "../../../../src/actors/formats/operations.ts";
import { deadlocksKept } from "../../../../src/actors/lock/local-queries.ts";
import { lock } from "../../../../src/actors/lock/receive.ts";
import { newScan, scannedMax, scanSlice, sliceQueuesMax } from "../../../../src/actors/lock/rules/queue-scan.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { applyWrite, openLease, receive } from "./build.ts";
import { acquireAll, cancel, enqueue, grantAtOnce, replicaWithLeases, responseTo, shared } from "./queue-build.ts";

const test = suite("actors/lock: local queries");

const nextSlice = (state: LockState) => receive(state, { type: "timeout", timer: "scan" });
const resultsIn = (effects: readonly Effect<"lock">[]): Result[] =>
  effects.flatMap((effect) =>
    effect.type === "send" && effect.message.type === "responded" ? [effect.message.result] : [],
  );

function resultOf<Type extends Result["type"]>(state: LockState, query: LocalQuery, type: Type) {
  let effects = receive(state, { type: "query", call: 1, query });
  while (effects[0]?.type === "setTimer") effects = nextSlice(state);
  const [result] = resultsIn(effects);
  assert.is(result?.type, type);
  return result as Extract<Result, { type: Type }>;
}

const queues = (fields: Partial<QueuesQuery> = {}): QueuesQuery => ({
  type: "queues",
  prefix: "",
  order: "length",
  limit: 100,
  ...fields,
});

const namesIn = (result: Result | undefined) =>
  result?.type === "queueList" ? result.queues.map(({ lock }) => lock) : [];

/** The queue of a/long is the longest, and the request for b/old is the oldest. No request waits for a/free. */
function threeQueues(): LockState {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, ["a/free", shared("a/long"), "a/new", "b/old"], { requestedAt: 5 }));
  grantAtOnce(state, acquireAll(4, shared("a/long"), { requestedAt: 7 }));
  enqueue(state, acquireAll(2, "a/new", { requestedAt: 30, context: "new" }), "new");
  enqueue(state, acquireAll(2, "a/long", { requestedAt: 20 }), "long 1");
  enqueue(state, acquireAll(3, ["b/old", "a/long"], { requestedAt: 10 }), "long 2");
  return state;
}

test("a queue is shown with its length, its first request and its oldest holder", () => {
  const held = { holders: 2, oldest: { owner: "anna", lease: 1, token: 1, grantedAt: 5 }, newestGrantedAt: 7 };
  assert.equal(resultOf(threeQueues(), queues({ limit: 1 }), "queueList"), {
    type: "queueList",
    queues: [{ lock: "a/long", length: 2, requestedAt: 20, sinceGrant: null, begunAt: 20, candidates: 0, ...held }],
    total: 3,
    isWhole: true,
  });
});

test("a queue is shown with the newest of several grants", () => {
  const state = replicaWithLeases();
  for (const lease of [1, 2, 3]) grantAtOnce(state, acquireAll(lease, shared("x"), { requestedAt: 10 * lease }));
  enqueue(state, acquireAll(4, "x", { requestedAt: 40 }), "writer");
  assert.is(resultOf(state, queues(), "queueList").queues[0]?.newestGrantedAt, 30);
});

test("a queue that has moved is shown with the time since its last grant", () => {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "a"));
  for (const lease of [2, 3]) enqueue(state, acquireAll(lease, "a"), `of ${lease}`);
  applyWrite(state, { type: "forceRelease", lock: "a", token: null, reason: "stuck" });
  const sinceGrantAt = (now: number) => {
    const [result] = resultsIn(lock.receive(state, { type: "query", call: 1, query: queues() }, instant(now)));
    return result?.type === "queueList" ? Number(result.queues[0]?.sinceGrant) : Number.NaN;
  };
  assert.is(sinceGrantAt(90_700) - sinceGrantAt(90_000), 700);
});

test("queues are ordered and filtered as requested", () => {
  const cases: readonly (readonly [Partial<QueuesQuery>, names: readonly string[], total: number])[] = [
    [{}, ["a/long", "b/old", "a/new"], 3],
    [{ order: "waitingTime" }, ["b/old", "a/long", "a/new"], 3],
    [{ order: "waitingTime", limit: 1 }, ["b/old"], 3],
    [{ prefix: "a/" }, ["a/long", "a/new"], 2],
    [{ visible: ["a/n", "b"] }, ["b/old", "a/new"], 2],
    [{ prefix: "c" }, [], 0],
  ];
  for (const [fields, names, total] of cases) {
    const result = resultOf(threeQueues(), queues(fields), "queueList");
    assert.equal([namesIn(result), result.total], [names, total], JSON.stringify(fields));
  }
});

const groupSize = 50;

/** Request `n` waits since time `n`, for the 50 locks whose names begin with `n/`. */
function manyQueues(count: number): LockState {
  const state = replicaWithLeases();
  for (let n = 0; n < count / groupSize; n += 1) {
    const names = Array.from({ length: groupSize }, (_, each) => `${n}/${each}`);
    grantAtOnce(state, acquireAll(1, names));
    enqueue(state, acquireAll(2, names, { requestedAt: n, context: `${n}` }), `q${n}`);
  }
  return state;
}

test("many queues are examined in slices, one query after the other, and entries are applied in between", () => {
  const state = manyQueues(3 * sliceQueuesMax);
  enqueue(state, acquireAll(3, "7/7"), "second");
  const timer = setTimer("scan", millis(0));
  assert.equal(receive(state, { type: "query", call: 1, query: queues({ limit: 2 }) }), [timer]);
  assert.equal(receive(state, { type: "query", call: 2, query: queues({ prefix: "90/", limit: 1 }) }), []);
  assert.is(responseTo(state, acquireAll(4, "other"))?.type, "granted");
  const slices = Array.from({ length: 5 }, () => nextSlice(state));
  assert.equal(
    slices.map((effects) => [resultsIn(effects).map(namesIn), effects.at(-1)?.type === "setTimer"]),
    [
      [[], true],
      [[["7/7", "0/0"]], true],
      [[], true],
      [[], true],
      [[["90/0"]], false],
    ],
  );
});

test("a queue that exists throughout a scan is listed once, however many others end meanwhile", () => {
  const state = manyQueues(2 * sliceQueuesMax);
  const last = (2 * sliceQueuesMax) / groupSize - 1;
  for (const name of ["0/0", `${last}/0`]) enqueue(state, acquireAll(3, name, { context: name }), name);
  enqueue(state, acquireAll(3, `${last - 1}/0`, { context: "ends" }), "ends");
  receive(state, { type: "query", call: 1, query: queues({ limit: 4 }) });
  for (const request of ["ends", `q${last - 1}`, "q1", "q2", "q3"]) applyWrite(state, cancel(request, null));
  assert.equal(namesIn(resultsIn(nextSlice(state))[0]).slice(0, 3), ["0/0", `${last}/0`, "0/1"]);
});

test("a scan ends at its limit, and reports that it is incomplete", () => {
  const { table } = manyQueues(2 * sliceQueuesMax);
  const outcome = scanSlice(table, { ...newScan(1, queues()), examined: scannedMax - sliceQueuesMax }, () => null);
  assert.equal(outcome?.type === "queueList" && [outcome.total, outcome.isWhole], [sliceQueuesMax, false]);
});

test("the requests of a lease are listed oldest first, with the position at which each is furthest back", () => {
  const state = threeQueues();
  const listed = (lease: number, fields: { after?: number; limit?: number; principal?: string } = {}) => {
    const query = { type: "leaseWaiters", lease: leaseId(lease), after: 0, limit: 100, ...fields } as const;
    const { waiters, total } = resultOf(state, query, "waiterList");
    return [waiters.map(({ requestId, position }) => `${requestId}: ${position}`), total];
  };
  assert.equal(listed(2), [["new: 1", "long 1: 1"], 2]);
  assert.equal(listed(2, { limit: 1 }), [["new: 1"], 2]);
  assert.equal(listed(2, { after: 1 }), [["long 1: 1"], 2]);
  assert.equal(listed(3), [["long 2: 2"], 1]);
  assert.equal(listed(3, { principal: "other" }), [[], 0]);
  assert.equal(listed(99), [[], 0]);
});

/** Anna holds x and waits for y, which bert holds. */
function aboutToDeadlock(): LockState {
  const state = replicaWithLeases();
  grantAtOnce(state, acquireAll(1, "x"));
  grantAtOnce(state, acquireAll(2, "y"));
  enqueue(state, acquireAll(1, "y"), "q1");
  return state;
}

test("a deadlock is counted once, also if its request is retried, and belongs to a lock of its cycle", () => {
  const state = aboutToDeadlock();
  for (const _ of [1, 2]) assert.is(responseTo(state, acquireAll(2, ["free", "x"]), "q2")?.type, "deadlock");
  assert.is(lock.inspect(state).deadlocksRejected, 1);
  const locks = (visible: readonly string[]) =>
    resultOf(state, { type: "deadlocks", visible }, "deadlockList").events.map((event) => event.lock);
  assert.equal([locks(["x"]), locks(["free", "y"])], [["x"], []]);
});

test("the last deadlocks are kept, newest first", () => {
  const state = aboutToDeadlock();
  for (let n = 0; n < deadlocksKept + 5; n += 1) responseTo(state, acquireAll(2, "x"));
  const newest = state.table.index;
  applyWrite(state, openLease("later"));
  assert.equal(
    resultOf(state, { type: "deadlocks" }, "deadlockList").events.map(({ revision }) => revision),
    Array.from({ length: deadlocksKept }, (_, age) => newest - age),
  );
  assert.is(lock.inspect(state).deadlocksRejected, deadlocksKept + 5);
});

test("the event of a very long cycle has its first edges, so that all kept deadlocks can be listed", () => {
  const state = replicaWithLeases();
  const parties = 20;
  const nameOf = (party: number) => `${party % parties}`.padEnd(512, "x");
  const by = (party: number, name: string) => ({ ...acquireAll(1, name), context: `task ${party}` });
  for (let party = 0; party < parties; party += 1) grantAtOnce(state, by(party, nameOf(party)));
  for (let party = 1; party < parties; party += 1) enqueue(state, by(party, nameOf(party + 1)), `q${party}`);
  const outcomes = Array.from({ length: deadlocksKept }, () => responseTo(state, by(0, nameOf(1))));
  const cycle = outcomes[0]?.type === "deadlock" ? outcomes[0].cycle : [];
  const { events } = resultOf(state, { type: "deadlocks" }, "deadlockList");
  assert.equal([cycle.length, events.length, events[0]?.cycle?.[0]], [parties, deadlocksKept, cycle[0]]);
});

test.run();
