// Times as people type them. The cases name their zone; history.medium.test.ts tries the local one.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { periodOf } from "../../src/cli/history/period.ts";
import { formatTime, parseTime } from "../../src/cli/history/times.ts";

const test = suite("cli/times");
const nowMs = Date.parse("2026-10-26T01:00:30Z");
const [second, minute, hour] = [1_000, 60_000, 3_600_000];

for (const [text, first, lengthMs] of [
  ["01:00 UTC", "10-26T01:00", minute],
  ["01:01 UTC", "10-25T01:01", minute],
  ["3am utc", "10-25T03:00", minute],
  ["12am UTC", "10-26T00:00", minute],
  ["12:30 PM UTC", "10-25T12:30", minute],
  ["20:00 America/New_York", "10-26T00:00", minute],
  ["yesterday at 3pm -04:00", "10-24T19:00", minute],
  [" Yesterday  00:30 UTC", "10-25T00:30", minute],
  ["01:59 Europe/Berlin", "10-26T00:59", minute],
  ["03:00 Europe/Berlin", "10-25T02:00", minute],
  ["2026-10-25 02:30 +02:00", "10-25T00:30", minute],
  ["today UTC", "10-26T00:00", 24 * hour],
  ["yesterday Europe/Berlin", "10-24T22:00", 25 * hour],
  ["2026-03-08 America/Havana", "03-08T05:00", 23 * hour],
  ["2026-03-14T03:00:05+0530", "03-13T21:30:05", second],
  ["2026-03-14T03:00:05.123456Z", "03-14T03:00:05.123", 1],
  ["now", "10-26T01:00:30", 1],
  ["24h", "10-25T01:00:30", 1],
  ["2d ago", "10-24T01:00:30", 1],
  ["1 hour 30 minutes ago", "10-25T23:30:30", 1],
] as const) {
  test(`"${text}" means ${lengthMs} ms from ${first}`, () => {
    const firstMs = Date.parse(`2026-${first}Z`);
    assert.equal(parseTime(text, "--at", nowMs), { firstMs, lastMs: firstMs + lengthMs - 1 });
  });
}

for (const [texts, remedy] of [
  [["", "0", "3", "1 2h", "24:00", "03:60", "13pm", "3.30", "soon", "2 months ago"], "write it like 03:00"],
  [["03/04/2026", "3.4.2026 03:00", "03-04-26"], "ambiguous date; write it as YEAR-MONTH-DAY"],
  [["2026-02-30", "2026-13-01"], "date that does not exist"],
  [["03:00 BST", "03:00 Europe/Nowhere", "03:00 +25:00"], "write it like UTC"],
  [["02:00-04:00"], "use --since and --until"],
  [["02:30 Europe/Berlin"], 'write "2026-10-25 02:30 +02:00" or "2026-10-25 02:30 +01:00"'],
  [["2026-03-29 02:30 Europe/Berlin"], 'set forward; try "2026-03-29 03:30 +02:00"'],
  [["2026-10-28"], "--at is in the future"],
  [["1969-01-01", "99999999999999d"], "before 1970"],
] as const) {
  test(`a time is refused with: ${remedy}`, () => {
    for (const at of texts)
      assert.throws(
        () => periodOf({ at }, nowMs),
        (error: Error) => error.message.includes(remedy),
        at,
      );
  });
}

test("a time of the output can be typed", () => {
  for (const hours of [0, 5.75, -3.5, 14]) {
    const shown = formatTime(nowMs + 7, () => hours * hour);
    assert.equal(parseTime(shown, "--at", nowMs), { firstMs: nowMs, lastMs: nowMs + 999 });
  }
});

test("a period includes its last minute, ends now at the latest, and is not reversed", () => {
  const sinceMs = BigInt(Date.parse("2026-10-26"));
  assert.equal(periodOf({ since: "00:00Z", until: "00:01Z" }, nowMs), { sinceMs, untilMs: sinceMs + 119_999n });
  assert.equal(periodOf({ at: "today UTC" }, nowMs), { sinceMs, untilMs: 0n });
  assert.throws(() => periodOf({ since: "1h", until: "2h" }, nowMs), /is after --until/);
});

test.run();
