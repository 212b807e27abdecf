// Tests the linearizability checker against a search that tries every order, and on simulated runs that are as long,
// and lose as many responses, as recorded runs.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { checkLinearizable } from "./linearizability.ts";
import { lockModel } from "./lock-model.ts";
import { hasValidOrder, randomOperations, simulatedOperations, withWrongResult } from "./random-operations.ts";
import type { Operation } from "./recording.ts";

const test = suite("cluster/client-order");
const model = lockModel({ rho: 0, epsMs: 0 });
const verdict = (operations: readonly Operation[]) => checkLinearizable(operations, model).type;

test("the checker and an exhaustive search agree on small recordings", () => {
  const count = { linearizable: 0, refused: 0 };
  for (let seed = 1; seed <= 20_000; seed += 1) {
    const operations = randomOperations(seed);
    const expected = hasValidOrder(operations, model) ? "linearizable" : "refused";
    count[expected] += 1;
    assert.is(verdict(operations), expected, `seed ${seed}`);
  }
  assert.ok(Math.min(count.linearizable, count.refused) > 1_000, "both results are frequent");
});

test("the checker and an exhaustive search agree on short runs, with and without a wrong result", () => {
  for (let seed = 1; seed <= 1_000; seed += 1) {
    const operations = simulatedOperations({ seed, clients: 3, operations: 8, lost: 0.3 });
    assert.ok(hasValidOrder(operations, model), `seed ${seed}`);
    assert.is(verdict(operations), "linearizable", `seed ${seed}`);
    const changed = withWrongResult(operations, seed);
    if (changed === null) continue;
    assert.not(hasValidOrder(changed.operations, model), `seed ${seed}: ${changed.what}`);
    assert.is(verdict(changed.operations), "refused", `seed ${seed}: ${changed.what}`);
  }
});

for (const clients of [4, 12, 40]) {
  for (const lost of [0, 0.02, 0.1, 0.2]) {
    test(`a run of ${clients} clients, 5000 operations and ${lost * 100} % unknown outcomes is checked completely`, () => {
      const operations = simulatedOperations({ seed: clients, clients, operations: 5_000, lost });
      assert.is(verdict(operations), "linearizable");
      for (let seed = 1; seed <= 8; seed += 1) {
        const changed = withWrongResult(operations, seed);
        assert.is(changed === null ? "nothing to change" : verdict(changed.operations), "refused", changed?.what);
      }
    });
  }
}

test("a grant whose response was lost may be seen by checks and ended by a release", () => {
  const operations = simulatedOperations({ seed: 1, clients: 8, operations: 5_000, lost: 0.2 });
  const released = new Set(operations.filter(({ result }) => result === "released").map(({ token }) => token));
  const lost = operations.filter(({ result, token }) => result === "granted" && released.has(token)).slice(0, 20);
  const forget = (each: Operation): Operation => ({
    ...each,
    result: "unknown",
    token: null,
    endedAt: Number.POSITIVE_INFINITY,
  });
  const known = operations.map((each) => (lost.includes(each) ? forget(each) : each));
  const shown = lost.map((grant): Operation => ({ ...grant, action: "check", result: "locked" }));
  assert.is(verdict([...known, ...shown]), "linearizable");
  assert.is(verdict([...known, ...shown.map((each) => ({ ...each, result: "free" as const }))]), "refused");
});

test.run();
