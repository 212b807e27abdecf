import { suite } from "uvu";
import * as assert from "uvu/assert";
import { timeOfDay } from "../../../src/console/model/format.ts";
import type { LockEvent } from "../../../src/console/model/responses.ts";
import { describeDeadline } from "../../../src/console/model/yields.ts";

const test = suite("console/yields");

const asked = (at_ms: number, span_ms: number, rest: Partial<LockEvent> = {}) =>
  ({ kind: "yield_asked", lock: "L", token: 7, text: "why", at_ms, span_ms, ...rest }) as LockEvent;
const ofMinute = `Its grace period of 1 min ends at ${timeOfDay(63_000)}, in 53 s.`;
const unknown = "Its grace period of 1 min began at an unknown time.";
const earlier = `The grace period of an earlier request ended at ${timeOfDay(8_000)}.`;

const cases: Record<string, readonly [graceMs: number, events: readonly LockEvent[], expected: string]> = {
  "one request": [60_000, [asked(3_000, 60_000)], ofMinute],
  "a shorter one before it": [60_000, [asked(0, 8_000), asked(3_000, 60_000)], `${ofMinute} ${earlier}`],
  "a longer one before it": [60_000, [asked(0, 90_000), asked(3_000, 60_000)], ofMinute],
  "one without a period before it": [60_000, [asked(0, 0), asked(3_000, 60_000)], ofMinute],
  "no period": [0, [asked(3_000, 0)], "It names no grace period."],
  "no period after one": [0, [asked(0, 8_000), asked(3_000, 0)], `It names no grace period. ${earlier}`],
  "only the event of another grant": [60_000, [asked(3_000, 60_000, { token: 6 })], unknown],
  "only the event of the previous request": [60_000, [asked(3_000, 60_000, { text: "before" })], unknown],
};

for (const [name, [graceMs, events, expected]] of Object.entries(cases)) {
  test(`the deadline of a yield request comes from its event: ${name}`, () => {
    const pending = { lock: "L", reason: "why", grace_ms: graceMs, force: false };
    assert.is(describeDeadline(pending, { token: 7, events, nowMs: 10_000 }), expected);
  });
}

test.run();
