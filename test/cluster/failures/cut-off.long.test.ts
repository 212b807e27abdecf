// Streams outside a session at a real node that loses all its peers.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { at, leaderOf, others, withCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";

const test = suite("cluster/cut-off");

for (const role of ["leader", "follower"]) {
  test(`a ${role} without peers ends its streams, and serves new ones only when the peers are back`, () =>
    withCluster({ size: 3, env: { QUORUM_TIMEOUT_MS: "1000" } }, async (cluster) => {
      const leader = await leaderOf(cluster);
      const alone = role === "leader" ? leader : at(others(cluster, leader), 0);
      const url = `${at(cluster.sites, alone).http}/v1/elections/db:observe`;
      let stream = new Response();
      const isServed = async (): Promise<boolean> => {
        await stream.body?.cancel();
        stream = await fetch(url);
        return stream.ok;
      };
      await until("the node serves a stream", isServed);
      const peers = others(cluster, alone).map((node) => at(cluster.nodes, node));
      for (const peer of peers) peer.signal("SIGSTOP");
      assert.match(await stream.text(), /event: over\ndata: .*"no-leader"/);
      stream = await fetch(url);
      assert.is(stream.status, 503);
      for (const peer of peers) peer.signal("SIGCONT");
      await until("the node serves a stream again", isServed);
      await stream.body?.cancel();
    }));
}

test.run();
