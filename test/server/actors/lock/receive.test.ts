import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Command } from "../../../../src/actors/core/messages.ts";
import { leaseId, logIndex, requestId, term } from "../../../../src/actors/core/scalars.ts";
import { lock } from "../../../../src/actors/lock/receive.ts";
import {
  acquire,
  acquireUnder,
  applyNext,
  applyWrite,
  expire,
  holderOf,
  implicitLeaseId,
  type LockMessage,
  nextEntry,
  noop,
  noopWrite,
  openLease,
  receive,
  release,
  replica,
  second,
  snapshotOf,
  writeCommand,
} from "./build.ts";

const test = suite("actors/lock: receive");

const held = { type: "held", holder: holderOf("anna", { lease: implicitLeaseId(1), token: 1, ttl: 30_000 }) };

test("a batch causes one message of changes, one of results that name a holder, and one of other results", () => {
  const state = replica({ digestEntries: 2 });
  const commands = [
    noop,
    writeCommand(state, acquire("job", "anna"), { as: "r2" }),
    writeCommand(state, acquire("job", "bert"), { as: "r3" }),
    writeCommand(state, openLease("carl"), { as: "r4" }),
  ];
  const entries = commands.map((command, place) => ({ index: logIndex(place + 1), term: term(1), command }));
  const twin = replica();
  const [, digestOf2, , digestOf4] = commands.map((command) => {
    applyNext(twin, command);
    return lock.inspect(twin).digest;
  });
  assert.equal(receive(state, { type: "apply", entries, audience: "proposer" }), [
    {
      type: "send",
      to: "lease",
      message: {
        type: "changed",
        changes: [
          { type: "termBegun", term: 1 },
          { type: "opened", lease: implicitLeaseId(1), ttl: 30_000, renewals: 0 },
          { type: "opened", lease: 1, ttl: 10_000, renewals: 0 },
        ],
      },
    },
    {
      type: "send",
      to: "lease",
      message: { type: "addRemainingTime", results: [{ requestId: "r3", result: held, attempt: 1 }] },
    },
    {
      type: "send",
      to: "gateway",
      message: {
        type: "results",
        applied: 4,
        results: [
          {
            requestId: "r2",
            result: { type: "granted", lease: implicitLeaseId(1), token: 1, ttl: 30_000 },
            attempt: 1,
          },
          { requestId: "r4", result: { type: "leaseOpened", lease: 1, ttl: 10_000 }, attempt: 1 },
        ],
      },
    },
    { type: "send", to: "raft", message: { type: "digest", digest: { index: 2, digest: digestOf2 } } },
    { type: "send", to: "raft", message: { type: "digest", digest: { index: 4, digest: digestOf4 } } },
  ]);
});

test("a replica that did not propose the entries sends no results, but all changes of leases", () => {
  const state = replica();
  const entries = [nextEntry(state, writeCommand(state, openLease("anna")))];
  assert.equal(receive(state, { type: "apply", entries, audience: "none" }), [
    {
      type: "send",
      to: "lease",
      message: { type: "changed", changes: [{ type: "opened", lease: 1, ttl: 10_000, renewals: 0 }] },
    },
  ]);
});

test("a gateway without responses gets the applied index after every elapsed entry", () => {
  const state = replica();
  const follow = (command: Command) =>
    receive(state, { type: "apply", entries: [nextEntry(state, command)], audience: "none" });
  assert.equal(follow(writeCommand(state, noopWrite)), []);
  assert.equal(follow(second), [
    { type: "send", to: "gateway", message: { type: "results", applied: 2, results: [] } },
  ]);
  assert.equal(follow(writeCommand(state, noopWrite)), []);
});

test("an entry with any index but the next one breaks an invariant", () => {
  const state = replica();
  applyNext(state, noop);
  for (const index of [1, 3]) {
    const entries = [{ index: logIndex(index), term: term(1), command: noop }];
    assert.throws(
      () => receive(state, { type: "apply", entries, audience: "none" }),
      /entries are applied once, in order/,
    );
  }
});

