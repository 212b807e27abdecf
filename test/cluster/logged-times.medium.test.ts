// The times of grants and events on a real node.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { at } from "../support/nodes/cluster.ts";
import { kill, launch, planSites, temporaryDirectory, untilReady } from "../support/nodes/node-process.ts";
import { suite } from "../support/suite.ts";
import { eventTimes, grantTime } from "./clients/times.ts";

const test = suite("cluster/logged-times");

const hourMs = 3_600_000;

test("the first grant after the clock was set has the new time, and its event keeps it after a crash", async () => {
  const directory = temporaryDirectory();
  const site = at(await planSites(1, directory), 0);
  const [clock, isSet] = [join(directory, "clock.cjs"), join(directory, "is-set")];
  writeFileSync(
    clock,
    `const { now } = Date;
    Date.now = () => now() + (require("node:fs").existsSync(${JSON.stringify(isSet)}) ? ${hourMs} : 0);`,
  );
  const options = { env: { NODE_OPTIONS: `--require ${JSON.stringify(clock)}` } };
  let node = launch(site, options);
  try {
    await untilReady(node);
    writeFileSync(isSet, "");
    const before = Date.now();
    const body = JSON.stringify({ owner: "backfill", ttl_ms: 300_000 });
    await fetch(`${site.http}/v1/locks/nightly:acquire`, { method: "POST", body });
    const grantedAt = await grantTime(site, "nightly");
    assert.ok(before + hourMs <= grantedAt && grantedAt <= Date.now() + hourMs, `${grantedAt - before} ms ahead`);
    await kill(node);
    node = launch(site, options);
    await untilReady(node);
    assert.equal(await eventTimes(site, "nightly", 1), [grantedAt]);
  } finally {
    await kill(node);
  }
});

test.run();
