// Which messages of the lock actor may be kept back.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { mayLinger } from "../../../src/actors/core/topology.ts";

const test = suite("lingering");

const results = (...all: object[]) => ({ type: "addRemainingTime", results: all.map((result) => ({ result })) });
const changes = (...types: string[]) => ({ type: "changed", changes: types.map((type) => ({ type })) });
const [granted, near, far] = [{ type: "granted" }, { type: "queued", position: 16 }, { type: "queued", position: 17 }];

const cases = {
  "a hand-over in a long queue may linger": [results(far, granted), true],
  "a hand-over in a short queue is urgent": [results(near, granted), false],
  "a grant alone is urgent, because it may have overtaken its position": [results(granted), false],
  "a refusal is urgent": [results(far, { type: "busy" }), false],
  "alarms may linger": [changes("alarmSet", "alarmCancelled"), true],
  "the end of a lease is urgent": [changes("alarmCancelled", "ended"), false],
} as const;

for (const [name, [message, lingers]] of Object.entries(cases)) {
  test(name, () => assert.is(mayLinger.lock.lease(message as never), lingers));
}

test.run();
