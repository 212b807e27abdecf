// The disk of the leader stands still for a while, again and again. The two other nodes are a quorum.

import { existsSync, rmSync, writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { at, leaderOf, withCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { endpointOf, renew, waitFor } from "../clients/holders.ts";
import { startRecording } from "../recording/recording-check.ts";

const test = suite("cluster/slow-disk");
const electionMs = 1000;
const options = {
  size: 3,
  nodeArgs: ["--import", new URL("../../support/nodes/slow-disk.js", import.meta.url).href],
  env: { RAFT_ELECTION_TIMEOUT_MS: String(electionMs), LOG_LEVEL: "info" },
};

test("locks are granted and kept while the leader's disk flushes nothing, and the log and a metric name it", () =>
  withCluster(options, async (cluster) => {
    const recording = startRecording({ locks: 1, nodes: 3, ttlMs: 300_000 });
    const leader = at(cluster.nodes, await leaderOf(cluster));
    const { dataDir, nodeId, http } = leader.site;
    const endpoint = endpointOf(leader.site);
    const { holding } = await waitFor(recording, endpoint, "held");
    for (const round of [1, 2]) {
      writeFileSync(`${dataDir}.stalled`, "");
      for (let turn = 0; turn < 3; turn += 1) await waitFor(recording, endpoint, `lock-${round}-${turn}`);
      await until("a flush waits", () => existsSync(`${dataDir}.waiting`));
      await pause(electionMs + 50);
      assert.is(await renew(recording, endpoint, holding), "renewed");
      assert.ok(leader.isRunning(), "the requests have not waited until the node gave up its disk");
      for (const file of ["flushed", "stalled"]) rmSync(`${dataDir}.${file}`, { force: true });
      await until("the flush ends", () => existsSync(`${dataDir}.flushed`));
      rmSync(`${dataDir}.waiting`);
    }
    await until("the log names the node", () => leader.stdout().includes(`the disk of ${nodeId} is slow`));
    assert.match(await (await fetch(`${http}/metrics`)).text(), /^lockmgr_storage_disk_slow 1$/m);
    endpoint.client.close();
  }));

test.run();
