// All nodes are killed at once while clients work. Acknowledged operations are on disk, so none of them is lost.

import { suite } from "uvu";
import { until, withCluster } from "../../support/nodes/cluster.ts";
import { checkAll, firstSuccessAfter, startWorkload, successesAfter } from "../clients/workload.ts";
import { recordFault, recordPhase } from "../history/history.ts";
import { checkHistory, startHistory } from "../history/history-check.ts";

const test = suite("cluster/restart under load");

test("kill -9 of all nodes under load loses nothing that was acknowledged", () =>
  withCluster({ size: 3 }, async (cluster) => {
    const locks = Array.from({ length: 6 }, (_, n) => `lock-${n}`);
    const history = startHistory({ locks: locks.length, nodes: 3, ttlMs: 300_000 });
    const workload = startWorkload({
      history,
      locks,
      sites: cluster.sites,
      clients: 6,
      withinMs: 3_000,
      attemptsMax: 400,
    });
    const served = (since: string) =>
      until(`clients are served after ${since}`, () => successesAfter(history, since) >= 200);
    recordFault(history, "load", "none");
    await served("load");
    recordPhase(history, "faults");
    recordFault(history, "killAll", "all");
    await Promise.all(cluster.nodes.map((_, node) => cluster.kill(node)));
    await Promise.all(cluster.nodes.map((_, node) => cluster.restart(node)));
    recordPhase(history, "heal");
    recordFault(history, "back", "all");
    await served("back");
    await workload.stop();
    recordPhase(history, "final");
    await checkAll(history, cluster.sites, locks);
    checkHistory(history);
    console.log(`  first success ${firstSuccessAfter(history, "killAll").toFixed(0)} ms after the kill`);
  }));

test.run();
