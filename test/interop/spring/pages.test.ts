// The pages about Spring show only code that the part `spring` runs.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import { blocksOf } from "../../docs/page.ts";
import { root } from "../../support/run.ts";
import { programs } from "./main.ts";
import { shopPrograms } from "./shop-replica.ts";

const test = suite("spring/pages");

const withoutSpace = (text: string) => text.replace(/\s/g, "");
const tested = withoutSpace([...programs, ...shopPrograms].map((file) => readFileSync(file, "utf8")).join(""));
const pages = {
  "migration/SHEDLOCK.md": "java",
  "migration/REDISSON-CURATOR.md": "java",
  "JAVA.md": "java spring",
  "SPRING.md": "java",
  "../../examples/spring/README.md": "java",
};

for (const [page, marker] of Object.entries(pages)) {
  test(`the code of ${page} is in test/interop/spring`, () => {
    const blocks = blocksOf(readFileSync(join(root, "docs", "use", page), "utf8"));
    const shown = blocks.filter(({ language }) => language === marker);
    assert.notEqual(shown.length, 0, `${page} shows no code`);
    for (const { line, text } of shown) assert.ok(tested.includes(withoutSpace(text)), `line ${line} is missing`);
  });
}

test.run();
