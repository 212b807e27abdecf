// Valid settings that people write with another meaning in mind.

import assert from "node:assert/strict";
import { suite } from "uvu";
import { table, variables } from "../../../src/config/table.ts";
import { foreignPageProblem } from "../../../src/transport/api/http/origin.ts";
import { checkNode } from "../../../src/transport/security/check.ts";
import { readAs, settingsOf } from "./builders.ts";

const test = suite("config/traps");

test("a history age with a doubtful unit causes a warning, also in --check", async () => {
  for (const [text, warning] of [
    ["30", /HISTORY_AGE_MAX: "30" means 30 milliseconds.* 30d \(days\)/],
    ["'604800'", /604800s \(seconds\)/],
    ["6M", /6 minutes, not months.* 180d/],
  ] as const) {
    assert.match(String(settingsOf([], { HISTORY_AGE_MAX: text }).warnings), warning);
    const result = readAs(["--check"], { HISTORY_AGE_MAX: text });
    assert.ok("check" in result);
    assert.match((await checkNode(result.check)).lines.join(), warning);
  }
});

test("a deliberate history age causes none", () => {
  for (const text of ["", "0", "30ms", "6m", "30d", "86400000"])
    assert.equal(settingsOf([], { HISTORY_AGE_MAX: text }).warnings, undefined, text);
});

test("every other duration has its unit in its name", () => {
  const durations = variables.filter((name) => table[name].kind.accepts.startsWith("a duration"));
  assert.deepEqual(
    durations.filter((name) => !name.endsWith("_MS")),
    ["HISTORY_AGE_MAX"],
  );
});

test("an origin matches in the spelling of a browser, but not with another port", () => {
  for (const [written, origin, isServed] of [
    ["https://locks.example:443", "https://locks.example", true],
    ["HTTP://Locks.Example:80/", "http://locks.example", true],
    ["https://Locks.example:8080", "https://locks.example:8080", true],
    ["https://bücher.example", "https://xn--bcher-kva.example", true],
    ["https://locks.example:443", "https://locks.example:8443", false],
    ["https://locks.example:80", "https://locks.example", false],
  ] as const) {
    const allowed = new Set(settingsOf([], { HTTP_ORIGINS: written }).httpOrigins);
    assert.equal(foreignPageProblem({ host: new URL(origin).host, origin }, allowed) === null, isServed, written);
  }
});

test.run();
