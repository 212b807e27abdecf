// Builds the archive and the four clients, and runs `tasks.ts` in namespaces of its own. It reaches no network of the
// machine there, and all its processes end with it.

import { equal, fail } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { languages } from "../../interop/clients/languages.ts";
import { releaseNode } from "../../packages/release-node.ts";
import { chromium, findOrInstall, iproute } from "../../support/debian.ts";
import { lacking, skippedWithout } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import { root, run } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";

const test = suite("the runbook");

const lack =
  lacking("namespaces as root", "Go", "Java", "Python") ||
  (await findOrInstall(iproute)).reason ||
  (await findOrInstall(chromium)).reason;

skippedWithout(lack, test)(
  "four clients keep their locks through all tasks, and continue after a restore",
  async () => {
    const drivers: Record<string, readonly string[]> = {};
    for (const [name, { driver }] of Object.entries(languages)) {
      const { command, reason } = await driver();
      drivers[name] = command ?? fail(reason);
    }
    const [cwd, withinMs] = [temporaryDirectory(), 10 * patienceMs];
    const packed = await run(await releaseNode(), ["scripts/release/archive.ts", cwd], { cwd: root, withinMs });
    equal(packed.code, 0, packed.output);
    const namespaces = ["--net", "--mount", "--pid", "--mount-proc", "--kill-child"];
    const env = ["env", "-i", `PATH=${process.env.PATH}:/usr/sbin:/sbin`, `HOME=${cwd}`];
    const tasks = [process.execPath, fileURLToPath(new URL("tasks.js", import.meta.url)), JSON.stringify(drivers)];
    const { code, output } = await run("unshare", [...namespaces, ...env, ...tasks], { cwd, withinMs });
    equal(code, 0, output);
  },
);

test.run();
