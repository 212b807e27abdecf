// Every page of the documentation: what it refers to exists.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { needing } from "../support/needs.ts";
import { brokenReferences, tracked } from "./references.ts";

const test = suite("docs/references");

needing("a git checkout", test)("the pages are listed, and a reference that leads nowhere is found", () => {
  assert.ok(tracked.includes("README.md"));
  const page =
    "[a](HTTP.md#errors) [b](HTTP.md#nothing) `page.ts`\n```console\n$ npm run nothing -- --seeds 1 --unheard-of\n$ UNHEARD_OF=1 GRPC_PORT=1 npm start\n```";
  assert.equal(brokenReferences("docs/use/page.md", page), [
    "link HTTP.md#nothing",
    "npm script nothing",
    "flag --unheard-of",
    "environment variable UNHEARD_OF",
  ]);
});

for (const page of tracked.filter((path) => path.endsWith(".md"))) {
  test(`what ${page} refers to exists`, () => assert.equal(brokenReferences(page), []));
}

test.run();
