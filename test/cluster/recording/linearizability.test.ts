// Tests the linearizability checker: it must accept every recording that one lock could have produced, and reject all
// others.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { checkLinearizable } from "./linearizability.ts";
import { lockModel } from "./lock-model.ts";
import { newOperation } from "./random-operations.ts";
import type { Action, Operation, Result } from "./recording.ts";

const test = suite("cluster/linearizability");
const model = lockModel({ rho: 0, epsMs: 0 });

/** An operation from `from` to `to`. A grant lasts for 1000 ms after `from`. */
const did = (from: number, to: number, action: Action, result: Result, token: number | null = null) =>
  newOperation(action, result, { id: from, from, to, token });

const accepts = (...operations: Operation[]) => assert.is(checkLinearizable(operations, model).type, "linearizable");
const refuses = (...operations: Operation[]) => assert.is(checkLinearizable(operations, model).type, "refused");

test("an empty recording is linearizable", () => {
  accepts();
});

test("a correct sequential recording is linearizable", () => {
  accepts(
    did(0, 1, "acquire", "granted", 1),
    did(2, 3, "check", "locked", 1),
    did(4, 5, "acquire", "held"),
    did(6, 7, "release", "released", 1),
    did(8, 9, "release", "notHeld", 1),
    did(10, 11, "check", "free"),
    did(12, 13, "acquire", "granted", 2),
  );
});

test("overlapping operations may take effect in any order", () => {
  const release = did(10, 20, "release", "released", 1);
  const first = did(0, 1, "acquire", "granted", 1);
  accepts(first, release, did(11, 19, "acquire", "granted", 2));
  accepts(first, release, did(11, 19, "acquire", "held"));
});

test("a second grant before the first has ended is refused", () => {
  refuses(did(0, 1, "acquire", "granted", 1), did(2, 3, "acquire", "granted", 2), did(4, 5, "release", "released", 1));
});

test("two overlapping grants without a release between them are refused", () => {
  refuses(did(0, 10, "acquire", "granted", 1), did(0, 10, "acquire", "granted", 2));
});

test("a decreasing token is refused", () => {
  refuses(did(0, 1, "acquire", "granted", 2), did(2, 3, "release", "released", 2), did(4, 5, "acquire", "granted", 1));
});

test("a check that shows a grant after its release was acknowledged is refused", () => {
  const held = did(0, 1, "acquire", "granted", 1);
  const release = did(2, 4, "release", "released", 1);
  accepts(held, release, did(3, 6, "check", "locked", 1));
  refuses(held, release, did(5, 6, "check", "locked", 1));
});

test("two checks that disagree about the order of events are refused", () => {
  refuses(
    did(0, 1, "acquire", "granted", 1),
    did(2, 20, "release", "released", 1),
    did(3, 4, "check", "free"),
    did(5, 6, "check", "locked", 1),
  );
});

test("a release may report a lost lock only after the grant could have expired", () => {
  const held = did(0, 1, "acquire", "granted", 1);
  const next = did(1_002, 1_003, "acquire", "granted", 2);
  accepts(held, next, did(1_004, 1_005, "release", "lost", 1));
  accepts(held, did(1_004, 1_005, "release", "lost", 1));
  refuses(held, did(4, 5, "release", "lost", 1));
});

test("a grant may expire only after its client must have stopped", () => {
  const held = did(0, 1, "acquire", "granted", 1);
  accepts(held, did(990, 1_001, "acquire", "granted", 2));
  refuses(held, did(990, 999, "acquire", "granted", 2));
  refuses(held, did(10, 999, "check", "free"));
  accepts(held, did(10, 1_001, "release", "expired", 1));
});

test("an operation with an unknown outcome may take effect late or never", () => {
  const lost = did(0, 0, "acquire", "unknown");
  accepts(lost, did(2, 3, "check", "free"));
  accepts(lost, did(2, 3, "check", "locked", 1));
  accepts(lost, did(2, 3, "check", "free"), did(4, 5, "acquire", "held"));
  const free = did(6, 7, "check", "free");
  refuses(lost, did(2, 3, "check", "locked", 1), free);
});

test("of two grants with unknown outcomes, one may be released while the other expires", () => {
  const operations = [
    did(0, 0, "acquire", "unknown"),
    did(10, 0, "acquire", "unknown"),
    did(12, 13, "check", "locked", 1),
    did(14, 15, "release", "released", 1),
    did(16, 17, "check", "locked", 2),
  ];
  accepts(...operations, did(990, 1_005, "check", "free"));
  refuses(...operations, did(990, 999, "check", "free"));
});

test("a grant with an unknown outcome has one token", () => {
  const lost = did(0, 0, "acquire", "unknown");
  refuses(lost, did(2, 3, "check", "locked", 1), did(4, 5, "check", "locked", 2));
});

test("a release with an unknown outcome ends only its own grant", () => {
  const held = did(0, 1, "acquire", "granted", 2);
  const check = did(4, 5, "check", "free");
  accepts(held, did(2, 0, "release", "unknown", 2), check);
  refuses(held, did(2, 0, "release", "unknown", 1), check);
});

test("the verdict contains the operation that fits in no order", () => {
  const wrong = did(4, 5, "check", "free");
  const found = checkLinearizable([did(0, 1, "acquire", "granted", 1), did(2, 3, "check", "locked", 1), wrong], model);
  assert.equal(found, { type: "refused", stuckAt: wrong });
});

test("a successful renewal extends its grant, and proves that the grant existed", () => {
  const held = did(0, 1, "acquire", "granted", 1);
  const renewed = did(900, 901, "renew", "renewed", 1);
  accepts(held, renewed, did(1_890, 1_901, "check", "free"));
  refuses(held, renewed, did(1_000, 1_899, "check", "free"));
  const next = did(1_002, 1_003, "acquire", "granted", 2);
  accepts(held, next);
  accepts(held, next, did(1_004, 1_005, "renew", "lost", 1));
  refuses(held, next, did(1_004, 1_005, "renew", "renewed", 1));
  refuses(held, did(10, 11, "renew", "lost", 1));
});

test("a search that reaches its limit is undecided", () => {
  const rounds = Array.from({ length: 12 }, (_, n) => [
    did(10 * n, 10 * n + 1, "acquire", "granted", n + 1),
    did(10 * n + 2, 10 * n + 3, "release", "released", n + 1),
  ]);
  assert.is(checkLinearizable(rounds.flat(), model, 3).type, "undecided");
});

test.run();
