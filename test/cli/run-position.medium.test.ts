// `lockmgr run` keeps its turn through a stall, and says when it has lost its position in the queue.

import { setTimeout as pause } from "node:timers/promises";
import * as assert from "uvu/assert";
import { connect } from "../../src/client/index.ts";
import { at, withCluster } from "../support/nodes/cluster.ts";
import { passes, startProxy } from "../support/nodes/tcp-proxy.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { endCommands, startCommand } from "./commands.ts";

const test = suite("cli/run's position");
test.after.each(endCommands);

test("a run whose lease is revoked says that it waits anew, and one that keeps its position says nothing", () =>
  withCluster({ size: 1 }, async (cluster) => {
    const { grpc } = at(cluster.sites, 0);
    await using client = await connect(grpc, { ttlMs: 300_000 });
    const held = await client.acquire("deploy");
    const leases = async () => (await client.waiters("deploy")).map(({ leaseId }) => leaseId);
    const queue = async (position: number) => {
      const running = startCommand(["run", "deploy", "--ttl", "5m", "--", "true"], { LOCKMGR_ENDPOINTS: grpc });
      await until("it waits", async () => (await leases()).length === position);
      return running;
    };
    const [first, second] = [await queue(1), await queue(2)];
    const [revoked, kept] = await leases();
    await client.revokeLease(revoked as number);
    await until("it waits again", async () => (await leases()).length === 2);
    assert.is((await leases())[0], kept);
    await held.release();
    const ends = await Promise.all([first.ended, second.ended]);
    assert.equal(
      ends.map(({ code, stderr }) => [code, stderr.split("\n").filter((line) => line.includes("lost"))]),
      [
        [0, ["lockmgr: lost the position in the queue for deploy: later requests may run first"]],
        [0, []],
      ],
    );
  }));

for (const [stallMs, outcome] of [
  [6_000, "starts after the next renewal"],
  [0, "starts"],
] as const) {
  test(`a run that gets its grant after a stall of ${stallMs} ms ${outcome}`, () =>
    withCluster({ size: 1 }, async (cluster) => {
      const { grpc, grpcPort } = at(cluster.sites, 0);
      await using client = await connect(grpc, { ttlMs: 300_000 });
      const held = await client.acquire("deploy");
      const proxy = await startProxy(grpcPort);
      try {
        const running = startCommand(["run", "deploy", "--", "echo", "ran"], {
          LOCKMGR_ENDPOINTS: `127.0.0.1:${proxy.port}`,
        });
        await until("it waits", async () => (await client.check("deploy")).queueLength === 1);
        proxy.treat("back", { type: "hold" });
        proxy.treat("there", { type: "hold" });
        await held.release();
        await pause(stallMs);
        // The grant arrives, and the renewal that is under way does not.
        proxy.treat("back", passes);
        await pause(500);
        proxy.treat("there", passes);
        const { code, stdout, stderr } = await running.ended;
        assert.equal([code, stdout], [0, "ran\n"], stderr);
      } finally {
        await proxy.close();
      }
    }));
}

test.run();
