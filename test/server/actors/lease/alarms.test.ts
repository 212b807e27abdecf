// Alarms: spans that only the leader measures for the lock table.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { firstLeaderTime } from "../../../../src/actors/rules/leader-time.ts";
import {
  alarmCancelled,
  alarmSet,
  changed,
  type Effects,
  ended,
  following,
  leader,
  leading,
  type Node,
  node,
  opened,
  passTime,
  proposes,
  proposesAlarms,
  receive,
  termBegun,
  tick,
  ticks,
} from "./build.ts";

const test = suite("actors/lease: alarms");

/** A leader of term 1 with one alarm of this many milliseconds. */
function leaderWith(alarm: string, span: number): Node {
  const replica = leader();
  receive(replica, changed(alarmSet(alarm, span)));
  return replica;
}

test("an alarm is proposed when its span has passed, without any allowance", () => {
  const replica = leaderWith("w:r", 1_000);
  assert.equal(passTime(replica, 999), []);
  assert.equal(passTime(replica, 1_000), [proposesAlarms(1, "w:r")]);
});

test("a failed transfer pauses an alarm, which keeps its remaining time", () => {
  const replica = leaderWith("w:r", 1_000);
  receive(replica, changed({ type: "leaderTimeLoaded", part: firstLeaderTime }));
  passTime(replica, 400);
  receive(replica, following(1));
  replica.now = 3_000;
  receive(replica, leading(1));
  assert.equal(passTime(replica, 3_599), []);
  assert.equal(passTime(replica, 3_600), [proposesAlarms(1, "w:r")]);
});

test("a cancelled alarm is not proposed", () => {
  const replica = leaderWith("w:r", 1_000);
  passTime(replica, 500);
  receive(replica, changed(alarmCancelled("w:r")));
  assert.equal(passTime(replica, 60_000), []);
});

test("an alarm that is set again restarts with its new span", () => {
  for (const span of [300, 5_000]) {
    const replica = leaderWith("y:1:x", 1_000);
    passTime(replica, 500);
    receive(replica, changed(alarmSet("y:1:x", span)));
    assert.equal(passTime(replica, 500 + span - 1), []);
    assert.equal(passTime(replica, 500 + span), [proposesAlarms(1, "y:1:x")]);
    assert.equal(passTime(replica, 60_000), []);
  }
});

test("an alarm that is set again after it was proposed is proposed again", () => {
  const replica = leaderWith("y:1:x", 1_000);
  passTime(replica, 1_000);
  receive(replica, changed(alarmCancelled("y:1:x"), alarmSet("y:1:x", 1_000)));
  assert.equal(passTime(replica, 1_999), []);
  assert.equal(passTime(replica, 2_000), [proposesAlarms(1, "y:1:x")]);
});

test("an alarm that is due before the next tick makes it earlier, a later one does not", () => {
  const replica = leader(1);
  replica.now = 10;
  assert.equal(receive(replica, changed(alarmSet("w:late", 200))), []);
  assert.equal(receive(replica, changed(alarmSet("w:soon", 30))), [ticks(30)]);
  assert.equal(passTime(replica, 40), [proposesAlarms(1, "w:soon")]);
  assert.equal(passTime(replica, 210), [proposesAlarms(1, "w:late")]);
});

test("alarms and expiries that are due together are sent in one message, earliest first", () => {
  const replica = leader(1);
  receive(replica, changed(alarmSet("w:r", 1_205), alarmSet("d:1:x", 1_195)));
  assert.equal(passTime(replica, 1_190), []);
  replica.now = 1_250;
  const all = [proposesAlarms(1, "d:1:x"), proposes([1, 0, 1]), proposesAlarms(1, "w:r")];
  assert.equal(receive(replica, tick)[0], {
    type: "send",
    to: "raft",
    message: { type: "propose", commands: all.flatMap(({ message }): unknown[] => message.commands) },
  });
});

test("a new leader restarts every alarm when it has applied the first entry of its term", () => {
  const replica = node();
  receive(replica, changed(alarmSet("w:r", 1_000), termBegun(1)));
  replica.now = 10_000;
  assert.equal(receive(replica, leading(2)), []);
  replica.now = 15_000;
  assert.equal(receive(replica, changed(termBegun(2))), [ticks(100)]);
  assert.equal(passTime(replica, 15_999), []);
  assert.equal(passTime(replica, 16_000), [proposesAlarms(2, "w:r")]);
});