test("an entry of an unknown type stops the node", () => {
  const state = replica();
  const entries = [nextEntry(state, { type: "tomorrow" } as never)];
  assert.throws(
    () => receive(state, { type: "apply", entries, audience: "none" }),
    /the type of every log entry is known/,
  );
});

test("a check returns the holder through the lease actor, or `free` at once", () => {
  const state = replica();
  applyWrite(state, acquire("job", "anna"));
  const queries = [
    { type: "check", requestId: requestId("q1"), lock: "job" },
    { type: "check", requestId: requestId("q2"), lock: "other" },
  ] as const;
  assert.equal(receive(state, { type: "read", queries }), [
    {
      type: "send",
      to: "lease",
      message: {
        type: "addRemainingTime",
        results: [{ requestId: "q1", result: { type: "locked", holder: held.holder } }],
      },
    },
    {
      type: "send",
      to: "gateway",
      message: { type: "results", applied: 1, results: [{ requestId: "q2", result: { type: "free" } }] },
    },
  ]);
});

test("the lease actor learns which leases are live, have ended, or never existed", () => {
  const state = replica();
  applyWrite(state, openLease("anna"));
  applyWrite(state, openLease("bert"));
  applyWrite(state, acquire("job", "carl"));
  applyNext(state, expire(1));
  applyWrite(state, release("job", { token: 1, owner: "carl" }));
  const expected = [
    [1, "ended"],
    [2, "live"],
    [3, "unknown"],
    [implicitLeaseId(1), "ended"],
    [implicitLeaseId(2), "unknown"],
  ] as const;
  const queries = expected.map(([lease]) => ({
    type: "lease" as const,
    requestId: requestId(`q${lease}`),
    lease: leaseId(lease),
  }));
  assert.equal(receive(state, { type: "read", queries }), [
    {
      type: "send",
      to: "lease",
      message: {
        type: "leases",
        results: expected.map(([lease, outcome]) => ({ requestId: `q${lease}`, lease, outcome })),
      },
    },
  ]);
});

test("a count returns leases, locks and the fencing counter", () => {
  const state = replica();
  applyWrite(state, openLease("anna"));
  applyWrite(state, acquireUnder(1, "a", "anna"));
  applyWrite(state, acquireUnder(1, "b", "anna"));
  applyWrite(state, release("a", { lease: 1 }));
  assert.equal(receive(state, { type: "count", call: 5 } as LockMessage), [
    {
      type: "send",
      to: "gateway",
      message: { type: "counted", call: 5, counts: { leases: 1, locks: 1, fencingCounter: 2 } },
    },
  ]);
});

const catchUp = (call: number, committed: number): LockMessage => ({
  type: "catchUp",
  call,
  committed: logIndex(committed),
});
const caughtUp = (effects: ReturnType<typeof receive>): number[] =>
  effects.flatMap((effect) =>
    effect.type === "send" && effect.message.type === "caughtUp" ? effect.message.call : [],
  );

test("each request to catch up gets one response, as soon as the table contains its index", () => {
  const state = replica();
  assert.equal([...receive(state, catchUp(0, 2)), ...receive(state, catchUp(1, 1))], []);
  const responses = [noop, noop, noop].map((command) => caughtUp(applyNext(state, command)));
  assert.equal(responses, [[1], [0], []]);
  assert.equal(receive(state, catchUp(0, 3)), [
    { type: "send", to: "gateway", message: { type: "caughtUp", call: 0 } },
  ]);
});

test("a table catches up through a snapshot only with its last slice", () => {
  const source = replica({ sliceRecords: 2 });
  for (const owner of ["anna", "bert"]) applyWrite(source, openLease(owner));
  const state = replica();
  receive(state, catchUp(0, 1));
  const responses = snapshotOf(source).map((slice) => caughtUp(receive(state, { type: "restore", slice })));
  assert.equal(responses, [[], [0]]);
});

test.run();
