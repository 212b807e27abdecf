// Deadlines, renewals and reports with leader time. With the allowance, a ttl of 10 000 ms lasts 11 100 ms.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { LeaseChange } from "../../../../src/actors/core/messages.ts";
import { leaseId, millis, requestId } from "../../../../src/actors/core/scalars.ts";
import { firstLeaderTime } from "../../../../src/actors/rules/leader-time.ts";
import {
  changed,
  confirm,
  confirmed,
  type Effects,
  ended,
  endedResult,
  following,
  held,
  leading,
  leaseResult,
  type Node,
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
} from "./build.ts";

const test = suite("actors/lease: leader time");

const ttl = 10_000;
const reachedLevel: LeaseChange = { type: "leaderTimeLoaded", part: firstLeaderTime };
const reported = (time: number): LeaseChange => ({ type: "leaderTime", time: millis(time) });
const proposal = (...commands: object[]) => ({ type: "send", to: "raft", message: { type: "propose", commands } });
const report = (time: number, term: number) => proposal({ type: "leaderTime", time, term });

const withoutReports = (effects: Effects) =>
  effects.flatMap((effect) => {
    if (effect.type !== "send" || effect.message.type !== "propose") return [];
    const commands = effect.message.commands.filter(({ type }) => type !== "leaderTime");
    return commands.length === 0 ? [] : [proposal(...commands)];
  });

/** Leads term 3 since 0. Lease 1 was opened in term 1, and the leader of term 2 has reported 4 000 ms. */
function thirdLeader({ leaseTtl = ttl } = {}): Node {
  const replica = node();
  receive(replica, changed(termBegun(1), reachedLevel, opened(1, { ttl: leaseTtl }), termBegun(2), reported(4_000)));
  receive(replica, leading(3));
  receive(replica, changed(termBegun(3)));
  return replica;
}

function expectExpiry(replica: Node, at: number, expiry: Parameters<typeof proposes>[0]): void {
  assert.equal(withoutReports(passTime(replica, at - 1)), []);
  assert.equal(withoutReports(passTime(replica, at)), [proposes(expiry)]);
}

test("a new leader subtracts the leader time for which a lease has been silent", () => {
  expectExpiry(thirdLeader(), 7_100, [1, 0, 3]);
});

test("the remaining time of a silent lease is shorter by its silence", () => {
  const message = { type: "addRemainingTime", results: [{ requestId: requestId("r"), result: held(1) }] } as const;
  assert.equal(receive(thirdLeader(), message), [results(["r", held(1, 6_000)])]);
});

test("the first renewal in a term waits for its log entry, and later ones need none", () => {
  const replica = thirdLeader();
  assert.equal(receive(replica, renew(1)), [proposal({ type: "renew", leases: [1] }), confirm(1)]);
  assert.equal(receive(replica, confirmed(1)), []);
  assert.equal(receive(replica, changed(renewedInLog(1, 1))), [results(["r1", renewedResult(1, ttl)])]);
  assert.equal(passTime(replica, 9_000), []);
  assert.equal(receive(replica, renew(1)), [confirm(2)]);
  assert.equal(receive(replica, confirmed(2)), [results(["r1", renewedResult(1, ttl)])]);
});

test("the first renewal in a term also waits for its log entry if the lock table has permitted it", () => {
  const replica = thirdLeader();
  const by = { name: "anna", manages: [], holds: ["a/"], quotas: {} };
  const permitted = () => {
    receive(replica, { type: "renew", renewals: [{ requestId: requestId("r1"), lease: leaseId(1), by }] });
    return receive(replica, leaseResult("r1", 1, "live"));
  };
  assert.equal(permitted(), [proposal({ type: "renew", leases: [1] })]);
  assert.equal(receive(replica, changed(renewedInLog(1, 1))), [results(["r1", renewedResult(1, ttl)])]);
  assert.equal(permitted(), [results(["r1", renewedResult(1, ttl)])]);
});

test("a renewal that waits for its log entry is proposed again if raft has dropped it", () => {
  const replica = thirdLeader();
  receive(replica, renew(1));
  receive(replica, confirmed(1));
  const sent = receive(replica, leading(3)).filter(({ type }) => type === "send");
  assert.equal(sent, [proposal({ type: "renew", leases: [1] }), confirm(2)]);
  assert.equal(receive(replica, confirmed(2)), []);
  assert.equal(receive(replica, changed(renewedInLog(1, 1))), [results(["r1", renewedResult(1, ttl)])]);
});

test("a silent lease that ends before its renewal is acknowledged is reported as ended", () => {
  for (const changes of [[ended(1)], [renewedInLog(1, 1), ended(1)]]) {
    const replica = thirdLeader();
    receive(replica, renew(1));
    receive(replica, confirmed(1));
    assert.equal(receive(replica, changed(...changes)), [results(["r1", endedResult(1)])]);
  }
});

test("a leader reports its time less ε twice a second, and less often in a long term", () => {
  const replica = thirdLeader({ leaseTtl: 3_600_000 });
  assert.equal(passTime(replica, 1_000), [report(4_400, 3), report(4_900, 3)]);
  const reports = passTime(replica, 3_600_000).length;
  assert.ok(reports > 400 && reports < 600, `${reports} reports in an hour`);
});

test("a failed transfer pauses the timers and the reports", () => {
  const replica = thirdLeader();
  passTime(replica, 1_000);
  receive(replica, following(3));
  replica.now = 2_000;
  receive(replica, changed(opened(2, { ttl })));
  replica.now = 3_000;
  receive(replica, leading(3));
  assert.equal(passTime(replica, 3_500), [report(5_400, 3)]);
  expectExpiry(replica, 9_100, [1, 0, 3]);
  expectExpiry(replica, 14_100, [2, 0, 3]);
});

test("the deadlines of an earlier term do not count, because other leaders may have renewed", () => {
  const replica = thirdLeader();
  receive(replica, changed(renewedInLog(1, 1)));
  passTime(replica, 9_000);
  receive(replica, following(4));
  receive(replica, leading(5));
  receive(replica, changed(termBegun(5)));
  expectExpiry(replica, 20_100, [1, 1, 5]);
});

test.run();
