// Each mistake in each task of the runbook. `confirmation.long.test.ts` has a part of them.

import { suite } from "../../support/suite.ts";
import { mistakes, Operator, tasks } from "./operator.ts";

const test = suite("the mistakes of a tired operator");

for (const mistake of mistakes) {
  test(`${mistake}: the cluster is right, or the confirmation names the nodes`, async () => {
    await using operator = new Operator();
    await operator.found();
    for (const task of tasks)
      await operator.follow(task, mistake).catch((cause: Error) => {
        throw new Error(`${task}: ${cause.message}`, { cause });
      });
  });
}

test.run();
