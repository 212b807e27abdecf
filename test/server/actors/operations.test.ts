// Rules that every row of the table of operations follows, and that the compiler does not check.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { formatLevel } from "../../../src/actors/formats/members.ts";
import {
  isSameOperation,
  levelOf,
  type Operation,
  operation,
  operationRows,
} from "../../../src/actors/formats/operations.ts";
import { fc } from "../../support/fast-check.ts";
import { valuesByRow } from "../host/codec/arbitraries.ts";

const test = suite("actors: operations");

const values = valuesByRow(operation);
const samplesOf = (type: string) => fc.sample(values.get(type) as fc.Arbitrary<Operation>, { numRuns: 10, seed: 1 });

test("a write names its principal, and its retry is the same request", async () => {
  for (const [type, { kind, fields }] of Object.entries(operationRows)) {
    if (kind !== "write") continue;
    assert.ok("by" in fields, type);
    for (const write of await samplesOf(type)) assert.ok(isSameOperation(write, structuredClone(write)), type);
  }
});

test("no operation needs a level that this version lacks", async () => {
  for (const type of values.keys())
    for (const each of await samplesOf(type)) assert.ok(levelOf(each) <= formatLevel, type);
});

test.run();
