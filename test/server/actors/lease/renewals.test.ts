import { suite } from "uvu";
import * as assert from "uvu/assert";
import { leaseId, requestId } from "../../../../src/actors/core/scalars.ts";
import {
  changed,
  confirm,
  confirmed,
  ended,
  endedResult,
  following,
  leader,
  leading,
  leaseResult,
  type Message,
  node,
  opened,
  passTime,
  proposes,
  queried,
  receive,
  renew,
  renewedInLog,
  renewedResult,
  results,
  termBegun,
  ticks,
  unknownResult,
} from "./build.ts";

const test = suite("actors/lease: renewals");

test("a renewal gets a response only after a confirmation round", () => {
  const replica = leader(1);
  assert.equal(receive(replica, renew(1)), [confirm(1)]);
  assert.equal(receive(replica, confirmed(1)), [results(["r1", renewedResult(1)])]);
});

test("a renewal resets the deadline when it arrives, not when it is confirmed", () => {
  const replica = leader(1);
  passTime(replica, 1_000);
  receive(replica, renew(1));
  passTime(replica, 1_900);
  receive(replica, confirmed(1));
  assert.equal(passTime(replica, 2_199), []);
  assert.equal(passTime(replica, 2_200), [proposes([1, 0, 1])]);
});

test("renewals that arrive during a round share the next one", () => {
  const replica = leader(1, 2, 3);
  assert.equal(receive(replica, renew(1)), [confirm(1)]);
  assert.equal(receive(replica, renew(2)), []);
  assert.equal(receive(replica, renew(3)), []);
  assert.equal(receive(replica, confirmed(1)), [results(["r1", renewedResult(1)]), confirm(2)]);
  assert.equal(receive(replica, confirmed(2)), [results(["r2", renewedResult(2)], ["r3", renewedResult(3)])]);
  assert.equal(receive(replica, renew(1)), [confirm(3)]);
});

test("a deposed leader confirms no renewal, even if a late round seems to confirm it", () => {
  const replica = leader(1);
  receive(replica, renew(1));
  receive(replica, following(2));
  assert.equal(receive(replica, confirmed(1)), []);
  receive(replica, leading(3));
  assert.equal(receive(replica, confirmed(1)), []);
});

test("a renewal of a lease that ends before the round is confirmed gets `leaseEnded`", () => {
  const replica = leader(1);
  receive(replica, renew(1));
  receive(replica, changed(ended(1)));
  assert.equal(receive(replica, confirmed(1)), [results(["r1", endedResult(1)])]);
});

// Unknown leases.

test("the lock table is queried for an unknown lease, and its result is the response", () => {
  for (const [outcome, result] of [
    ["unknown", unknownResult(9)],
    ["ended", endedResult(9)],
  ] as const) {
    const replica = leader(1);
    assert.equal(receive(replica, renew(9)), [queried("r9", 9)]);
    assert.equal(receive(replica, leaseResult("r9", 9, outcome)), [results(["r9", result])]);
  }
});

test("a lease that is opened during the query is renewed", () => {
  const replica = leader();
  receive(replica, renew(9));
  receive(replica, changed(opened(9)));
  passTime(replica, 600);
  assert.equal(receive(replica, leaseResult("r9", 9, "live")), [results(["r9", renewedResult(9)])]);
  assert.equal(passTime(replica, 1_799), []);
  assert.equal(passTime(replica, 1_800), [proposes([9, 0, 1])]);
});

test("known and unknown leases in one message are handled separately", () => {
  const replica = leader(1);
  assert.equal(receive(replica, renew(1, 9)), [queried("r9", 9), confirm(1)]);
});

test("a result from the lock table without a pending renewal is ignored", () => {
  const replica = leader(1);
  receive(replica, renew(9));
  receive(replica, following(2));
  assert.equal(receive(replica, leaseResult("r9", 9, "unknown")), []);
});

// Renewals while an expiry is proposed.

test("a renewal after the expiry was proposed is rejected when the lease has ended", () => {
  const replica = leader(1);
  passTime(replica, 1_200);
  assert.equal(receive(replica, renew(1)), [confirm(1)]);
  assert.equal(receive(replica, confirmed(1)), []);
  assert.equal(receive(replica, changed(ended(1))), [results(["r1", endedResult(1)])]);
});

test("a renewal after the expiry was proposed does not change the deadline", () => {
  const replica = leader(1);
  passTime(replica, 1_200);
  const deadline = replica.state.leases.get(1 as never)?.deadline;
  receive(replica, renew(1));
  assert.is(replica.state.leases.get(1 as never)?.deadline, deadline);
});

test("a rejection also waits for its round, even if the lease has already ended", () => {
  const replica = leader(1);
  passTime(replica, 1_200);
  receive(replica, renew(1));
  assert.equal(receive(replica, changed(ended(1))), []);
  assert.equal(receive(replica, confirmed(1)), [results(["r1", endedResult(1)])]);
});

test("an expiry that is proposed during the round delays the response", () => {
  const replica = leader(1);
  receive(replica, renew(1));
  assert.equal(passTime(replica, 1_200), [proposes([1, 0, 1])]);
  assert.equal(receive(replica, confirmed(1)), []);
  assert.equal(receive(replica, changed(ended(1))), [results(["r1", endedResult(1)])]);
});

