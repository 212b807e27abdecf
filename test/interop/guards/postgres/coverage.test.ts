// Keeps the page, the scripts and the planted bugs in step, without running a guard.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import { root } from "../../../support/run.ts";
import { planted } from "../../clients/protocol/planting.ts";
import { bugs } from "./bugs.ts";
import { type Language, libraries } from "./languages.ts";
import { scripts } from "./scripts.ts";

const page = readFileSync(join(root, "docs/internals/GUARDS.md"), "utf8");
const numbers = page.match(/(?<=^- \*\*)F\d+(?=\.)/gm) ?? [];
const numbersOf = (items: readonly { readonly rule: string }[]) => new Set(items.map(({ rule }) => rule.split(" ")[0]));

/** These have no code in Go's guard: database/sql gives each transaction a connection of its own. */
const keptByLibrary: Partial<Record<Language, readonly string[]>> = { go: ["F3", "F4"] };

const test = suite("the rules of the guards");

for (const language of Object.keys(libraries) as Language[]) {
  test(`each numbered rule of GUARDS.md has a script for ${language}, and each script has a rule`, () => {
    const played = scripts.filter(({ only = () => true }) => libraries[language].some(only));
    assert.deepEqual(numbersOf(played), new Set(numbers));
  });

  test(`each rule has a planted bug in ${language}, which replaces a text that occurs once`, () => {
    // F11 is a trigger in the database.
    const enforced = numbers.filter((number) => number !== "F11" && !keptByLibrary[language]?.includes(number));
    assert.deepEqual(numbersOf(bugs[language]), new Set(enforced));
    for (const bug of bugs[language]) assert.notEqual(planted(bug), readFileSync(join(root, bug.file), "utf8"));
  });
}

test.run();
