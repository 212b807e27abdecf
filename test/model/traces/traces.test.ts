import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { play } from "./play.ts";

// `UPDATE_TRACES=1 npm test -- traces` writes the current output to the traces. Review the diff
// before you commit it.
const isUpdating = process.env.UPDATE_TRACES === "1";

/** The compiled file is in dist/test/model/traces, the traces are next to the source. */
const folder = new URL("../../../../test/model/traces/", import.meta.url);
const names = readdirSync(folder)
  .filter((name) => name.endsWith(".txt"))
  .sort();

const test = suite("traces");

for (const name of names) {
  const path = new URL(name, folder);
  const expected = readFileSync(path, "utf8");

  test(`${name} matches the output of its commands`, () => {
    const actual = play(expected);
    if (isUpdating) writeFileSync(path, actual);
    else assert.fixture(actual, expected);
  });
}

test.run();