test("a renewal that waited for an expiry succeeds if the expiry is void", () => {
  const replica = leader(1);
  passTime(replica, 1_200);
  receive(replica, renew(["a", 1], ["b", 1]));
  receive(replica, confirmed(1));
  assert.equal(receive(replica, changed(renewedInLog(1, 1))), [
    results(["a", renewedResult(1)], ["b", renewedResult(1)]),
  ]);
  assert.equal(passTime(replica, 2_399), []);
  assert.equal(passTime(replica, 2_400), [proposes([1, 1, 1])]);
});

test("a renewal that waited for an expiry gets one response", () => {
  const replica = leader(1);
  passTime(replica, 1_200);
  receive(replica, renew(1));
  receive(replica, confirmed(1));
  assert.equal(receive(replica, changed(renewedInLog(1, 1))), [results(["r1", renewedResult(1)])]);
  assert.equal(receive(replica, changed(renewedInLog(1, 2))), []);
  assert.equal(receive(replica, changed(ended(1))).length, 0);
});

test("a lease that was opened during the query is not renewed while its expiry is proposed", () => {
  const replica = leader();
  assert.equal(receive(replica, renew(1)), [queried("r1", 1)]);
  receive(replica, changed(opened(1)));
  assert.equal(passTime(replica, 1_200), [proposes([1, 0, 1])]);
  assert.equal(receive(replica, leaseResult("r1", 1, "live")), []);
  assert.equal(receive(replica, changed(ended(1))), [results(["r1", endedResult(1)])]);
});

test("repeated `leading` in one term does not make a lease renewable while its expiry may be in the log", () => {
  const replica = leader(1);
  passTime(replica, 1_200);
  receive(replica, leading(1));
  assert.equal(receive(replica, renew(1)), [confirm(1)]);
  assert.equal(receive(replica, confirmed(1)), []);
  assert.equal(receive(replica, changed(ended(1))), [results(["r1", endedResult(1)])]);
});

// Before and between leaderships.

test("no renewal gets a response before the first entry of the term is applied", () => {
  const replica = node();
  receive(replica, changed(opened(1)));
  receive(replica, leading(2));
  assert.equal(receive(replica, renew(1)), []);
  assert.equal(receive(replica, renew(9)), []);
  replica.now = 500;
  assert.equal(receive(replica, changed(termBegun(2))), [ticks(100), queried("r9", 9), confirm(1)]);
  assert.equal(receive(replica, confirmed(1)), [results(["r1", renewedResult(1)])]);
});

test("a renewal of another principal has no effect, and finds no lease", () => {
  const opening = { ...opened(1), principal: "anna" };
  const renewalOf = (name: string): Message => ({
    type: "renew",
    renewals: [{ requestId: requestId("r1"), lease: leaseId(1), by: { name, manages: [], quotas: {} } }],
  });

  const known = leader();
  receive(known, changed(opening));
  passTime(known, 1_000);
  assert.equal(receive(known, renewalOf("bert")), [confirm(1)]);
  assert.equal(receive(known, confirmed(1)), [results(["r1", unknownResult(1)])]);
  assert.equal(passTime(known, 1_200), [proposes([1, 0, 1])]);

  const openedDuringQuery = leader();
  assert.equal(receive(openedDuringQuery, renewalOf("bert")), [queried("r1", 1)]);
  receive(openedDuringQuery, changed(opening));
  assert.equal(receive(openedDuringQuery, leaseResult("r1", 1, "live")), [results(["r1", unknownResult(1)])]);

  assert.equal(receive(openedDuringQuery, renewalOf("anna")), [confirm(1)]);
  assert.equal(receive(openedDuringQuery, confirmed(1)), [results(["r1", renewedResult(1)])]);
});

test("a renewal that arrives before this actor learns of its leadership is not lost", () => {
  const replica = node();
  receive(replica, changed(opened(1), termBegun(2)));
  assert.equal(receive(replica, renew(1)), []);
  assert.equal(receive(replica, leading(2)), [ticks(100), confirm(1)]);
});

test("repeated `leading` in one term repeats all pending queries, because raft has dropped them", () => {
  const replica = leader(1, 2, 3);
  receive(replica, renew(1));
  receive(replica, renew(2, 9));
  assert.equal(receive(replica, leading(1)), [
    { type: "cancelTimer", timer: "tick" },
    ticks(100),
    queried("r9", 9),
    confirm(2),
  ]);
  assert.equal(receive(replica, confirmed(1)), []);
  assert.equal(receive(replica, confirmed(2)), [results(["r1", renewedResult(1)], ["r2", renewedResult(2)])]);
});

test("a follower drops pending renewals, because the gateway resends them to the new leader", () => {
  const replica = leader(1);
  receive(replica, renew(1));
  receive(replica, renew(1, 9));
  receive(replica, following(2));
  receive(replica, leading(3));
  assert.equal(receive(replica, changed(termBegun(3))), [ticks(100)]);
});

test.run();
