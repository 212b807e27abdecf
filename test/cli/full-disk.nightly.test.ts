// The commands of an operator on a disk that is nearly full, and on one without a free byte.

import { join } from "node:path";
import * as assert from "uvu/assert";
import { needing } from "../support/needs.ts";
import { at, startSites } from "../support/nodes/cluster.ts";
import { mountSmallDisks } from "../support/nodes/full-disk.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { command } from "./commands.ts";

const test = suite("cli/full-disk");

needing("namespaces", test)("commands read, repair and back up while the disk is full", async () => {
  const mounted = await mountSmallDisks(1);
  const { site, fill } = at(mounted.disks, 0);
  const cluster = await startSites([site]);
  const lockmgr = (words: string) => command(words.split(" "), { LOCKMGR_ENDPOINTS: site.grpc });
  try {
    for (const name of ["kept", "forced"]) assert.is((await lockmgr(`acquire ${name} --ttl 5m`)).code, 0);
    fill(0.15);
    await until("leases are refused", async () => /disk is nearly full/.test((await lockmgr("acquire a")).stderr));
    for (const words of ["ls", "lease ls", "health", "usage", "snapshot save -", "force-release forced --reason r"]) {
      assert.is((await lockmgr(words)).code, 0, words);
    }
    await cluster.kill(0);
    fill(0);
    const saved = await lockmgr(`snapshot save ${join(temporaryDirectory(), "backup")} --data-dir ${site.dataDir}`);
    assert.match(saved.stdout, /^saved [12] locks? /, saved.stderr);
  } finally {
    await cluster.stop();
    await mounted.unmount();
  }
});

test.run();
