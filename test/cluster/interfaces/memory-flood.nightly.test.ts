// A flood of unary calls at the smallest node that the manual recommends.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { setTimeout as pause } from "node:timers/promises";
import { credentials } from "@grpc/grpc-js";
import { LockServiceClient, LockServiceService } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { needing } from "../../support/needs.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { peakMebibytes, rawCall } from "../../support/nodes/filling.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { channelOptions } from "../clients/clients.ts";
import { acquire, acquireRequest, granted, openLease, under } from "../clients/native-calls.ts";

const test = suite("cluster/memory-flood");

const limitMebibytes = 512;
const env = { MEMORY_BYTES_MAX: `${limitMebibytes}Mi` };
const numbers = (length: number) => Array.from({ length }, (_, number) => number);

needing("Linux", test)("50,000 calls over 200 connections keep a node that holds many locks within its limit", () =>
  withCluster({ size: 1, env }, async ({ nodes }) => {
    const node = at(nodes, 0);
    const stub = new LockServiceClient(node.site.grpc, credentials.createInsecure(), channelOptions);
    const [holder, other] = [await openLease(stub), await openLease(stub)];
    const hold = async (locks: string[]) =>
      granted(await acquire(stub, acquireRequest(locks, { under: under(holder) })));
    await hold(["hot"]);
    // On an empty node, the heap of the I/O thread would reach its own limit first.
    for (const round of numbers(100))
      await Promise.all(numbers(500).map((number) => hold([`held/${round}/${number}`])));

    const hosts = numbers(200).map(() => connect(`http://${node.site.grpc}`, { maxSessionMemory: 1_000 }));
    // A connection's error also ends its calls.
    for (const host of hosts) host.on("error", () => undefined);
    try {
      await Promise.all(hosts.map((host) => once(host, "remoteSettings")));
      const { path, requestSerialize } = LockServiceService.acquire;
      const body = requestSerialize(acquireRequest(["hot"], { under: under(other), metadata: "m".repeat(200) }));
      // The node finds all calls in its sockets at once.
      node.signal("SIGSTOP");
      const calls = hosts.flatMap((host) => numbers(250).map(() => rawCall(host, path, body)));
      await pause(2_000);
      node.signal("SIGCONT");
      const answered = (await Promise.all(calls)).filter((error) => error === null).length;
      const peak = Math.round(peakMebibytes(node));
      assert.ok(peak <= limitMebibytes, `the node has used ${peak} MiB`);
      assert.ok(answered >= 10_000, `${answered} calls were answered`);
      await until("the node logs a shortage", () => (node.stdout() + node.stderr()).includes("memory is short"));
      await hold(["afterwards"]);
    } finally {
      for (const host of hosts) host.destroy();
      stub.close();
    }
  }),
);

test.run();
