// Each check of the record finds its kind of damage, and accepts the innocent record that looks most like it.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Call, type Hold, type SoakRecord, ttlMs, violationsOf } from "./record.ts";

const test = suite("interop/clients/soak/record");

const first: Hold = { client: "go", lock: "a", isShared: true, token: 5, from: 0, to: 10 };
const hold = (change: Partial<Hold>) => ({
  holds: [first, { client: "java", lock: "a", isShared: false, token: 6, from: 11, to: 20, ...change }],
});
const call = (change: Partial<Call>) => ({
  calls: [{ client: "java", kind: "try", from: 0, to: 1, ...change } as const],
});
const stopped = (client: string) => ({ excuses: [{ client, from: 20, to: 30 }] });
const never = Number.POSITIVE_INFINITY;
/** Holds that were too brief for the clock, so that only their tokens count. */
const brief = (...changes: Partial<Hold>[]) => ({
  holds: changes.map((change) => ({ ...first, to: -never, ...change })),
});
const taken = { takenFrom: 5, token: 8 };
const deliveries = (...errors: Call["error"][]) => ({
  calls: errors.flatMap((error) => call({ kind: "take over", ticket: "t", to: 40, error }).calls),
});
const lostWait = call({ kind: "wait", error: "LOST", to: 31 });

const cases: readonly (readonly [string, Partial<SoakRecord>, string?])[] = [
  ["a writer after a reader", hold({})],
  ["a writer beside a reader", hold({ from: 9 }), "overlap"],
  ["two readers", hold({ from: 9, isShared: true, token: 4 })],
  ["holders of two locks", hold({ from: 9, lock: "b", token: 4 })],
  ["a grant that was lost when it came", hold({ from: 9, to: -never, token: 4 })],
  ["a lower token", hold({ token: 4 }), "token"],
  ["a repeated token", hold({ token: 5, isShared: true }), "token"],
  ["an entry with the same token", hold({ entryToken: 6 })],
  ["an entry with another token", hold({ entryToken: 7 }), "token of an entry"],
  ["two tickets that run once", brief({}, taken, { token: 9 }, { takenFrom: 9, token: 10 })],
  ["a ticket that runs twice", brief(taken, { ...taken, lock: "b", token: 9 }), "ticket ran twice"],
  ["a worker with the token of its ticket", brief({ ...taken, token: 5 }), "token after a hand-over"],
  ["a holder between producer and worker", brief(taken, { token: 6 }), "holder during a hand-over"],
  ["a holder of another lock between them", brief(taken, { token: 6, lock: "b" })],
  ["a ticket that one worker finds spent", deliveries("NOT_HELD", undefined)],
  ["a ticket that both find spent", deliveries("NOT_HELD", "NOT_HELD"), "lost ticket"],
  ["a ticket that a stopped worker has spent", { ...deliveries("NOT_HELD", "NOT_HELD"), ...stopped("java") }],
  ["a ticket that a failed call has spent", deliveries("NOT_HELD", "NO_QUORUM")],
  ["a loss of a stopped client", { ...hold({ lostAt: 31 }), ...stopped("java") }],
  ["a loss in an outage", { ...hold({ lostAt: 31 }), excuses: [{ from: 20, to: 30 }] }],
  ["a loss while another client is stopped", { ...hold({ lostAt: 31 }), ...stopped("go") }, "needless loss"],
  ["a loss long after a stop", { ...hold({ lostAt: 31 + ttlMs }), ...stopped("java") }, "needless loss"],
  ["a long wait", call({ kind: "wait", to: 60_000 })],
  ["a wait without an end", { ...call({ kind: "wait", to: never }), ...stopped("java") }, "hung call"],
  ["a long try", call({ to: 60_000 }), "hung call"],
  ["a long try of a stopped client", { ...call({ to: 60_000 }), ...stopped("java") }],
  ["a free lock", { locks: [{ lock: "a", owners: [], waiters: 0 }] }],
  ["a grant that remains", { locks: [{ lock: "a", owners: ["go"], waiters: 0 }] }, "orphan"],
  ["a waiter that remains", { locks: [{ lock: "a", owners: [], waiters: 1 }] }, "orphan"],
  ["a try that an outage ends", call({ error: "UNREACHABLE" })],
  ["a wait that an outage ends", call({ kind: "wait", error: "UNREACHABLE" }), "undocumented error"],
  ["a stopped client's loss before its block", { ...lostWait, ...stopped("java") }],
  ["a running client's loss before its block", { ...lostWait, ...stopped("go") }, "undocumented error"],
  ["a try with an unknown outcome", call({ error: "UNKNOWN_OUTCOME" }), "undocumented error"],
];

for (const [name, parts, check] of cases) {
  test(`${name}: ${check ?? "no violation"}`, () => {
    const found = violationsOf({ calls: [], holds: [], excuses: [], locks: [], ...parts });
    assert.equal(Object.keys(found), check === undefined ? [] : [check]);
  });
}

test.run();
