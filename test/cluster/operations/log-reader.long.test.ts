// A real node whose log reader stalls. Standard error has the same reader.

import assert from "node:assert/strict";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { metricOf } from "../../support/nodes/metrics.ts";
import { until } from "../../support/patience.ts";
import { root } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";

const test = suite("cluster/log-reader");
const reader = join(root, "test/cluster/operations/log_reader.py");
const times = <Each>(length: number, make: (number: number) => Each) => Array.from({ length }, (_, each) => make(each));

for (const output of ["pipe", "nonblocking-pipe", "socket", "terminal"]) {
  const options = {
    size: 1,
    executable: "python3",
    nodeArgs: [reader, output, process.execPath],
    env: { AUDIT: "writes" },
  };
  test(`with a stalled ${output}, a node serves, counts dropped lines, tears none, and obeys SIGTERM`, () =>
    withCluster(options, async ({ nodes }) => {
      const node = at(nodes, 0);
      const client = await connect(node.site.grpc, { ttlMs: 60_000 });
      const dropped = () => metricOf(node.site, "log_lines_dropped_total");
      // The lines of these requests are longer than what a pipe takes whole.
      const names = (task: number) => times(32, (number) => `${task}/${number}/`.padEnd(200, "x"));
      const work = () => Promise.all(times(16, (task) => client.withLock(names(task), () => null)));
      const stall = async () => {
        const before = await dropped();
        node.signal("SIGUSR1");
        await until("lines are dropped", async () => (await work().then(dropped)) > before);
      };
      await work();
      assert.equal(await dropped(), 0);
      await stall();
      node.signal("SIGUSR2");
      await until("the gap is logged", () => client.withLock("after", () => node.stdout().includes("were dropped")));
      for (const line of node.stdout().split(/\r?\n/).slice(1, -1)) {
        if (output === "terminal") assert.equal(line.match(/\d\d:\d\d:\d\d\.\d{3} [a-z]/g)?.length, 1, line);
        else assert.ok(JSON.parse(line).msg);
      }
      await stall();
      await client.close();
      node.signal("SIGTERM");
      await until("the node has stopped", () => !node.isRunning());
      assert.equal((await node.ended).code, 0);
    }));
}

test.run();
