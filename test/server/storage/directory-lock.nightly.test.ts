// A node of the real release 9e4d005c, which takes no kernel lock, and a node of this build keep each other out.

import { join } from "node:path";
import * as assert from "uvu/assert";
import { buildRelease } from "../../../tools/releases.ts";
import { at } from "../../support/nodes/cluster.ts";
import { kill, launch, planSites, temporaryDirectory, untilReady } from "../../support/nodes/node-process.ts";
import { suite } from "../../support/suite.ts";

const test = suite("storage/directory-lock");

for (const holder of ["old", "new"]) {
  test(`the ${holder} version keeps the other one out, also while suspended, until it is killed`, async () => {
    const released = { program: join(await buildRelease("9e4d005c"), "dist", "src", "main.js") };
    const [first, second] = holder === "old" ? [released, {}] : [{}, released];
    const site = at(await planSites(1, temporaryDirectory()), 0);
    const other = at(await planSites(1, temporaryDirectory()), 0);
    const node = await untilReady(launch(site, first));
    try {
      for (const signal of ["SIGCONT", "SIGSTOP"] as const) {
        node.signal(signal);
        const intruder = launch(other, { ...second, env: { DATA_DIR: site.dataDir } });
        await untilReady(intruder).catch(() => undefined);
        assert.is((await kill(intruder)).code, 69, signal);
        assert.match(intruder.stderr(), `DATA_DIR ${site.dataDir} is in use by process ${node.pid}.`);
      }
      node.signal("SIGCONT");
      await untilReady(node);
    } finally {
      await kill(node);
    }
    const next = launch(site, second);
    const isReady = await untilReady(next).then(Boolean, () => false);
    await kill(next);
    // The old version gets the lock, and then finds entries of a higher level.
    if (holder === "new") assert.match(next.stderr(), "was written by a newer version");
    else assert.ok(isReady, next.stderr());
  });
}

test.run();
