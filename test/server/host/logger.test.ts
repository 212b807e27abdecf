// What clients have sent stays text in the log.

import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logStream } from "../../../src/host/logger.ts";

const test = suite("host: logger");

const hostile = "é\u{1f512}\u007f\u0085\u009b\u00ad\u200b\u2028\u2029\u202e\u2066\ufeff\u{e0041}\u001b";
const escaped = "é\u{1f512}\\u007f\\u0085\\u009b\\u00ad\\u200b\\u2028\\u2029\\u202e\\u2066\\ufeff\\udb40\\udc41\\u001b";

function lineOf(isTerminal: boolean, details: object, message: string): string {
  let text = "";
  const output = { write: (line: string) => (text += line) };
  pino({ base: null, timestamp: () => ',"time":0' }, logStream(output, isTerminal)).info(details, message);
  return text;
}

test("a line of JSON has escapes for control characters, and decodes to the original text", () => {
  const line = lineOf(false, { locks: [hostile] }, hostile);
  assert.is(line, `{"level":30,"time":0,"locks":["${escaped}"],"msg":"${escaped}"}\n`);
  assert.equal(JSON.parse(line).locks, [hostile]);
});

test("a line for a terminal has escapes for control characters, including line breaks", () => {
  const line = lineOf(true, { reason: `${hostile}\n`, locks: [hostile] }, hostile);
  assert.is(line, `00:00:00.000 info  ${escaped} reason=${escaped}\\u000a locks=["${escaped}"]\n`);
});

test("the lines of an error are indented on a terminal", () => {
  const line = lineOf(true, { err: { stack: `Error: ${hostile}\nat f` } }, "failed");
  assert.is(line, `00:00:00.000 info  failed\n  Error: ${escaped}\n  at f\n`);
});

test.run();
