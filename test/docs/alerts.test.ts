// Every alert leads the operator to a procedure that exists.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { needing } from "../support/needs.ts";
import { root } from "../support/run.ts";
import { brokenReferences } from "./references.ts";

const test = suite("docs/alerts");

needing("a git checkout", test)("every alert has a severity, and a runbook_url that leads to a heading", () => {
  const alerts = readFileSync(join(root, "deploy/prometheus/rules.yml"), "utf8").split("- alert: ").slice(1);
  assert.ok(alerts.length > 0);
  const problems = alerts.flatMap((rule) => {
    const name = rule.slice(0, rule.indexOf("\n"));
    assert.match(rule, /severity: (critical|warning|info)\n/, name);
    const path = /runbook_url: "(docs\/.+\.md#.+)"/.exec(rule)?.[1];
    const broken = path === undefined ? ["no runbook_url"] : brokenReferences("README.md", `[procedure](${path})`);
    return broken.map((problem) => `${name}: ${problem}`);
  });
  assert.equal(problems, []);
});

test.run();
