import { suite } from "uvu";
import * as assert from "uvu/assert";
import { blockersOf } from "../../../src/console/model/blockers.ts";
import { soughtFirst, waitsAround } from "../../../src/console/model/chains.ts";
import { queue, waitsOf } from "./waits.ts";

const test = suite("console/chains");

const waits = waitsOf("v OLD x", "b A a", "c JOB2 a", "d JOB a", "e LAST a", "f BEHIND e");
const holders = { OLD: "x", A: "a", JOB2: "a", JOB: "a", LAST: "a", BEHIND: "e" };
const queues = Object.entries(holders).map(([lock, holder], index) => queue(lock, 20_000 - 1_000 * index, holder));

for (const [name, prefix, expected] of [
  ["without a search, the oldest hold", "", "OLD, A JOB2 JOB LAST"],
  ["the lock with exactly that name", "JOB", "JOB JOB2 A LAST, OLD"],
  ["the lock at which its chain ends", "BEHIND", "LAST A JOB2 JOB, OLD"],
  ["the end of the chain of a lock with the prefix", "BEH", "LAST A JOB2 JOB, OLD"],
] as const) {
  test(`first on the first card comes ${name}`, () => {
    const cards = soughtFirst(blockersOf(waits, queues), waits, prefix);
    assert.is(cards.map(({ holds }) => holds.map(({ lock }) => lock).join(" ")).join(", "), expected);
  });
}

test("a search selects the waits that are connected with its locks", () => {
  const found = (prefix: string) =>
    waitsAround(waits, (lock) => lock.startsWith(prefix))
      .map(({ lock }) => lock)
      .join(" ");
  assert.equal(["OLD", "BEHIND", "NONE"].map(found), ["OLD", "A JOB2 JOB LAST BEHIND", ""]);
});

test.run();
