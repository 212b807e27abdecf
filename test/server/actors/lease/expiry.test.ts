import { suite } from "uvu";
import * as assert from "uvu/assert";
import { instant, leaseId, millis } from "../../../../src/actors/core/scalars.ts";
import {
  changed,
  confirm,
  confirmed,
  ended,
  endedResult,
  following,
  held,
  leader,
  leading,
  node,
  opened,
  passTime,
  proposes,
  receive,
  renew,
  renewedInLog,
  renewedResult,
  results,
  termBegun,
  tick,
  ticks,
} from "./build.ts";

const test = suite("actors/lease: timers");

test("the expiry of a lease is proposed after ttl·(1+ρ) + ε without a renewal", () => {
  const replica = leader(1);
  assert.equal(passTime(replica, 1_199), []);
  assert.equal(passTime(replica, 1_200), [proposes([1, 0, 1])]);
});

for (const [ttl, expiresAt] of [
  [1_000, 1_700],
  [10_000, 11_600],
] as const) {
  test(`a lease of 5 000 ms that gets a ttl of ${ttl} ms expires that long after the change`, () => {
    const replica = leader();
    receive(replica, changed(opened(1, { ttl: 5_000 })));
    passTime(replica, 500);
    receive(replica, changed({ type: "renewed", lease: leaseId(1), renewals: 1, ttl: millis(ttl) }));
    assert.equal(passTime(replica, expiresAt - 1), []);
    assert.equal(passTime(replica, expiresAt), [proposes([1, 1, 1])]);
    assert.equal(passTime(replica, 20_000), []);
  });
}

test("the tick comes when the next deadline is due", () => {
  const replica = leader(1);
  passTime(replica, 1_130);
  replica.now = 1_200;
  assert.is(replica.state.timing?.tickAt, 1_200);
});

test("a new leader gives every lease its full span when it has applied the first entry of its term", () => {
  const replica = node();
  receive(replica, changed(opened(1), termBegun(1)));
  replica.now = 10_000;
  assert.equal(receive(replica, leading(2)), []);
  replica.now = 15_000;
  assert.equal(receive(replica, changed(termBegun(2))), [ticks(100)]);
  assert.equal(passTime(replica, 16_199), []);
  assert.equal(passTime(replica, 16_200), [proposes([1, 0, 2])]);
});

test("the first entry of the term may be applied before `leading` arrives", () => {
  const replica = node();
  receive(replica, changed(opened(1), termBegun(2)));
  replica.now = 500;
  assert.equal(receive(replica, leading(2)), [ticks(100)]);
  assert.equal(passTime(replica, 1_699), []);
  assert.equal(passTime(replica, 1_700), [proposes([1, 0, 2])]);
});

test("a deposed leader stops its timers, and has no pending expiries in a new term", () => {
  const replica = leader(1);
  passTime(replica, 1_200);
  assert.equal(receive(replica, following(2)), [{ type: "cancelTimer", timer: "tick" }]);
  assert.equal(passTime(replica, 9_000), []);
  receive(replica, leading(3));
  receive(replica, changed(termBegun(3)));
  // The expiry of term 1 is void now, so the lease is treated like any other.
  receive(replica, renew(1));
  assert.equal(receive(replica, confirmed(1)), [results(["r1", renewedResult(1)])]);
  assert.equal(passTime(replica, 10_199), []);
  assert.equal(passTime(replica, 10_200), [proposes([1, 0, 3])]);
});

test("a renewal through the log restarts the full span, and the next expiry has the new count", () => {
  const replica = leader(1);
  passTime(replica, 1_000);
  receive(replica, changed(renewedInLog(1, 1)));
  assert.equal(passTime(replica, 2_199), []);
  assert.equal(passTime(replica, 2_200), [proposes([1, 1, 1])]);
});

test("a lease keeps its number of renewals in a snapshot", () => {
  const replica = leader(1);
  receive(replica, changed({ type: "cleared" }, opened(2, { renewals: 3 })));
  assert.equal(passTime(replica, 1_200), [proposes([2, 3, 1])]);
});

test("a renewal through the log makes a lease renewable again after its expiry was proposed", () => {
  const replica = leader(1);
  passTime(replica, 1_200);
  receive(replica, changed(renewedInLog(1, 1)));
  receive(replica, renew(1));
  assert.equal(receive(replica, confirmed(1)), [results(["r1", renewedResult(1)])]);
  assert.equal(passTime(replica, 2_399), []);
  assert.equal(passTime(replica, 2_400), [proposes([1, 1, 1])]);
});

// Stalls.

