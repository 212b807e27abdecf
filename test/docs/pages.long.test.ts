// Every page of the documentation: its examples do what it says.
// `PAGES=HTTP npm test -- test/docs` runs only the pages whose path contains the word.

import * as assert from "uvu/assert";
import { type Lack, skippedWithout } from "../support/needs.ts";
import { suite } from "../support/suite.ts";
import { tracked } from "./references.ts";
import { preparePage, runPage } from "./run-page.ts";

const test = suite("docs/pages");

const pages = tracked.filter((path) => path.endsWith(".md") && path.includes(process.env.PAGES ?? ""));

test("an example whose output differs from the page fails, and so does one that ends with another exit code", async () => {
  const failure = (text: string) =>
    runPage("page", { text }).then(
      () => "none",
      (error: Error) => error.message,
    );
  assert.is(await failure("```sh\necho a\n# a\nfalse   # exit code 1\n```"), "none");
  assert.match(await failure("text\n```sh\necho a\n# a\necho b\n# c\n```"), /^page:5\n\$ echo b/);
  assert.match(await failure("```sh\nfalse\n```"), /exit codes: 1/);
});

const lacks: Lack[] = [];
for (const page of pages) lacks.push(await preparePage(page));

/** Two pages run at a time, because their commands mostly wait. */
const runs: Promise<Error | null>[] = [];
for (const [place, page] of pages.entries()) {
  const lack = lacks[place] ?? "";
  const run = (runs[place - 2] ?? Promise.resolve(null))
    .then(() => (lack === "" ? runPage(page) : undefined))
    .then(
      () => null,
      (error: Error) => error,
    );
  runs.push(run);
  skippedWithout(lack, test)(`the examples of ${page} do what it says`, async () => {
    const error = await run;
    if (error !== null) throw error;
  });
}

test.run();
