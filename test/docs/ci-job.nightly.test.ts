// Runs the shell steps of the GitHub Actions workflow in examples/testing, each language in a project with the first
// test of that page. The actions do not run: this file provides their tools, and keeps their cache in a folder.

import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { parseYaml } from "@redocly/openapi-core";
import { coordinatesOf, javaFolder, linkDownloads, pomOf, quickStart } from "../interop/clients/java-build.ts";
import { outputOf, project } from "../interop/fencing/snippets.ts";
import { freshClone, must } from "../packages/projects.ts";
import { releaseNode } from "../packages/release-node.ts";
import { lacking, skippedWithout } from "../support/needs.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { type Language, testingBlocks, workflowFor } from "./ci-job.ts";

const test = suite("docs/ci-job");
const stepMsMax = 1_800_000;

type Environment = Readonly<Record<string, string>>;
interface Step {
  readonly id?: string;
  readonly if?: string;
  readonly uses?: string;
  readonly with?: Environment;
  readonly run?: string;
}

const cache = temporaryDirectory();
const runner = { nodeFolder: "", repository: "", commit: "", builds: 0 };

test.before(async () => {
  if (lacking("Linux", "a git checkout") !== "") return;
  runner.nodeFolder = dirname(await releaseNode());
  const clone = await freshClone();
  runner.repository = pathToFileURL(clone).href;
  runner.commit = await must(clone, "git rev-parse HEAD");
});

/** Runs the job in `cwd`, and returns the output of its last step. */
async function runJob(language: Language, cwd: string, tools: Environment): Promise<string> {
  const { jobs } = parseYaml(workflowFor(language)) as { jobs: { test: { env: Environment; steps: Step[] } } };
  assert.deepEqual(Object.keys(jobs.test.env), ["LOCKMGR_REPOSITORY", "LOCKMGR_COMMIT"]);
  const [RUNNER_TEMP, GITHUB_ENV] = [temporaryDirectory(), join(project({ env: "" }), "env")];
  const env = {
    ...tools,
    PATH: [tools.PATH ?? [], runner.nodeFolder, process.env.PATH].flat().join(delimiter),
    LOCKMGR_REPOSITORY: runner.repository,
    LOCKMGR_COMMIT: runner.commit,
    LOCKMGR_SERVER: "",
    LOCKMGR_TEST_NODE: "",
    RUNNER_TEMP,
    GITHUB_ENV,
  };
  let [isHit, output] = [false, ""];
  for (const step of jobs.test.steps) {
    if (step.if !== undefined) {
      assert.equal(step.if, "steps.cache.outputs.cache-hit != 'true'");
      if (isHit) continue;
    }
    if (step.uses?.startsWith("actions/cache/")) {
      const path = String(step.with?.path).replace(/\$\{\{ runner.temp \}\}/, RUNNER_TEMP);
      const entry = join(cache, String(step.with?.key));
      const options = { recursive: true, verbatimSymlinks: true };
      if (step.uses.includes("/save@")) {
        cpSync(path, entry, options);
        runner.builds++;
      } else {
        isHit = existsSync(entry);
        if (isHit) cpSync(entry, path, options);
      }
    } else if (step.run !== undefined) {
      const exported = Object.fromEntries(
        [...readFileSync(GITHUB_ENV, "utf8").matchAll(/^(\w+)=(.*)$/gm)].map((match) => match.slice(1)),
      );
      output = await outputOf(["bash", "-e", "-c", step.run], {
        cwd,
        env: { ...env, ...exported },
        withinMs: stepMsMax,
      });
    }
  }
  assert.equal(runner.builds, 1, "only the first job builds the server");
  return output;
}

const firstTest = (language: string): string =>
  testingBlocks.find((block) => block.language === language)?.text ?? assert.fail(`no test in ${language}`);

const jobTest = (...needs: readonly ("Python" | "Go" | "Java")[]) =>
  skippedWithout(lacking("Linux", "a git checkout", ...needs), test);

jobTest()("the job tests a TypeScript project that has only the client", async () => {
  const cwd = project({
    "package.json": '{ "scripts": { "test": "node --test" } }',
    "a.test.mjs": firstTest("js fragment"),
  });
  await must(join(root, "packages/lockmgr"), `npm pack --pack-destination "${cwd}"`);
  await must(cwd, "npm install --no-audit --package-lock-only ./lockmgr-*.tgz");
  assert.match(await runJob("TypeScript", cwd, {}), / pass 1$/m);
});

jobTest("Python")("the job tests a Python project", async () => {
  const [cwd, python] = [project({ "test_report.py": firstTest("python") }), temporaryDirectory()];
  await outputOf(["python3", "-m", "venv", python]);
  assert.match(await runJob("Python", cwd, { PATH: join(python, "bin") }), /\b1 passed/);
});

jobTest("Go")("the job tests a Go module that points to a developer's checkout", async () => {
  const cwd = project({ "report_test.go": firstTest("go") });
  const replace = (path: string): string => `go mod edit -require=lockmgr@v0.0.0 -replace=lockmgr="${path}"`;
  await must(
    cwd,
    `go mod init example && ${replace(join(root, "clients/go"))} && go mod tidy && ${replace("/missing")}`,
  );
  assert.match(await runJob("Go", cwd, {}), /^ok\s+example/m);
});

jobTest("Java")("the job tests a Maven project", async () => {
  const parent = readFileSync(join(javaFolder, "pom.xml"), "utf8");
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const artifacts = [
    `lockmgr:lockmgr-junit:${version}`,
    `org.junit.jupiter:junit-jupiter:${/<junit.version>(.*)</.exec(parent)?.[1]}`,
  ];
  const dependencies = artifacts.map((each) => `<dependency>${coordinatesOf(each)}</dependency>`).join("");
  const properties = "<properties><maven.compiler.release>25</maven.compiler.release></properties>";
  const cwd = project({
    "pom.xml": pomOf(
      "app",
      `${properties}<dependencies>${dependencies}</dependencies>${/<build>.*?<\/build>/s.exec(parent)?.[0]}`,
    ),
    "src/test/java/ReportTest.java": `import java.time.Duration; import lockmgr.junit.*; import org.junit.jupiter.api.*;
      import org.junit.jupiter.api.extension.*; import static org.junit.jupiter.api.Assertions.*; ${firstTest("java")}`,
  });
  const repository = temporaryDirectory();
  linkDownloads(repository);
  const MAVEN_OPTS = [...quickStart, process.env.MAVEN_OPTS ?? "", `-Dmaven.repo.local=${repository}`].join(" ");
  assert.match(await runJob("Java", cwd, { MAVEN_OPTS }), /Tests run: 1, Failures: 0, Errors: 0, Skipped: 0/);
});

test.run();