test("the first message after a stall, whatever it is, detects it", () => {
  const replica = leader(1);
  replica.now = 5_000;
  receive(replica, changed());
  assert.equal(receive(replica, tick), [ticks(100)]);
  assert.equal(passTime(replica, 6_099), []);
  assert.equal(passTime(replica, 6_100), [proposes([1, 0, 1])]);
});

test("a renewal that waited in the mailbox during a stall, behind the tick, keeps its lease alive", () => {
  const replica = leader(1);
  replica.now = 5_000;
  receive(replica, tick);
  assert.equal(receive(replica, renew(1)), [confirm(1)]);
  assert.equal(receive(replica, confirmed(1)), [results(["r1", renewedResult(1)])]);
});

test("a late tick is not a stall if other messages arrive", () => {
  const replica = leader(1);
  for (const now of [150, 300, 450, 600, 750, 900, 1_050]) {
    replica.now = now;
    receive(replica, changed());
  }
  replica.now = 1_200;
  assert.equal(receive(replica, tick), [proposes([1, 0, 1]), ticks(100)]);
});

test("the lease clock advances even if every tick is late", () => {
  const replica = leader(1);
  let proposedAt: number | null = null;
  for (let now = 300; now <= 6_000 && proposedAt === null; now += 300) {
    replica.now = now;
    if (receive(replica, tick).some(({ type }) => type === "send")) proposedAt = now;
  }
  // Only 100 of every 300 ms count.
  assert.is(proposedAt, 3_600);
});

// Many leases.

test("100 000 leases that are renewed are examined once per span, not once per tick", () => {
  const replica = leader();
  const all = Array.from({ length: 100_000 }, (_, place) => place + 1);
  receive(replica, changed(...all.map((id) => opened(id, { ttl: 1_000 }))));
  for (let now = 400; now <= 4_000; now += 400) {
    assert.equal(passTime(replica, now), []);
    for (let from = 0; from < all.length; from += 1_000) receive(replica, renew(...all.slice(from, from + 1_000)));
  }
  // A deadline is due at most every 800 ms, for 4 000 ms. An outdated heap entry is added again at the current
  // deadline.
  assert.ok(replica.state.deadlinesExamined <= 100_000 * 5, `${replica.state.deadlinesExamined} looks`);
});

test("the heap stays proportional to the number of live leases", () => {
  const replica = leader(1);
  for (let id = 2; id < 20_000; id += 1) receive(replica, changed(opened(id, { ttl: 300_000 }), ended(id)));
  assert.ok((replica.state.timing?.deadlines.heap.length ?? 0) <= 1_026);
  assert.equal(passTime(replica, 1_199), []);
  assert.equal(passTime(replica, 1_200), [proposes([1, 0, 1])]);
});

// Remaining times.

const complete = (...leases: number[]) =>
  ({
    type: "addRemainingTime",
    results: leases.map((id) => ({ requestId: `r${id}` as never, result: held(id) })),
  }) as const;

test("the remaining time of a holder is the rest of its ttl, without the server's allowance", () => {
  const replica = leader(1);
  passTime(replica, 300);
  assert.equal(receive(replica, complete(1)), [results(["r1", held(1, 700)])]);
});

test("a remaining time is never negative", () => {
  const replica = leader(1);
  passTime(replica, 1_100);
  assert.equal(receive(replica, complete(1)), [results(["r1", held(1, 0)])]);
});

test("without timers the remaining time is the full ttl", () => {
  const replica = node();
  receive(replica, changed(opened(1)));
  replica.now = 700;
  assert.equal(receive(replica, complete(1)), [results(["r1", held(1, 1_000)])]);
});

test("an ended lease has no remaining time", () => {
  assert.equal(receive(leader(), complete(9)), [results(["r9", held(9, 0)])]);
});

test("the remaining time counts from the last renewal, without the time of a stall", () => {
  const replica = leader(1);
  passTime(replica, 400);
  receive(replica, renew(1));
  replica.now = 5_000;
  receive(replica, tick);
  // The stall counts from 500, when the tick was due.
  assert.equal(receive(replica, complete(1)), [results(["r1", held(1, 900)])]);
});

test("a result without a holder is not changed", () => {
  const message = {
    type: "addRemainingTime",
    results: [{ requestId: "r1" as never, result: endedResult(1) }],
  } as const;
  assert.equal(receive(leader(), message), [results(["r1", endedResult(1)])]);
});

test("deadlines use the monotonic clock that the host provides, whatever its start value", () => {
  const replica = node();
  replica.now = 7_777_777;
  receive(replica, leading(1));
  receive(replica, changed(opened(1), termBegun(1)));
  assert.is(replica.state.leases.get(leaseId(1))?.deadline, instant(7_777_777 + 1_200));
});

test.run();
