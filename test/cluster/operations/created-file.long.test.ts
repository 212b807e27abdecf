// CREATED_FILE ends the risk "may create a cluster" of running founders, as in a new installation of the Helm chart.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { withCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("CREATED_FILE");

test("all nodes report that a member may create a cluster only while it lacks its file", async () => {
  const folder = mkdtempSync(join(tmpdir(), "lockmgr-created-"));
  const CREATED_FILE = join(folder, "created");
  await withCluster({ size: 2, env: { CREATED_FILE } }, async ({ sites }) => {
    async function untilRisks(expected: string): Promise<void> {
      for (const { http } of sites) {
        await until(`the risks are ${expected}`, async () => {
          const metrics = await (await fetch(`${http}/metrics`)).text();
          return metrics.match(/(?<=^lockmgr_member_may_create_cluster\S+ )\d$/gm)?.join() === expected;
        });
      }
    }
    await untilRisks("1,1");
    writeFileSync(CREATED_FILE, "");
    await untilRisks("0,0");
    rmSync(CREATED_FILE);
    await untilRisks("1,1");
  }).finally(() => rmSync(folder, { recursive: true }));
});

test.run();
