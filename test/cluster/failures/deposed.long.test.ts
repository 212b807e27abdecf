// A leader still receives delayed messages of its followers, but its own messages are lost. Until the delayed
// messages end it considers itself the leader, while another node leads already, and its clients continue to renew.
// It must not acknowledge a renewal that it received after its messages were lost.

import { setTimeout as pause } from "node:timers/promises";
import { suite } from "uvu";
import { at, leaderOf, others, statusOf, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import { startLinked } from "../../support/nodes/links.ts";
import { endpointOf, type Holding, renew, waitFor } from "../clients/holders.ts";
import { recordFault, recordPhase } from "../recording/recording.ts";
import { checkRecording, startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/deposed");
/** The minimum: other clients must get the locks while the old leader still considers itself the leader. */
const ttlMs = 1_000;
const locks = ["lock-0", "lock-1"];
/**
 * Each step is shorter than an election timeout, so no gap between two messages causes an election. Their sum is
 * longer.
 */
const delaysMs = [450, 900, 1_400];
const stepMs = 600;
const renewalEveryMs = 50;

test("a deposed leader that still receives delayed messages of its followers acknowledges no renewal", async () => {
  const { cluster, network } = await startLinked({ size: 3 });
  const leader = await leaderOf(cluster);
  const followers = others(cluster, leader);
  const oldLeader = endpointOf(at(cluster.sites, leader));
  const other = endpointOf(at(cluster.sites, at(followers, 0)));
  const recording = startRecording({ locks: locks.length, nodes: 3, ttlMs });
  recordPhase(recording, "faults");
  let holdings: readonly Holding[] = [];
  const renewals: Promise<string>[] = [];
  const renewAll = () => renewals.push(...holdings.map((holding) => renew(recording, oldLeader, holding)));
  let renewing: NodeJS.Timeout | undefined;
  try {
    await withLogsOnFailure(cluster, async () => {
      holdings = await Promise.all(locks.map(async (lock) => (await waitFor(recording, oldLeader, lock)).holding));
      renewing = setInterval(renewAll, renewalEveryMs);
      for (const delayMs of delaysMs) {
        for (const follower of followers) network.treat(follower, leader, { type: "pass", delayMs });
        await pause(stepMs);
      }
      recordFault(recording, "oneWay", oldLeader.node);
      const before = renewals.length;
      for (const follower of followers) network.treat(leader, follower, { type: "swallow" });
      // The next leader gives the leases their full ttl. After that, other clients get the locks.
      for (const lock of locks) await waitFor(recording, other, lock);
      const isStillLeader = (await statusOf(at(cluster.sites, leader)))?.isLeader;
      renewAll();
      clearInterval(renewing);
      recordPhase(recording, "heal");
      network.heal();
      await Promise.all(renewals);
      console.log(
        `  ${before} renewals before the cut, ${renewals.length - before} after; considered itself the leader: ${isStillLeader}`,
      );
    });
  } finally {
    clearInterval(renewing);
    network.heal();
    oldLeader.client.close();
    other.client.close();
    await cluster.stop();
  }
  recordPhase(recording, "final");
  checkRecording(recording);
});

test.run();
