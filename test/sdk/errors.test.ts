// `instanceof LockError` in a process with several copies of the SDK, as a bundler makes them.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { runInNewContext } from "node:vm";
import * as assert from "uvu/assert";
import { LockError } from "../../src/client/index.ts";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";

const test = suite("errors");

const source = readFileSync(join(root, "dist/src/client/errors.cjs"), "utf8");
const Copy: typeof LockError = runInNewContext(`${source}\nexports.LockError`, { exports: {} });

test("each copy of the class recognizes the errors of another", () => {
  assert.ok(new Copy("LOCKED", "") instanceof LockError);
  assert.ok(new LockError("LOCKED", "") instanceof Copy);
});

test("a subclass recognizes only its own errors", () => {
  class Busy extends LockError {}
  class Late extends LockError {}
  const classes = [LockError, Copy, Busy, Late];
  const classesOf = (error: unknown): boolean[] => classes.map((each) => error instanceof each);
  assert.equal(classesOf(new Busy("LOCKED", "")), [true, true, true, false]);
  assert.equal(classesOf(new Copy("LOCKED", "")), [true, true, false, false]);
});

test("no other value is a LockError, even with the same fields", () => {
  const lookalike = Object.assign(new Error(), new LockError("LOCKED", ""));
  for (const value of [null, undefined, "LOCKED", Object.create(null), LockError.prototype, lookalike]) {
    assert.not(value instanceof LockError);
  }
});

test.run();