test("an alarm that is set after a stall is not extended", () => {
  const replica = leader(1);
  replica.now = 5_000;
  receive(replica, tick);
  receive(replica, changed(alarmSet("w:r", 1_000), ended(1)));
  assert.equal(passTime(replica, 5_999), []);
  assert.equal(passTime(replica, 6_000), [proposesAlarms(1, "w:r")]);
});

test("the heap stays proportional to the number of alarms that are set", () => {
  const replica = leader(1);
  receive(replica, changed(alarmSet("w:stays", 2_000)));
  for (let place = 0; place < 20_000; place += 1) {
    receive(
      replica,
      changed(alarmSet(`w:${place}`, 300_000), alarmCancelled(`w:${place}`), alarmSet("y:1:x", 300_000)),
    );
  }
  assert.ok((replica.state.timing?.deadlines.heap.length ?? 0) <= 1_032);
  assert.equal(passTime(replica, 2_000), [proposes([1, 0, 1]), proposesAlarms(1, "w:stays")]);
});

test("the end of a lease cancels no alarm, and the end of an alarm ends no lease", () => {
  const replica = leader(1);
  receive(replica, changed(opened(2), alarmSet("d:1:x", 1_500), ended(1), alarmCancelled("w:unknown")));
  assert.equal(passTime(replica, 60_000), [proposes([2, 0, 1]), proposesAlarms(1, "d:1:x")]);
});

test("a minimum hold is counted down by a tenth, at least 5 seconds, with the allowance for clock errors", () => {
  for (const [span, left] of [
    [100_000, 90_000],
    [20_000, 15_000],
    [1_000, 0],
  ] as const) {
    const replica = leaderWith("h:1:x", span);
    const due = ((span - left) * 11) / 10 + 100;
    assert.equal(passTime(replica, due - 1), []);
    const commands = [{ type: "countdown", alarm: "h:1:x", left }];
    assert.equal(passTime(replica, due), [{ type: "send", to: "raft", message: { type: "propose", commands } }]);
  }
});

const day = 86_400_000;
const holds = (count: number) => Array.from({ length: count }, (_, index) => `h:${index}:x`);
const countdowns = (effects: Effects) =>
  effects.flatMap((effect) => ("message" in effect && "commands" in effect.message ? effect.message.commands : []));

test("up to 100 long holds are counted down after 20 seconds, by the time that has passed on every clock", () => {
  const replica = leader();
  receive(replica, changed(...holds(100).map((alarm) => alarmSet(alarm, day))));
  assert.equal(passTime(replica, 23_999), []);
  const expected = holds(100).map((alarm) => ({ type: "countdown", alarm, left: day - 21_727 }));
  assert.equal(new Set(countdowns(passTime(replica, 60_000))), new Set(expected));
});

test("a step that was cut short is proposed again unchanged after a failed transfer, and is whole in a new term", () => {
  const replica = leaderWith("h:1:x", day);
  receive(replica, changed({ type: "leaderTimeLoaded", part: firstLeaderTime }));
  const proposed = countdowns(passTime(replica, 24_000));
  receive(replica, following(1));
  assert.equal([proposed.length, countdowns(receive(replica, leading(1)))], [1, proposed]);
  receive(replica, leading(2));
  receive(replica, changed(termBegun(2)));
  const later = countdowns(passTime(replica, 60_000)).filter(({ type }) => type === "countdown");
  assert.equal(later, proposed);
});

test("100,000 holds are counted down only by tenths, until most of them have ended", () => {
  const replica = leader();
  const all = holds(100_000);
  for (const alarm of all) receive(replica, changed(alarmSet(alarm, day)));
  assert.equal(passTime(replica, day / 10), []);
  for (const alarm of all.slice(100)) receive(replica, changed(alarmCancelled(alarm)));
  assert.is(countdowns(passTime(replica, day / 10 + 2_000)).length, 100);
});

test.run();
