// What the queries say about a stuck lock when clients nest their requests and limit their waits, as libraries do.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Command, WaiterRecord } from "../../../../src/actors/core/messages.ts";
import { instant, leaseId, logIndex, requestId, wallTime } from "../../../../src/actors/core/scalars.ts";
import type { LocalQuery, Outcome, WaitView, Write } from "../../../../src/actors/formats/operations.ts";
import { lock } from "../../../../src/actors/lock/receive.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { putWaiter } from "../../../../src/actors/lock/table/queue-table.ts";
import { waitAlarm } from "../../../../src/actors/rules/alarms.ts";
import { toQueues } from "../../../../src/transport/api/v1/messages.ts";
import { nextEntry, receive, upgradeEntry, writeCommand } from "./build.ts";
import {
  acquireAll,
  alarmEntry,
  cancel,
  endLease,
  forceRelease,
  releaseAll,
  replicaWithLeases,
  viewOf,
} from "./queue-build.ts";

const test = suite("actors/lock: culprits");

function upgraded(): LockState {
  const state = replicaWithLeases(5);
  receive(state, { type: "apply", entries: [upgradeEntry(state)], audience: "proposer" });
  return state;
}

/** Applies a command as a follower does, at this time of its own clock and of the leader's. */
function commandAt(state: LockState, ms: number, command: Command): void {
  const entry = { ...nextEntry(state, command), loggedAt: wallTime(ms) };
  receive(state, { type: "apply", entries: [entry], audience: "forwarder" }, instant(ms));
}

const writeAt = (state: LockState, ms: number, write: Write, as?: string): void =>
  commandAt(state, ms, writeCommand(state, write, as === undefined ? {} : { as }));
const timeOut = (state: LockState, ms: number, request: string): void =>
  commandAt(state, ms, alarmEntry(waitAlarm(requestId(request))));

function local<Type extends Outcome["type"]>(state: LockState, ms: number, query: LocalQuery, type: Type) {
  const [effect] = receive(state, { type: "query", call: 1, query }, instant(ms));
  assert.ok(effect?.type === "send" && effect.message.type === "responded");
  assert.is(effect.message.result.type, type);
  return effect.message.result as Extract<Outcome, { type: Type }>;
}

const chainFrom = (state: LockState, name: string, ms = 0, fields: object = {}): readonly WaitView[] =>
  local(state, ms, { type: "waitChains", locks: [name], limit: 500, ...fields }, "waitGraph").waits;
const texts = (waits: readonly WaitView[]): string[] =>
  waits.map(({ waiter, lock, blocker }) => `${waiter.owner}${waiter.context} ${lock} ${blocker.owner}`);

/** Anna holds invoices. Bert holds ledger, and waits for invoices with `inner`. Carl waits for ledger. */
function withInner(inner: Write): LockState {
  const state = upgraded();
  writeAt(state, 0, acquireAll(1, "invoices", { delay: 30_000 }));
  writeAt(state, 0, acquireAll(2, "ledger"));
  writeAt(state, 0, inner, "inner");
  writeAt(state, 0, acquireAll(3, "ledger"), "last");
  return state;
}

const nested = acquireAll(2, "invoices", { context: "#2", within: [2] });

test("a nested request has edges from the party around it, in the chains and in the whole graph", () => {
  const state = withInner(nested);
  const chain = chainFrom(state, "ledger");
  assert.equal(texts(chain), ["carl ledger bert", "bert#2 invoices anna", "bert invoices anna"]);
  assert.equal(
    chain.map((edge) => edge.requestId),
    ["last", "inner", "inner"],
  );
  const whole = viewOf(state, { type: "waits", limit: 100 }) as Extract<Outcome, { type: "waitGraph" }>;
  assert.equal(texts(whole.waits).sort(), texts(chain).sort());
});

test("the whole graph, which an older node may receive, has none of the fields that only chains have", () => {
  const whole = viewOf(withInner(nested), { type: "waits", limit: 100 }) as Extract<Outcome, { type: "waitGraph" }>;
  assert.equal([...new Set(whole.waits.flatMap(Object.keys))].sort(), ["blocker", "isHolder", "lock", "waiter"]);
});

test("a request in another task of the holder does not continue the chain", () => {
  const chain = chainFrom(withInner(acquireAll(2, "invoices", { context: "#2" })), "ledger");
  assert.equal([texts(chain), chain[0]?.isBlockerWaiting], [["carl ledger bert"], undefined]);
});

