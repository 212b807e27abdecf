// All nodes are killed at once while clients work. Acknowledged operations are on disk, so none of them is lost.

import { suite } from "uvu";
import { withCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { checkAll, firstSuccessAfter, startWorkload, successesAfter } from "../clients/workload.ts";
import { recordFault, recordPhase } from "../recording/recording.ts";
import { checkRecording, startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/restart under load");

test("kill -9 of all nodes under load loses nothing that was acknowledged", () =>
  withCluster({ size: 3 }, async (cluster) => {
    const locks = Array.from({ length: 6 }, (_, n) => `lock-${n}`);
    const recording = startRecording({ locks: locks.length, nodes: 3, ttlMs: 300_000 });
    const workload = startWorkload({
      recording,
      locks,
      sites: cluster.sites,
      clients: 6,
      withinMs: 3_000,
      attemptsMax: 400,
    });
    const served = (since: string) =>
      until(`clients are served after ${since}`, () => successesAfter(recording, since) >= 200);
    recordFault(recording, "load", "none");
    await served("load");
    recordPhase(recording, "faults");
    recordFault(recording, "killAll", "all");
    await Promise.all(cluster.nodes.map((_, node) => cluster.kill(node)));
    await Promise.all(cluster.nodes.map((_, node) => cluster.restart(node)));
    recordPhase(recording, "heal");
    recordFault(recording, "back", "all");
    await served("back");
    await workload.stop();
    recordPhase(recording, "final");
    await checkAll(recording, cluster.sites, locks);
    checkRecording(recording);
    console.log(`  first success ${firstSuccessAfter(recording, "killAll").toFixed(0)} ms after the kill`);
  }));

test.run();
