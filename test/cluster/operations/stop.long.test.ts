// The leader of three nodes gets SIGTERM while clients work. It transfers leadership, finishes its requests and exits
// with code 0.

import { setTimeout as pause } from "node:timers/promises";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { at, leaderOf, others, withCluster } from "../../support/nodes/cluster.ts";
import { patienceMs, until } from "../../support/patience.ts";
import {
  checkAll,
  firstSuccessAfter,
  grantsIn,
  longestGap,
  startWorkload,
  successesAfter,
} from "../clients/workload.ts";
import { recordFault, recordPhase } from "../recording/recording.ts";
import { checkRecording, startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/stop");
const locks = Array.from({ length: 8 }, (_, n) => `lock-${n}`);
/** How many operations must succeed in each phase of the run. */
const successesMin = 200;

test("SIGTERM stops the leader with exit code 0, and no call to another node fails", () =>
  withCluster({ size: 3 }, async (cluster) => {
    const recording = startRecording({ locks: locks.length, nodes: 3, ttlMs: 300_000 });
    const leader = await leaderOf(cluster);
    const remaining = others(cluster, leader).map((node) => at(cluster.sites, node));
    const common = { recording, locks, withinMs: patienceMs };
    const served = (since: string) =>
      until(`clients are served after ${since}`, () => successesAfter(recording, since) >= successesMin);
    const patient = startWorkload({ ...common, sites: remaining, clients: 6, attemptsMax: 1 });
    // These clients start at the node that stops, and retry at other nodes with the same request ids.
    const moving = startWorkload({
      ...common,
      sites: [at(cluster.sites, leader), ...remaining],
      clients: 2,
      attemptsMax: 5,
    });
    recordFault(recording, "load", "none");
    await served("load");
    recordPhase(recording, "faults");
    recordFault(recording, "term", at(cluster.sites, leader).nodeId);
    at(cluster.nodes, leader).signal("SIGTERM");
    const ended = await Promise.race([at(cluster.nodes, leader).ended, pause(patienceMs, null, { ref: false })]);
    await served("term");
    await Promise.all([patient.stop(), moving.stop()]);
    recordPhase(recording, "final");
    await checkAll(recording, remaining, locks);
    checkRecording(recording);
    assert.equal(ended, { code: 0, signal: null }, "a clean stop has exit code 0");
    assert.equal(patient.failures, [], "no call to another node fails");
    assert.equal(moving.failures, [], "calls to the stopping node succeed there or at another node");
    const first = firstSuccessAfter(recording, "term").toFixed(0);
    console.log(
      `  first success ${first} ms after SIGTERM, longest gap ${longestGap(recording).toFixed(0)} ms, ` +
        `${grantsIn(recording)} grants in the run`,
    );
  }));

test("SIGTERM stops a single node with exit code 0, and its locks are still held after a restart", () =>
  withCluster({ size: 1 }, async (cluster) => {
    const recording = startRecording({ locks: 1, nodes: 1, ttlMs: 300_000 });
    const sites = cluster.sites;
    const workload = startWorkload({ recording, locks, sites, clients: 4, withinMs: 10_000, attemptsMax: 40 });
    const served = (since: string) =>
      until(`clients are served after ${since}`, () => successesAfter(recording, since) >= successesMin);
    recordFault(recording, "load", "none");
    await served("load");
    at(cluster.nodes, 0).signal("SIGTERM");
    assert.equal(await at(cluster.nodes, 0).ended, { code: 0, signal: null });
    await cluster.restart(0);
    recordFault(recording, "back", at(sites, 0).nodeId);
    await served("back");
    await workload.stop();
    await checkAll(recording, sites, locks);
    checkRecording(recording);
  }));

test.run();
