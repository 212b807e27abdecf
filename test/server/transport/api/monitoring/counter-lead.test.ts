// Counters that are ahead of the clock, from what the actors report.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { wallTime } from "../../../../../src/actors/core/scalars.ts";
import { counterAt, headStartUnit } from "../../../../../src/actors/rules/counters.ts";
import { newLeadLog, secondsAhead } from "../../../../../src/transport/api/monitoring/counter-lead.ts";

const test = suite("transport/api/monitoring: counter lead");

const time = (seconds: number) => wallTime(1_800_000_000_000 + seconds * 1000);
const ahead = counterAt(time(100));

for (const [name, clusterUid, fencingToken, leaseId, expected] of [
  ["counters that are behind the clock have no lead", "x", 7, 7, 0],
  ["tokens can be ahead", "x", ahead, 7, 100],
  ["lease ids can be ahead", "x", 7, ahead, 100],
  ["the head start of a restored cluster is no lead", "x+2", ahead + 2 * headStartUnit, 7, 100],
  ["a node that does not know its cluster reports nothing", "", ahead, 7, null],
] as const) {
  test(name, () =>
    assert.is(secondsAhead({ raft: { clusterUid }, lock: { fencingToken, leaseId } }, time(0)), expected),
  );
}

test("a lead of more than a minute is logged once, and so is its end", () => {
  const lines: string[] = [];
  const update = newLeadLog({
    warn: (fields: unknown) => void lines.push(`warn ${JSON.stringify(fields)}`),
    info: () => void lines.push("info"),
  });
  for (const seconds of [40, 39, 30, 99, 100, 101]) {
    lines.push(`${seconds}`);
    update({ raft: { clusterUid: "x" }, lock: { fencingToken: ahead, leaseId: 0 } }, time(seconds));
  }
  assert.is(lines.join("|"), '40|39|warn {"aheadSeconds":61}|30|99|100|info|101');
});

test.run();
