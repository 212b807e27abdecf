// A node whose memory is short: what it still serves, what it says, and that it recovers.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { credentials, status } from "@grpc/grpc-js";
import { LockServiceClient } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { needing } from "../../support/needs.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { anonymousMebibytes, fillWithHosts } from "../../support/nodes/filling.ts";
import { metricOf } from "../../support/nodes/metrics.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { channelOptions } from "../clients/clients.ts";
import { acquire, acquireRequest, call, granted, openLease, release, under } from "../clients/native-calls.ts";

const test = suite("cluster/memory-shortage");

const limitMebibytes = 320;
const env = { MEMORY_BYTES_MAX: `${limitMebibytes}Mi`, LOG_LEVEL: "info" };

needing("Linux", test)("a node without memory rejects only waiting calls, says why, and recovers", () =>
  withCluster({ size: 1, env }, async ({ nodes }) => {
    const node = at(nodes, 0);
    const linesWith = (text: string) => (node.stdout() + node.stderr()).split("\n").filter((it) => it.includes(text));
    const warnings = async () => JSON.stringify(await (await fetch(`${node.site.http}/v1/cluster`)).json());
    const stub = new LockServiceClient(node.site.grpc, credentials.createInsecure(), channelOptions);
    const [holder, other] = [await openLease(stub), await openLease(stub)];
    const wait = (lease: bigint, lock: string, waitMs: bigint) =>
      acquire(stub, acquireRequest([lock], { under: under(lease), waitMs }));
    const held = granted(await wait(holder, "held", 0n));
    const tokens: bigint[] = [];
    while (tokens.length < 500) tokens.push(granted(await wait(holder, `batch/${tokens.length}`, 0n)).token);
    assert.equal(linesWith('"memoryLimitSource":"MEMORY_BYTES_MAX"').length, 1);
    assert.equal(await metricOf(node.site, "memory_limit_bytes"), limitMebibytes * 2 ** 20);
    assert.equal(await metricOf(node.site, "memory_short"), 0);

    const hosts = await fillWithHosts(node, limitMebibytes);
    assert.match(hosts.refusal ?? "", /^memory is short on this node \(limit 320 MiB, from MEMORY_BYTES_MAX\)/);
    assert.ok(anonymousMebibytes(node) < limitMebibytes);
    // A collection may free some memory, so further hosts take it.
    const further = [hosts];
    await until("a request for a held lock is rejected", async () => {
      further.push(await fillWithHosts(node, limitMebibytes));
      const error = await wait(other, "held", 1n).then(
        () => null,
        (cause) => cause,
      );
      if (error !== null) assert.equal(error.code, status.RESOURCE_EXHAUSTED);
      return /memory is short.*calls that would have to wait/.test(error?.details);
    });
    granted(await wait(other, "free", 600_000n));
    await call(stub, "renewLease", { leaseId: holder });
    await release(stub, holder, held.token);
    // The node finds a burst in its socket together, so most of its calls wait for admission, in the reserve.
    const burst = async (send: (token: bigint) => Promise<unknown>) => {
      further.push(await fillWithHosts(node, limitMebibytes));
      node.signal("SIGSTOP");
      const calls = Promise.all(tokens.map(send));
      await pause(500);
      node.signal("SIGCONT");
      await calls;
    };
    await burst((token) => release(stub, holder, token));
    await burst(async (token) => granted(await wait(holder, `burst/${token}`, 0n)));
    assert.equal(await metricOf(node.site, "memory_short"), 1);
    assert.ok((await metricOf(node.site, "memory_used_bytes")) > 0.8 * limitMebibytes * 2 ** 20);
    assert.match(await warnings(), /"kind":"memory-short"/);
    await until("the node logs the shortage", () => linesWith("memory is short").length > 0);

    for (const { leave } of further) leave();
    await until("the shortage ends", () => linesWith("shortage has ended").length > 0);
    assert.deepEqual([linesWith("memory is short").length, linesWith("shortage has ended").length], [1, 1]);
    assert.doesNotMatch(await warnings(), /"kind":"memory-short"/);
    assert.equal((await wait(holder, "free", 1n)).result?.$case, "waitEnded");
    stub.close();
  }),
);

test.run();
