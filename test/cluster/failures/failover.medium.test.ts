// The leader of three nodes is killed while clients work. Acknowledged operations are kept, and clients of the other
// nodes see only a delay.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { at, leaderOf, others, withCluster } from "../../support/nodes/cluster.ts";
import { patienceMs, until } from "../../support/patience.ts";
import { checkAll, firstSuccessAfter, grantsIn, startWorkload, successesAfter } from "../clients/workload.ts";
import { recordFault, recordPhase } from "../recording/recording.ts";
import { checkRecording, startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/failover");
const locks = Array.from({ length: 8 }, (_, n) => `lock-${n}`);
/** How many operations must succeed in each phase of the run. */
const successesMin = 300;

test("kill -9 of the leader loses nothing, and only delays clients of the other nodes", () =>
  withCluster({ size: 3 }, async (cluster) => {
    const recording = startRecording({ locks: locks.length, nodes: 3, ttlMs: 300_000 });
    const leader = await leaderOf(cluster);
    const survivors = others(cluster, leader).map((node) => at(cluster.sites, node));
    const common = { recording, locks, withinMs: patienceMs };
    const patient = startWorkload({ ...common, sites: survivors, clients: 6, attemptsMax: 1, pauseMs: 40 });
    // These clients start at the leader, and retry at other nodes when it is killed.
    const moving = startWorkload({
      ...common,
      sites: [at(cluster.sites, leader), ...survivors],
      clients: 2,
      attemptsMax: 5,
    });
    const { nodeId } = at(cluster.sites, leader);
    const served = (since: string) =>
      until(`clients are served after ${since}`, () => successesAfter(recording, since) >= successesMin);
    recordFault(recording, "load", "none");
    await served("load");
    recordPhase(recording, "faults");
    recordFault(recording, "kill", nodeId);
    await cluster.kill(leader);
    await served("kill");
    recordPhase(recording, "heal");
    await cluster.restart(leader);
    recordFault(recording, "back", nodeId);
    await served("back");
    await Promise.all([patient.stop(), moving.stop()]);
    recordPhase(recording, "final");
    await checkAll(recording, cluster.sites, locks);
    checkRecording(recording);
    assert.equal(patient.failures, [], "every call to a surviving node succeeds");
    assert.equal(moving.failures, [], "every call that is retried at another node succeeds");
    assert.ok(grantsIn(recording) > 100, "the run has enough grants to be meaningful");
    const first = firstSuccessAfter(recording, "kill").toFixed(0);
    console.log(`  first success ${first} ms after the kill, ${grantsIn(recording)} grants in the run`);
  }));

test.run();
