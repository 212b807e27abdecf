// What the expiries of leases and the alarms of the lock table have in common: the leader measures their spans.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { LeaseChange } from "../../../../src/actors/core/messages.ts";
import {
  alarmCancelled,
  alarmSet,
  changed,
  cleared,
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

const test = suite("actors/lease: spans");

interface Kind {
  /** Its span is ttl·1.1 + 100 ms, by default 1 200 ms. */
  readonly set: (id: number, ttl?: number) => LeaseChange;
  readonly end: (id: number) => LeaseChange;
  readonly proposed: (inTerm: number, ...ids: number[]) => object;
  readonly stored: ({ state }: Node) => readonly unknown[];
}

const kinds: Readonly<Record<string, Kind>> = {
  leases: {
    set: (id, ttl = 1_000) => opened(id, { ttl }),
    end: ended,
    proposed: (inTerm, ...ids) => proposes(...ids.map((id) => [id, 0, inTerm] as const)),
    stored: ({ state }) => state.leases.keys().sort(),
  },
  alarms: {
    set: (id, ttl = 1_000) => alarmSet(`${id}`, 1.1 * ttl + 100),
    end: (id) => alarmCancelled(`${id}`),
    proposed: (inTerm, ...ids) => proposesAlarms(inTerm, ...ids.map(String)),
    stored: ({ state }) => state.alarms.keys().map(Number).sort(),
  },
};

for (const [name, { set, end, proposed, stored }] of Object.entries(kinds)) {
  /** A leader of term 1 with these. */
  const leaderWith = (...ids: number[]): Node => {
    const replica = leader();
    receive(replica, changed(...ids.map((id) => set(id))));
    return replica;
  };

  test(`${name}: the end of a span is proposed once per term`, () => {
    const replica = leaderWith(1);
    assert.equal(passTime(replica, 1_199), []);
    assert.equal(passTime(replica, 1_200), [proposed(1, 1)]);
    assert.equal(passTime(replica, 60_000), []);
  });

  test(`${name}: a leader ticks only while it has some`, () => {
    const replica = leader();
    assert.equal(receive(replica, changed(set(1))), [ticks(100)]);
    assert.equal(receive(replica, changed(set(2))), []);
    replica.now = 100;
    assert.equal(receive(replica, tick), [ticks(100)]);
    replica.now = 200;
    receive(replica, changed(end(1), end(2)));
    assert.equal(receive(replica, tick), []);
    assert.equal(receive(replica, changed(set(3))), [ticks(100)]);
  });

  test(`${name}: a follower stores them, but runs no timers`, () => {
    const replica = node();
    assert.equal(receive(replica, changed(set(1), set(2), end(2), termBegun(3))), []);
    assert.equal(stored(replica), [1]);
    replica.now = 100_000;
    assert.equal(receive(replica, tick), []);
  });

  test(`${name}: nothing is proposed before the first entry of the leader's own term is applied`, () => {
    const replica = node();
    receive(replica, leading(3));
    assert.equal(receive(replica, changed(set(1), termBegun(2))), []);
    assert.equal(passTime(replica, 60_000), []);
    assert.is(replica.state.timing, null);
  });

  test(`${name}: a deposed leader stops its timers, and all spans restart in its next term`, () => {
    const replica = leaderWith(1);
    passTime(replica, 1_200);
    assert.equal(receive(replica, following(2)), [{ type: "cancelTimer", timer: "tick" }]);
    assert.equal(passTime(replica, 9_000), []);
    receive(replica, leading(3));
    receive(replica, changed(termBegun(3)));
    assert.equal(passTime(replica, 10_199), []);
    assert.equal(passTime(replica, 10_200), [proposed(3, 1)]);
  });

  test(`${name}: repeated \`leading\` in one term restarts every span, and proposes again what raft may have dropped`, () => {
    const replica = leaderWith(1);
    passTime(replica, 1_150);
    receive(replica, changed(set(2)));
    passTime(replica, 1_200);
    assert.equal(receive(replica, leading(1)), [{ type: "cancelTimer", timer: "tick" }, proposed(1, 1), ticks(100)]);
    assert.equal(passTime(replica, 2_399), []);
    assert.equal(passTime(replica, 2_400), [proposed(1, 2)]);
  });

  test(`${name}: a snapshot replaces all of them`, () => {
    const replica = leaderWith(1, 2);
    receive(replica, changed(cleared, set(2), set(7)));
    assert.equal(stored(replica), [2, 7]);
    assert.equal(passTime(replica, 60_000), [proposed(1, 2, 7)]);
  });

  test(`${name}: a stall of the event loop extends every span`, () => {
    const replica = leaderWith(1, 2);
    passTime(replica, 50);
    // The tick was due at 100; nothing happened until 5 000.
    replica.now = 5_000;
    assert.equal(receive(replica, tick), [ticks(100)]);
    assert.equal(passTime(replica, 6_099), []);
    assert.equal(passTime(replica, 6_100), [proposed(1, 1, 2)]);
  });

  test(`${name}: proposals that are due at once are spread over several ticks`, () => {
    const replica = leaderWith(...Array.from({ length: 1_200 }, (_, place) => place + 1));
    const sizes = passTime(replica, 1_400).map((effect) =>
      effect.type === "send" && effect.message.type === "propose" ? effect.message.commands.length : 0,
    );
    assert.equal(sizes, [512, 512, 176]);
  });

  test(`${name}: 100 000 that are not due cause no unnecessary work`, () => {
    const replica = leader();
    receive(replica, changed(...Array.from({ length: 100_000 }, (_, place) => set(place + 1, 60_000))));
    assert.equal(passTime(replica, 60_000), []);
    assert.is(replica.state.deadlinesExamined, 0);
  });
}

test.run();
