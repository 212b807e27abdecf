// All memory counts for a principal, and leases without one are protected by their locks.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Command } from "../../../../src/actors/core/messages.ts";
import { requestId } from "../../../../src/actors/core/scalars.ts";
import type { Write } from "../../../../src/actors/formats/operations.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { stateDigest } from "../../../../src/actors/lock/table/table.ts";
import { fc } from "../../../support/fast-check.ts";
import {
  acquire,
  acquireUnder,
  applyNext,
  effectsOf,
  noopWrite,
  type Options,
  openLease,
  passSeconds,
  receive,
  release,
  replica,
  upgradeEntry,
  type WriteOptions,
  writeCommand,
} from "./build.ts";
import {
  acquireAll,
  askYield,
  endLease,
  forceRelease,
  proclaim,
  releaseAll,
  restoredFrom,
  shared,
} from "./queue-build.ts";
import { entryOf, steps } from "./random-build.ts";
import { as, holders, type Step, testCases } from "./steps.ts";

const test = suite("actors/lock: charges");

function upgraded(options: Options = {}): LockState {
  const state = replica(options);
  receive(state, { type: "apply", entries: [upgradeEntry(state)], audience: "proposer" });
  return state;
}

const from =
  (name: string, holds: readonly string[] = [`${name}/`]) =>
  (write: Write): Write => ({ ...write, by: { name, holds, manages: [], quotas: {} } });
const [a, b] = [from("a"), from("b")];

/** Applies a write as a leader with this limit proposes it. */
const apply = (
  state: LockState,
  write: Write,
  { bytesMax = 1e9, ...options }: WriteOptions & { bytesMax?: number } = {},
) => effectsOf(applyNext(state, { ...writeCommand(state, write, options), bytesMax } as Command)).result;

const accountsOf = ({ table }: LockState) =>
  Object.fromEntries([...table.accounts].map(([name, each]) => [name, [each.bytes, each.digestOfRetries.bytes]]));
const bytesOf = ({ table }: LockState, name: string): number => table.accounts.get(name)?.bytes ?? 0;

const unknown = { type: "leaseUnknown", lease: 1 };
const forbidden = (lock: string) => ({ type: "forbidden", lock });
const oldLease: readonly Step[] = [
  [openLease("anna"), "leaseOpened"],
  [acquireAll(1, ["b/x", "c/x"]), "granted"],
];
const both = from("both", ["c/", "b/", "b/x"]);

testCases(
  test,
  {
    "a lease without a principal cannot be used without the right to hold all its locks": [
      ...oldLease,
      ...[a, b, from("viewer", []), from("near", ["b/xx", "c/"])].flatMap((other): Step[] => [
        [other(endLease(1)), forbidden("")],
        [other(releaseAll(1, 1)), unknown],
        [other(release("b/x", { lease: 1 })), unknown],
        [other(release("b/x", { token: 1 })), "heldByAnotherOwner"],
        [other(proclaim("b/x", 1, 1, "text")), unknown],
        [other(acquireAll(1, "a/x")), unknown],
        [other(acquireUnder(1, "a/x", "anna")), unknown],
      ]),
      holders("b/x", "anna 1"),
      [both(endLease(1)), { type: "leaseClosed", locks: 2 }],
    ],
    "the locks that such a lease waits for protect it too": [
      [acquire("b/x", "bert"), "granted"],
      [openLease("anna"), "leaseOpened"],
      [as("waiting", acquireAll(1, "b/x")), "queued"],
      [a(endLease(1)), forbidden("")],
      [a({ type: "cancel", request: requestId("waiting"), lease: null, onlyWaiting: true }), forbidden("b/x")],
      [b(endLease(1)), "leaseClosed", { waiting: "leaseEnded" }],
    ],
    "the first principal that acquires under such a lease gets it, with all that it has": [
      ...oldLease,
      [acquire("c/y", "bert"), "granted"],
      [acquireAll(1, "c/y"), "queued"],
      [both(acquireAll(1, "b/y")), "granted"],
      [from("all", [""])(releaseAll(1, 1)), unknown],
      (state) => assert.equal(state.table.usage.get("both"), { leases: 1, locks: 4, waiting: 1 }),
      (state) => assert.equal(accountsOf(state), accountsOf(restoredFrom(state))),
    ],
  },
  upgraded,
);

test("a replica decides by the limit in the entry, not by its own", () => {
  for (const lockTableBytesMax of [100, 1e9]) {
    const state = upgraded({ lockTableBytesMax });
    assert.equal(apply(state, a(openLease("anna")), { bytesMax: 900 }), { type: "quota", quota: "share", limit: 800 });
    assert.is(apply(state, a(openLease("anna")), { bytesMax: 9000 })?.type, "leaseOpened");
  }
});

