// The ids of alarms.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { fencingToken, requestId } from "../../../src/actors/core/scalars.ts";
import { delayAlarm, parseAlarm, waitAlarm, yieldAlarm } from "../../../src/actors/rules/alarms.ts";

const test = suite("actors/alarms");

const awkward = ["a", "", "a:b", "7:", ":7:a", "d:1:a", "w:a", "line\nbreak", "\u2028", "\ud800", "🔒", " "];
const token = fencingToken(17);

test("an alarm id can be parsed for any lock name", () => {
  for (const name of awkward) {
    assert.equal(parseAlarm(delayAlarm(name, token)), { type: "delay", lock: name, token });
    assert.equal(parseAlarm(yieldAlarm(name, token)), { type: "yield", lock: name, token });
    assert.equal(parseAlarm(waitAlarm(requestId(name))), { type: "wait", requestId: name });
  }
});

test("alarm ids are unique", () => {
  const tokens = [1, 17, 171].map(fencingToken);
  const all = awkward.flatMap((name) => [
    waitAlarm(requestId(name)),
    ...tokens.flatMap((each) => [delayAlarm(name, each), yieldAlarm(name, each)]),
  ]);
  assert.is(new Set(all).size, all.length);
});

test("the highest token is preserved in an alarm id", () => {
  const largest = fencingToken(Number.MAX_SAFE_INTEGER);
  assert.equal(parseAlarm(delayAlarm("a", largest)), { type: "delay", lock: "a", token: largest });
});

test("any other text is not an alarm id", () => {
  for (const text of ["", "d", "d:", "d:1", "d::a", "d:x:a", "x:1:a", "D:1:a", " d:1:a"])
    assert.is(parseAlarm(text), null);
});

test.run();
