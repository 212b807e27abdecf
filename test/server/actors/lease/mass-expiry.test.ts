// Very many leases or alarms are due at once. Their proposals wait for the log, and leave room for renewals.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { LeaseChange } from "../../../../src/actors/core/messages.ts";
import {
  alarmCancelled,
  alarmSet,
  changed,
  confirmed,
  type Effects,
  ended,
  following,
  leader,
  leading,
  type Node,
  opened,
  passTime,
  receive,
  renew,
  renewedInLog,
} from "./build.ts";

const test = suite("actors/lease: mass expiry");

type ChangeOf = (id: number) => LeaseChange;

const ids = Array.from({ length: 5_000 }, (_, place) => place + 1);
const live = 9_999;

/** 5,000 that are due at 1 200, and one live lease. */
function crowded(set: ChangeOf): Node {
  const replica = leader();
  receive(replica, changed(...ids.map(set), opened(live, { ttl: 60_000 })));
  return replica;
}

const proposedIn = (effects: Effects): number =>
  effects.flatMap((effect) =>
    effect.type === "send" && effect.message.type === "propose" ? effect.message.commands : [],
  ).length;

const lease: ChangeOf = (id) => opened(id);
const alarm: ChangeOf = (id) => alarmSet(`w:${id}`, 1_200);

for (const [name, set, decide] of [
  ["leases that end", lease, ended],
  ["leases that the log renews", lease, (id) => renewedInLog(id, 1)],
  ["alarms that end", alarm, (id) => alarmCancelled(`w:${id}`)],
  ["alarms that are set again", alarm, alarm],
] as const satisfies readonly (readonly [string, ChangeOf, ChangeOf])[]) {
  test(`${name}: at most 2,048 proposals wait for the log`, () => {
    const replica = crowded(set);
    assert.is(proposedIn(passTime(replica, 2_000)), 2_048);
    receive(replica, changed(...ids.map(decide), ...ids.map((id) => alarmSet(`w:next-${id}`, 1))));
    assert.is(proposedIn(passTime(replica, 3_000)), 2_048);
  });
}

test("while a renewal waits for its confirmation, at most 512 proposals wait for the log", () => {
  const replica = crowded(lease);
  receive(replica, renew(live));
  assert.is(proposedIn(passTime(replica, 2_000)), 512);
  receive(replica, confirmed(1));
  assert.is(proposedIn(passTime(replica, 3_000)), 2_048 - 512);
});

test("proposals that are repeated after a failed transfer count as waiting", () => {
  const replica = crowded(lease);
  passTime(replica, 2_000);
  receive(replica, following(1));
  assert.is(proposedIn(receive(replica, leading(1))), 2_048);
  assert.is(proposedIn(passTime(replica, 5_000)), 0);
});

test.run();
