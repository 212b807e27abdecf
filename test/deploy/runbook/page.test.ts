// The runbook repeats commands of DEPLOYMENT.md, so that a node can be replaced from one page. `tasks.ts` runs the
// originals.

import { deepEqual } from "node:assert/strict";
import { suite } from "../../support/suite.ts";
import { commandsOf } from "../secure-cluster.ts";

const test = suite("the commands of the runbook");

test("a replacement node is installed and started like a founder", () => {
  const [, install = []] = commandsOf("DEPLOYMENT", "Install the archive");
  const start = commandsOf("DEPLOYMENT", "systemd")
    .flat()
    .map((line) => line.replace("n1", "n2"));
  deepEqual(commandsOf("RUNBOOK", "Replace a node").slice(1, -1), [[...install, ...start]]);
});

test.run();