test("a force-release leaves a lasting outcome only if it has ended a grant, or is from a released log", () => {
  const state = upgraded();
  apply(state, forceRelease("x"), { as: "nothing" });
  applyNext(state, writeCommand(state, forceRelease("x"), { as: "released" }));
  apply(state, acquire("x", "anna"), { as: "gateway.1" });
  apply(state, forceRelease("x"), { as: "grant" });
  assert.equal(
    state.table.retries.lasting.values().map((each) => each.requestId),
    ["released", "grant"],
  );
});

test("a waiting request counts for at least as much as its grant will", () => {
  const state = upgraded();
  const locks = Array.from({ length: 64 }, (_, at) => `a/${at}`);
  apply(state, acquire("a/0", "bert"));
  apply(state, a(openLease("anna")));
  apply(state, a(acquireAll(1, locks, { metadata: "€".repeat(1_300) })));
  const waiting = bytesOf(state, "a");
  apply(state, release("a/0", { token: 1 }));
  assert.is(state.table.locks.size, 64);
  assert.ok(bytesOf(state, "a") <= waiting);
});

test("the reason of a yield request counts for its sender, once for each holder", () => {
  const state = upgraded();
  apply(state, b(openLease("anna")));
  for (let count = 0; count < 50; count += 1) apply(state, b(acquireAll(1, shared("x"))));
  const [before, request] = [bytesOf(state, "b"), a(askYield("x", { reason: "r".repeat(1_000) }))];
  assert.is(apply(state, request, { bytesMax: before + 40_000 })?.type, "quota");
  assert.is(apply(state, request)?.type, "yieldAsked");
  assert.equal([bytesOf(state, "b"), bytesOf(state, "a") > 50_000], [before, true]);
  assert.ok(state.table.retries.brief.values().at(-1)?.listBytes, "the list of tokens counts too");
});

test("a flood drops only the outcomes of its own principal, also after a snapshot", () => {
  const options = { retention: { bytesMax: 10_000 } };
  const original = upgraded(options);
  const committedAtArrival = original.table.index;
  const first = apply(original, b(acquire("b/x", "bert")), { as: "grant" });
  apply(original, b(release("b/x", { token: 1 })), { as: "release" });
  for (let count = 0; count < 200; count += 1) apply(original, a(noopWrite));
  for (const state of [restoredFrom(original, options), original]) {
    assert.is(first?.type, "granted");
    assert.equal(apply(state, b(release("b/x", { token: 1 })), { as: "release" }), { type: "released", token: 1 });
    assert.is(apply(state, b(openLease("bert")), { committedAtArrival })?.type, "leaseOpened");
    assert.is(apply(state, a(openLease("anna")), { committedAtArrival })?.type, "forgotten");
    assert.is(apply(state, openLease("anyone"), { committedAtArrival })?.type, "forgotten");
  }
});

test("snapshots restore the accounts, replicas agree, and nothing is charged once everything has ended", async () => {
  const options = { retention: { bytesMax: 3_000 } };
  const senders = [from("a", [""]), from("b", [""]), (write: Write) => write];
  await fc.assert(
    fc.property(
      steps(60),
      fc.iterator(fc.constantFrom(...senders), { minLength: Number.POSITIVE_INFINITY }),
      (history, next) => {
        const state = upgraded(options);
        for (const [at, owner] of ["anna", "bert", "carl", "dora"].entries())
          apply(state, senders[at % 3]?.(openLease(owner)) as Write);
        let copy = restoredFrom(state, options);
        for (const [at, step] of history.entries()) {
          const given = entryOf(state, step);
          const command =
            given.type === "write"
              ? { ...given, bytesMax: 20_000, write: (next.next().value as (typeof senders)[number])(given.write) }
              : given;
          for (const each of [state, copy]) applyNext(each, command);
          assert.equal([stateDigest(copy.table), accountsOf(copy)], [stateDigest(state.table), accountsOf(state)]);
          if (at % 7 === 0) copy = restoredFrom(state, options);
        }
        for (const id of state.table.leases.keys()) apply(state, endLease(id), { as: `end ${id}` });
        passSeconds(state, 602);
        const delayed = state.table.delays.values().flatMap(({ principal }) => principal ?? []);
        assert.equal([...state.table.accounts.keys()].sort(), [...new Set(delayed)].sort());
      },
    ),
    { numRuns: 30 },
  );
});

test("entries below level 3 charge no record to their principal", () => {
  const by = { name: "a", manages: [], quotas: { locks: 1 } };
  const state = replica();
  for (const write of [openLease("anna"), acquireAll(1, "x"), endLease(1)])
    applyNext(state, writeCommand(state, { ...write, by }));
  const { lasting, brief, ended } = state.table.retries;
  assert.equal(
    [lasting, brief, ended].map((queue) => queue.values().map((each) => "principal" in each)),
    [[false], [false, false], [false]],
  );
});

test.run();