test("a party of another lease waits for a nested request until that lease ends", () => {
  const state = withInner(acquireAll(4, "invoices", { within: [2] }));
  assert.equal(texts(chainFrom(state, "invoices")), ["dora invoices anna", "bert invoices anna"]);
  writeAt(state, 0, endLease(2));
  assert.equal(texts(chainFrom(state, "invoices")), ["dora invoices anna"]);
});

test("a holder is marked as waiting also if its request has no edge, unless the caller may not see that lock", () => {
  const state = withInner(nested);
  writeAt(state, 0, forceRelease("invoices"));
  const chain = chainFrom(state, "ledger");
  assert.equal([texts(chain), chain[0]?.isBlockerWaiting], [["carl ledger bert"], true]);
  assert.is(chainFrom(state, "ledger", 0, { visible: ["ledger"] })[0]?.isBlockerWaiting, undefined);
});

test("a holder that is a candidate is not marked as waiting", () => {
  const state = withInner({ ...nested, isElection: true });
  assert.is(chainFrom(state, "ledger")[0]?.isBlockerWaiting, undefined);
});

test("the party around a nested request has been able to work since that request ended", () => {
  const state = withInner(nested);
  writeAt(state, 120_000, releaseAll(1, 1));
  assert.is(chainFrom(state, "ledger", 126_000)[0]?.sinceBlockerWaited, 6_000);
});

test("a brief nested wait excuses the party around it only if it fails", () => {
  const [granted, failed] = [withInner(nested), withInner(nested)];
  writeAt(granted, 1_000, releaseAll(1, 1));
  timeOut(failed, 1_000, "inner");
  const sinceWaited = (state: LockState) => chainFrom(state, "ledger", 7_000)[0]?.sinceBlockerWaited;
  assert.equal([sinceWaited(granted), sinceWaited(failed)], [undefined, 6_000]);
});

/** The queues at `ms`, each with its `no_progress_ms` and `stalled_ms`. */
function stalls(state: LockState, ms: number, order: "stalled" | "noProgress" = "noProgress"): string[] {
  const { queues } = toQueues(
    local(state, ms, { type: "queues", prefix: "", order, limit: 9 }, "queueList"),
    wallTime(ms),
  );
  return queues.map((queue) => `${queue.lock} ${queue.noProgressMs} ${queue.stalledMs}`);
}

test("a stall counts from the start of the queue, however young its first request is", () => {
  const state = upgraded();
  writeAt(state, 0, acquireAll(1, ["stuck", "other"]));
  writeAt(state, 1_000, acquireAll(2, "stuck"), "first");
  writeAt(state, 5_000, acquireAll(3, "other"));
  writeAt(state, 8_000, acquireAll(4, "stuck"));
  timeOut(state, 9_000, "first");
  assert.equal(stalls(state, 10_000), ["stuck 9000 2000", "other 5000 5000"]);
  assert.equal(stalls(state, 10_000, "stalled"), ["other 5000 5000", "stuck 9000 2000"]);
});

test("a stall of an old queue counts from its last grant, and that of a new queue from its start", () => {
  const state = upgraded();
  for (const lease of [1, 2, 3]) writeAt(state, 0, acquireAll(lease, "busy"), `of ${lease}`);
  writeAt(state, 59_000, releaseAll(1, 1));
  assert.equal(stalls(state, 60_000), ["busy 1000 1000"]);
  timeOut(state, 70_000, "of 3");
  writeAt(state, 80_000, acquireAll(4, "busy"));
  assert.equal(stalls(state, 80_500), ["busy 500 500"]);
});

const byGrantAge = (state: LockState, limit: number): string[] =>
  local(state, 60_000, { type: "queues", prefix: "", order: "grantAge", limit }, "queueList").queues.map(
    ({ lock, length, candidates }) => (candidates === length ? `${lock} (election)` : lock),
  );
const candidate = (lease: number, name: string): Write => ({ ...acquireAll(lease, name), isElection: true });

test("the oldest grant is found among hundreds of queues that have stalled longer", () => {
  const state = upgraded();
  writeAt(state, 1_000, acquireAll(1, "old"));
  for (let index = 0; index < 300; index += 1) {
    for (const lease of [2, 3]) writeAt(state, 2_000 + index, acquireAll(lease, `job/${index}`));
  }
  writeAt(state, 59_000, acquireAll(4, "old"));
  assert.equal(byGrantAge(state, 3), ["old", "job/0", "job/1"]);
});

