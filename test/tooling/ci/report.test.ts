// How the output of a test program in another language is counted.

import assert from "node:assert/strict";
import { suite } from "uvu";
import { newReport } from "../../support/report.ts";

const test = suite("ci/report");

const programs: Readonly<Record<string, readonly [code: number, output: string, failures: number]>> = {
  "passes its rules": [0, "ok go: a\nok go: b", 0],
  "fails a rule": [1, "ok go: a\nFAIL go: b: why", 1],
  "reports no rule": [0, "", 1],
  "crashes after a rule": [2, "ok go: a\npanic", 1],
  "crashes with the word FAIL in its output": [2, "ok go: a\npanic: FAIL b", 1],
  "fails a rule whose name has another form": [0, "ok go: a\nFAIL b", 1],
};

for (const [what, [code, output, failures]] of Object.entries(programs)) {
  test(`a program that ${what} has ${failures} failures`, () => {
    const [report, { log }] = [newReport(), console];
    console.log = () => undefined;
    try {
      report.program("program", { code, output });
    } finally {
      console.log = log;
    }
    assert.equal(report.failures(), failures);
  });
}

test.run();
