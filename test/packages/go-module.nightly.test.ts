// The Go module of a release before version 2, whose path has no major version. release.nightly.test.ts has a later one.

import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { printedAfterGoGet, repository } from "./go-programs.ts";
import { freshClone, must } from "./projects.ts";

const test = suite("packages/go-module");

test("go get fetches version 1, whose commit is the same at any time and leaves the checkout as it is", async () => {
  const clone = await freshClone();
  await must(clone, "npm run set-version -- 1.99.0 && git commit -am version");
  const program = `import("./scripts/release/go-module.ts").then((it) =>
    console.log(it.commitModule("HEAD", it.modulePath("${repository}", "1.99.0"))))`;
  const commitAt = async (GIT_COMMITTER_DATE: string) =>
    (await must(clone, `node -e '${program}'`, { GIT_COMMITTER_DATE })).split("\n").at(-1);
  const commit = await commitAt("2030-01-01T00:00:00Z");
  assert.is(await commitAt("2031-01-01T00:00:00Z"), commit);
  assert.is(await must(clone, "git status --porcelain"), "");
  await must(clone, `git tag clients/go/v1.99.0 ${commit}`);
  assert.is(
    await printedAfterGoGet(clone, "git.example.test/team/lockmgr.git/clients/go"),
    "1.99.0 lockmgr.v1.AcquireRequest",
  );
  const path = "git.example.test/team/lockmgr.git/clients/go";
  const observer = await must(clone, `git show ${commit}:clients/go/otellockmgr/go.mod`);
  for (const line of [`module ${path}/otellockmgr\n`, `\t${path} v1.99.0\n`]) assert.match(observer, line);
});

test.run();