test("by the age of grants, a lock without a holder counts from the start of its queue, and elections come last", () => {
  const state = upgraded();
  for (const lease of [1, 2]) writeAt(state, 0, candidate(lease, "leader"));
  writeAt(state, 0, acquireAll(1, "delayed", { delay: 30_000 }));
  for (const lease of [1, 2]) writeAt(state, 1_000, acquireAll(lease, "old"));
  writeAt(state, 2_000, acquireAll(3, "delayed"));
  writeAt(state, 2_000, forceRelease("delayed"));
  for (const lease of [4, 5]) writeAt(state, 3_000, acquireAll(lease, "young"));
  assert.equal(byGrantAge(state, 9), ["old", "delayed", "young", "leader (election)"]);
});

for (const [holder, write] of Object.entries({
  "an ordinary holder": acquireAll(1, "x"),
  "a leader": candidate(1, "x"),
})) {
  test(`a queue counts its candidates: behind ${holder}`, () => {
    const state = upgraded();
    writeAt(state, 0, write);
    writeAt(state, 0, candidate(2, "x"), "standby");
    assert.equal(byGrantAge(state, 1), ["x (election)"]);
    writeAt(state, 0, acquireAll(3, "x"), "job");
    assert.equal(byGrantAge(state, 1), ["x"]);
    assert.equal(texts(chainFrom(state, "x").filter(({ isElection }) => isElection)), ["bert x anna"]);
    timeOut(state, 1_000, "job");
    assert.equal(byGrantAge(state, 1), ["x (election)"]);
    writeAt(state, 2_000, acquireAll(3, "x"));
    timeOut(state, 3_000, "standby");
    assert.equal(byGrantAge(state, 1), ["x"]);
  });
}

test("an ordinary request behind a leader counts by the age of grants, but the queue stays an election", () => {
  const state = upgraded();
  for (const write of [candidate(1, "e"), acquireAll(3, "e"), candidate(2, "e")]) writeAt(state, 0, write);
  for (const lease of [4, 5]) writeAt(state, 1_000, acquireAll(lease, "x"));
  assert.equal(byGrantAge(state, 2), ["e", "x"]);
  for (const order of ["stalled", "noProgress"] as const) {
    const { queues } = local(state, 60_000, { type: "queues", prefix: "", order, limit: 2 }, "queueList");
    assert.equal(
      queues.map(({ lock, isElection, candidates }) => `${lock} ${isElection} ${candidates}`),
      ["x undefined 0", "e true 1"],
    );
  }
});

test("an estimate is at least the time since the last grant", () => {
  const state = upgraded();
  for (const lease of [1, 2, 3, 4, 5]) writeAt(state, 0, acquireAll(lease, "x"));
  writeAt(state, 100, releaseAll(1, 1));
  writeAt(state, 200, releaseAll(2, 2));
  const estimateAt = (ms: number) =>
    local(state, ms, { type: "leaseWaiters", lease: leaseId(5), after: 0, limit: 1 }, "waiterList").waiters[0]
      ?.estimate;
  assert.equal([estimateAt(250), estimateAt(30_200)], [200, 60_000]);
});

test("a follower counts timed-out waits, but not those from before its start, nor other failed requests", () => {
  const state: LockState = { ...upgraded(), startedAt: wallTime(5_000) };
  writeAt(state, 0, acquireAll(1, "x"));
  for (const name of ["old", "new", "cancelled"]) writeAt(state, 0, acquireAll(2, "x", { context: name }), name);
  timeOut(state, 4_000, "old");
  timeOut(state, 6_000, "new");
  writeAt(state, 6_000, cancel("cancelled", 2));
  writeAt(state, 6_000, acquireAll(3, "x", { wait: 0 }));
  assert.equal([lock.inspect(state).timeouts, state.table.waiters.size], [1, 0]);
});

/** How often the queries of the console read a request, with this many nested ones. */
function readsWith(size: number): number {
  const state = withInner(nested);
  const inner = state.table.waiters.get(requestId("inner")) as WaiterRecord;
  let reads = 0;
  for (let at = 1; at < size; at += 1) {
    putWaiter(state.table, {
      ...inner,
      requestId: requestId(`r${at}`),
      context: `task ${at}`,
      index: logIndex(state.table.index + at),
      get demands() {
        reads += 1;
        return inner.demands;
      },
    });
  }
  reads = 0;
  assert.equal(stalls(state, 0).sort(), ["invoices 0 0", "ledger 0 0"]);
  assert.ok(texts(chainFrom(state, "ledger")).includes("bert invoices anna"));
  viewOf(state, { type: "waits", limit: 500 });
  return reads;
}

test("the queries read no more requests among 100,000 waiters than among 1,000", () => {
  const reads = readsWith(1_000);
  assert.ok(reads > 0);
  assert.is(readsWith(100_000), reads);
});

test.run();
