// The example for SQLAlchemy in the guide is the code that test_libraries.py runs against PostgreSQL.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import { blocksOf } from "../../../../docs/page.ts";
import { root } from "../../../../support/run.ts";

const test = suite("guards/postgres/python/page");

const read = (path: string) => readFileSync(join(root, path), "utf8");
const codeLines = (text = "") => text.split("\n").filter((line) => line !== "" && !line.startsWith('"""'));

test("PYTHON.md shows the guard with SQLAlchemy as notes.py has it", () => {
  const shown = blocksOf(read("docs/use/PYTHON.md")).find(({ text }) => text.includes("from sqlalchemy"));
  assert.deepEqual(codeLines(shown?.text), codeLines(read("test/interop/guards/postgres/python/notes.py")));
});

test.run();
