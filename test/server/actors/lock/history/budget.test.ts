// Which holds and attempts get a record, during a flood and without one.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { Budget, type Candidate, familyOf } from "../../../../../src/actors/lock/history/budget.ts";
import { dayMs, limits } from "./build.ts";

const test = suite("the budget of the history");

type Source = Partial<Candidate> & Pick<Candidate, "lock">;

function isKept(budget: Budget, source: Source, now: number): boolean {
  const { lock, owner = "app", principal = "", isNotable = false } = source;
  const tier = budget.admit({ lock, family: familyOf(lock), owner, principal, isNotable, bytes: 400 }, now);
  return tier !== "byLock" && tier !== "byPrefix";
}

const letters = (number: number): string => String(number).replace(/\d/g, (digit) => "abcdefghij".charAt(+digit));

const floods: Record<string, readonly [flood: (number: number) => Source, job: Source]> = {
  "a few names of its own family": [(n) => ({ lock: `job/${n % 8}` }), { lock: "job/99" }],
  "new names and new owners": [(n) => ({ lock: `job/${n}`, owner: `o${n}` }), { lock: "job/nightly" }],
  "new families": [(n) => ({ lock: letters(n) }), { lock: "nightly", owner: "cron" }],
  refusals: [(n) => ({ lock: `order/${n}`, isNotable: true }), { lock: "nightly", isNotable: true }],
  "another principal, in which everything is new": [
    (n) => ({ lock: letters(n), owner: `o${n}`, principal: "noisy", isNotable: true }),
    { lock: "nightly", principal: "quiet" },
  ],
};

for (const [name, [flood, job]] of Object.entries(floods)) {
  test(`a job keeps its records in a flood of ${name}, and the flood is bounded`, () => {
    const budget = new Budget(limits);
    let kept = 0;
    for (let now = 0; now < 60_000; now += 1) if (isKept(budget, flood(now), now)) kept += 1;
    assert.ok(kept * 400 < limits.bytesMax / 16, `${kept} records`);
    for (let run = 0; run < 5; run += 1) assert.ok(isKept(budget, job, 60_000));
  });
}

test("a small cluster records everything: 5,000 holds at once, and one in five seconds for a week", () => {
  const budget = new Budget(limits);
  for (let hold = 0; hold < 5000; hold += 1) assert.ok(isKept(budget, { lock: "x" }, 0));
  for (let now = 0; now < 7 * dayMs; now += 5000) assert.ok(isKept(budget, { lock: "x" }, now));
});

test.run();
