// When a node could not serve. The tests give it the time.

import { deepEqual } from "node:assert/strict";
import { join } from "node:path";
import { Presence } from "../../../src/storage/history/presence.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { suite } from "../../support/suite.ts";

const test = suite("storage/history-presence");

/** Each character is a second: `.` with a leader, `F` with one whose disk is full, and a space without any. */
const cases: Readonly<Record<string, readonly [seconds: string, absences: string, rejections: string, spans: string]>> =
  {
    "an election is no absence": ["..   ..", "", "", "0-6"],
    "five seconds without a leader are one": ["..    ..", "1-6", "", "0-1,6-7"],
    "a leader that soon gives way is no rejection": [".FFF.FFF.", "", "", "0-8"],
    "a disk that stays full is one": [".FFFFFFFF.", "", "1-8", "0-9"],
    "a rejection does not span an absence": ["FFFFFF    FFFFFF", "5-10", "0-5,10-15", "0-5,10-15"],
  };
for (const [name, [seconds, ...expected]] of Object.entries(cases))
  test(`${name}, also after a restart`, async () => {
    const path = join(temporaryDirectory(), "absences");
    const [before, after] = [new Presence(path), new Presence(path)];
    for (const [second, state] of [...seconds].entries())
      if (state !== " ") before.noteLeader(1_000 * second, state === "F" ? "disk-full" : "");
    await before.save();
    await after.load();
    const known = after.at(1_000 * seconds.length);
    const found = [known?.absences, known?.rejections, after.spans()];
    deepEqual(
      found.map((spans) => spans?.map(({ since, until }) => `${since / 1_000}-${until / 1_000}`).join()),
      expected,
    );
  });

test.run();
