// Three regions of three nodes each. Nodes and whole regions are killed, paused, disconnected or slowed down while
// clients send requests to all nodes. The recording of all clients must satisfy all rules.

import { suite } from "uvu";
import { at, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import { injectFaults } from "../../support/nodes/faults.ts";
import { startLinked } from "../../support/nodes/links.ts";
import { until } from "../../support/patience.ts";
import { startHolders } from "../clients/holders.ts";
import { newResource } from "../clients/resource.ts";
import { checkAll, startWorkload, successesAfter } from "../clients/workload.ts";
import { recordFault, recordPhase } from "../recording/recording.ts";
import { checkRecording, startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/regions-faults");
const locks = Array.from({ length: 24 }, (_, n) => `lock-${n}`);
/** How many requests must succeed in each region after healing. */
const successesMin = 20;

test("leaders and regions are killed, paused and cut off: all clients see one lock service", async () => {
  const linked = await startLinked({ regions: 3, size: 3, env: { LOG_LEVEL: "warn" } });
  const { cluster, network } = linked;
  const { sites } = cluster;
  const recording = startRecording({ locks: locks.length, nodes: 3, regions: 3, ttlMs: 3_000 });
  const common = { recording, sites, locks, resource: newResource(recording) };
  const workload = startWorkload({ ...common, clients: 9, withinMs: 4_000, attemptsMax: 40 });
  const stopHolders = startHolders({ ...common, clients: 3 });
  try {
    try {
      await withLogsOnFailure(cluster, async () => {
        recordPhase(recording, "faults");
        await injectFaults(linked, { recording, kinds: ["kill", "cut", "pause", "mute", "hold"], seconds: 8 });
        recordPhase(recording, "heal");
        recordFault(recording, "heal", "all");
        for (const region of [0, 1, 2]) {
          const nodes = sites.filter((site) => site.region === region);
          const served = () => nodes.reduce((sum, { nodeId }) => sum + successesAfter(recording, "heal", nodeId), 0);
          await until(`clients of region ${region + 1} are served`, () => served() >= successesMin);
        }
      });
    } finally {
      network.heal();
      await Promise.all([workload.stop(), stopHolders()]);
    }
    recordPhase(recording, "final");
    await checkAll(recording, [at(sites, 0), at(sites, 3), at(sites, 6)], locks);
  } finally {
    await cluster.stop();
  }
  checkRecording(recording);
});

test.run();
