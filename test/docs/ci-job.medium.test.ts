// The GitHub Actions workflow of examples/testing passes actionlint, which runs ShellCheck on its shell steps.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { installedRuntime } from "../interop/node/runtimes.ts";
import { needing } from "../support/needs.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { run } from "../support/run.ts";
import { suite } from "../support/suite.ts";
import { languages, workflowFor } from "./ci-job.ts";

const test = suite("docs/ci-job");

for (const language of languages) {
  needing("micromamba", test)(`the workflow for ${language} passes actionlint`, async () => {
    const actionlint = await installedRuntime("actionlint=1.7.12");
    const shellcheck = await installedRuntime("shellcheck=0.11.0");
    assert.ok(actionlint && shellcheck);
    const cwd = temporaryDirectory();
    writeFileSync(join(cwd, "test.yml"), workflowFor(language));
    const { code, output } = await run(actionlint, ["-shellcheck", shellcheck, "test.yml"], { cwd });
    assert.equal(code, 0, output);
  });
}

test.run();
