// Clients that request as much as the limits allow. A node with a small heap rejects requests that would not fit, and
// names the limit. It still accepts releases and renewals, and restarts with the same heap after kill -9.

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { credentials, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { LockServiceClient } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import {
  at,
  type Cluster,
  leaderOf,
  others,
  statusOf,
  untilStatusOf,
  withCluster,
} from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { channelOptions, codeOf } from "../clients/clients.ts";
import { acquire, acquireRequest, call, granted, openLease, release, under } from "../clients/native-calls.ts";

const test = suite("cluster/memory");

/** Limits the old generation of the heap of each thread to 64 MiB. */
const options = { size: 1, nodeArgs: ["--max-old-space-size=64"] };
const metadata = "m".repeat(4_000);

const clientOf = (cluster: Cluster, node = 0): LockServiceClient =>
  new LockServiceClient(at(cluster.sites, node).grpc, credentials.createInsecure(), channelOptions);

/** Calls `act` for every number up to `count`, 32 at a time, until one call returns false. */
async function flood(count: number, act: (number: number) => Promise<boolean>): Promise<void> {
  let next = 0;
  let isRunning = true;
  const client = async (): Promise<void> => {
    while (isRunning && next < count) {
      next += 1;
      if (!(await act(next))) isRunning = false;
    }
  };
  await Promise.all(Array.from({ length: 32 }, client));
}

/** The value of a metric of the node. */
async function metric(cluster: Cluster, name: string): Promise<number> {
  const text = await (await fetch(`${at(cluster.sites, 0).http}/metrics`)).text();
  const value = new RegExp(`^${name} (\\S+)$`, "m").exec(text)?.[1];
  assert.ok(value, `${name} is among the metrics`);
  return Number(value);
}

async function killAndRestart(cluster: Cluster): Promise<LockServiceClient> {
  await cluster.kill(0);
  await cluster.restart(0);
  return clientOf(cluster);
}

test("a full lock table rejects new leases, but not renewals and revocations, and fits into the heap after a restart", () =>
  withCluster(options, async (cluster) => {
    let stub = clientOf(cluster);
    const open = () => call(stub, "openLease", { owner: "o", ttlMs: 600_000n, metadata });
    const leases: bigint[] = [];
    let refusal: unknown = null;
    await flood(50_000, async () => {
      try {
        leases.push((await open()).leaseId);
        return true;
      } catch (error) {
        refusal = error;
        return false;
      }
    });
    const isFull = async () => {
      const error: unknown = await open().then(
        () => null,
        (cause: unknown) => cause,
      );
      if (error === null) return false;
      assert.is(codeOf(error), status.RESOURCE_EXHAUSTED, `${error}`);
      assert.match(`${error}`, /lock table is full.*LOCK_TABLE_BYTES_MAX/);
      return true;
    };
    assert.is(codeOf(refusal), status.RESOURCE_EXHAUSTED, `${refusal}`);
    assert.ok(leases.length > 1_000, `${leases.length} leases`);
    assert.ok(await isFull());
    const renew = (leaseId: bigint) => call(stub, "renewLease", { leaseId });
    const end = (leaseId: bigint) => call(stub, "revokeLease", { leaseId });
    await renew(at(leases, 0));
    await end(at(leases, 0));

    stub.close();
    stub = await killAndRestart(cluster);
    await until("the restarted node knows that its table is full", isFull);
    await renew(at(leases, 1));
    for (const lease of leases.slice(1, 1 + Math.ceil(leases.length / 20))) await end(lease);
    await open();
    stub.close();
  }));

test("a node that was down while the table filled up receives it within the same heap", () =>
  withCluster({ ...options, size: 3 }, async (cluster) => {
    const leader = await leaderOf(cluster);
    const stopped = at(others(cluster, leader), 0);
    await cluster.kill(stopped);
    const stub = clientOf(cluster, leader);
    const open = () => call(stub, "openLease", { owner: "o", ttlMs: 600_000n, metadata });
    let refusal: unknown = null;
    await flood(50_000, () =>
      open().then(
        () => true,
        (error: unknown) => {
          refusal = error;
          return false;
        },
      ),
    );
    assert.match(`${refusal}`, /LOCK_TABLE_BYTES_MAX/);
    await cluster.restart(stopped);
    const { leases } = await untilStatusOf(at(cluster.sites, leader));
    await until(
      "it has the complete table",
      async () => (await statusOf(at(cluster.sites, stopped)))?.leases === leases,
    );
    stub.close();
  }));

test("requests that are rejected because a lock is held stay within the size limit of the log", () =>
  withCluster(options, async (cluster) => {
    let stub = clientOf(cluster);
    const lease = await openLease(stub);
    const names = Array.from({ length: 64 }, (_, number) => `${number}`.padStart(500, "x"));
    const { token } = granted(await acquire(stub, acquireRequest([at(names, 63)], { under: under(lease) })));
    const request = acquireRequest(names, { under: { $case: "ttlMs", value: 300_000n }, metadata });
    const logBytesMax = await metric(cluster, "lockmgr_raft_log_bytes_max");
    const sizes: number[] = [];
    await flood(3_500, async (number) => {
      try {
        assert.is((await acquire(stub, request)).result?.$case, "held");
      } catch (error) {
        assert.is(codeOf(error), status.RESOURCE_EXHAUSTED, `${error}`);
      }
      if (number % 500 === 0) sizes.push(await metric(cluster, "lockmgr_raft_log_bytes"));
      return true;
    });
    assert.ok(Math.max(...sizes) < 1.5 * logBytesMax, `${sizes} of ${logBytesMax} bytes`);

    stub.close();
    stub = await killAndRestart(cluster);
    await release(stub, lease, token);
    await until("a new lock is granted", async () => {
      try {
        return granted(await acquire(stub, acquireRequest(["new"], { under: under(lease) }))).token > token;
      } catch (error) {
        assert.is(codeOf(error), status.RESOURCE_EXHAUSTED, `${error}`);
        return false;
      }
    });
    stub.close();
  }));

test("bursts on many connections, whose streams would not fit into the heap together, are delayed and answered", () =>
  withCluster(options, async (cluster) => {
    // With gRPC's default, a client repeats a call whose stream was refused.
    const retrying = { ...channelOptions, "grpc.enable_retries": 1 };
    const stubs = Array.from(
      { length: 24 },
      () => new LockServiceClient(at(cluster.sites, 0).grpc, credentials.createInsecure(), retrying),
    );
    const lease = await openLease(at(stubs, 0));
    const renew = (stub: LockServiceClient) =>
      new Promise((resolve) => stub.renewLease({ leaseId: lease }, (error) => resolve(error?.details ?? "renewed")));
    await Promise.all(stubs.map(renew));
    // The node finds all calls in its sockets at once.
    at(cluster.nodes, 0).signal("SIGSTOP");
    const calls = stubs.flatMap((stub) => Array.from({ length: 1_100 }, () => renew(stub)));
    await pause(2_000);
    at(cluster.nodes, 0).signal("SIGCONT");
    assert.equal([...new Set(await Promise.all(calls))], ["renewed"]);
    for (const stub of stubs) stub.close();
  }));

test("a flood of pipelined HTTP requests loses its connections, and an ordinary pipeline is answered", () =>
  withCluster(options, async (cluster) => {
    const { hostname, port } = new URL(at(cluster.sites, 0).http);
    const open = async () => {
      const socket = connect(Number(port), hostname).on("error", () => undefined);
      await once(socket, "connect");
      return socket;
    };
    /** Resolves with the number of answers. */
    const pipeline = (socket: Socket, requests: number) =>
      new Promise<number>((resolve) => {
        const request = `GET /v1/status HTTP/1.1\r\nhost: ${hostname}\r\n`;
        let text = "";
        socket.on("data", (chunk) => {
          text += chunk;
        });
        socket.once("close", () => resolve(text.split("HTTP/1.1 200").length - 1));
        socket.write(`${`${request}\r\n`.repeat(requests - 1)}${request}connection: close\r\n\r\n`);
      });
    assert.is(await pipeline(await open(), 200), 200);
    const sockets = await Promise.all(Array.from({ length: 100 }, open));
    const quiet = await open();
    await pause(500);
    at(cluster.nodes, 0).signal("SIGSTOP");
    const floods = sockets.map((socket) => pipeline(socket, 1_000));
    const answers = pipeline(quiet, 3);
    await pause(500);
    at(cluster.nodes, 0).signal("SIGCONT");
    assert.ok(Math.min(...(await Promise.all(floods))) < 1_000);
    assert.is(await answers, 3);
    assert.is(await pipeline(await open(), 1), 1);
  }));

test.run();
