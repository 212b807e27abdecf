// The leader of three nodes is paused for longer than its leases last, and then resumed. Its queues then contain
// renewals that were sent long after other clients got the locks. It must not acknowledge any of them.

import { setTimeout as pause } from "node:timers/promises";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { at, leaderOf, others, withCluster } from "../../support/nodes/cluster.ts";
import { endpointOf, hold, renew, waitFor } from "../clients/holders.ts";
import { recordFault, recordPhase } from "../recording/recording.ts";
import { checkRecording, startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/pause");
/** Long enough that renewals arrive in time even if a process gets no processor time for a while. */
const ttlMs = 6_000;
/** The interval at which clients of the paused node renew, and other clients request the same locks. */
const intervalMs = 500;
const locks = ["lock-0", "lock-1", "lock-2", "lock-3"];

test("a leader that was paused for longer than a lease acknowledges no renewal of an expired lease", () =>
  withCluster({ size: 3 }, async (cluster) => {
    const recording = startRecording({ locks: locks.length, nodes: 3, ttlMs });
    const leader = await leaderOf(cluster);
    const paused = endpointOf(at(cluster.sites, leader));
    const other = endpointOf(at(cluster.sites, at(others(cluster, leader), 0)));
    recordPhase(recording, "faults");
    const holdings = await Promise.all(locks.map(async (lock) => (await waitFor(recording, paused, lock)).holding));
    const renewAll = () => holdings.map((holding) => renew(recording, paused, holding));
    // Renewals before and during the pause. The latter wait in the queues of the paused node.
    const results = renewAll();
    await pause(intervalMs);
    results.push(...renewAll());
    assert.equal(
      await Promise.all(results),
      Array(results.length).fill("renewed"),
      "a lease that has not expired is renewed",
    );
    recordFault(recording, "pause", paused.node);
    at(cluster.nodes, leader).signal("SIGSTOP");
    const queued = renewAll();
    const overtaking = await Promise.all(
      locks.map(async (lock) => {
        for (;;) {
          const holding = await hold(recording, other, lock);
          if (holding !== null) return holding;
          queued.push(...renewAll());
          await pause(intervalMs);
        }
      }),
    );
    // Every lock has another holder now, so the paused node must reject all renewals from here on. Most of them are
    // in its queues before it can notice that it was deposed.
    const late = Array.from({ length: 10 }, renewAll).flat();
    await pause(intervalMs);
    const stillRenewed = overtaking.map((holding) => renew(recording, other, holding));
    recordFault(recording, "resume", paused.node);
    at(cluster.nodes, leader).signal("SIGCONT");
    late.push(...renewAll());
    await Promise.all([...queued, ...stillRenewed]);
    const outcomes = await Promise.all(late);
    recordPhase(recording, "final");
    checkRecording(recording);
    assert.equal(outcomes, Array(outcomes.length).fill("lost"), "each of these renewals reports a lost lease");
    paused.client.close();
    other.client.close();
  }));

test.run();
