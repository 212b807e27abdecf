// The Gradle lines of docs/use/JAVA.md build the first program of that page, in both of Gradle's languages.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { blocksOf } from "../../docs/page.ts";
import { cachedFolder } from "../../support/cache.ts";
import { lacking, skippedWithout } from "../../support/needs.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { root } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";
import { outputOf, project } from "../fencing/snippets.ts";
import { installedRuntime } from "../node/runtimes.ts";
import { buildJava, repositoryOption } from "./java-build.ts";

const test = suite("clients/gradle");

const blocks = blocksOf(readFileSync(join(root, "docs/use/JAVA.md"), "utf8"));
const first = (language: string): string =>
  blocks.find((block) => block.language === language)?.text ?? assert.fail(`no example in ${language}`);

for (const file of ["build.gradle", "build.gradle.kts"]) {
  skippedWithout(lacking("Java", "micromamba"), test)(`the first program runs with the lines for ${file}`, async () => {
    await buildJava();
    const gradle = (await installedRuntime("gradle=9.3.1")) ?? assert.fail("no Gradle");
    await withCluster({ size: 1 }, async ({ sites }) => {
      const cwd = project({
        [file]: `plugins { id("application") }\n${first("groovy")}\napplication { mainClass = "Report" }`,
        "src/main/java/Report.java": first("java").replace("localhost:9090", at(sites, 0).grpc),
      });
      const options = { cwd, env: { GRADLE_USER_HOME: cachedFolder("gradle-home") } };
      assert.match(await outputOf([gradle, "--no-daemon", repositoryOption, "run"], options), /^fencing token \d+$/m);
    });
  });
}

test.run();
