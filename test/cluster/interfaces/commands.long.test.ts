// The two older interfaces over gRPC, on one real node: their outcomes, and that both use the same locks.

import { status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { at, type Cluster, startCluster } from "../../support/nodes/cluster.ts";
import type { Site } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { codeOf, leaseClient, statelessClient } from "../clients/clients.ts";

const test = suite("cluster/commands");

let cluster: Cluster | undefined;
let site: Site;

test.before(async () => {
  cluster = await startCluster({ size: 1 });
  site = at(cluster.sites, 0);
});
test.after(() => cluster?.stop());

test("a stateless lock can be acquired, checked and released once", async () => {
  const client = statelessClient(site.grpc);
  const lock = "550e8400-e29b-41d4-a716-446655440000";
  const request = { lock, client: "my-client-1", timeoutMs: 30_000 };

  assert.equal(await client.check(lock), { status: "NOT_FOUND", isLocked: false, holder: "", token: 0, ttlMs: 0 });
  const before = Date.now();
  const first = await client.acquire(request);
  assert.is(first.status, "OK");
  assert.is(first.token, 1, "the first grant of a fresh cluster");
  assert.ok(first.expiresAt >= before + 30_000 && first.expiresAt <= Date.now() + 30_000);

  const held = await client.check(lock);
  assert.equal([held.status, held.isLocked, held.holder, held.token], ["OK", true, "my-client-1", 1]);
  assert.ok(held.ttlMs >= before + 30_000 - Date.now() && held.ttlMs <= 30_000, `${held.ttlMs}`);

  const again = await client.acquire(request);
  assert.is(again.status, "ALREADY_LOCKED", "also for the same client");
  assert.match(again.message, "my-client-1");

  assert.is((await client.release({ lock, client: "my-client-1", token: 7 })).status, "INVALID_TOKEN");
  assert.is((await client.release({ lock, client: "another-client", token: 1 })).status, "ERROR");
  assert.is((await client.release({ lock, client: "my-client-1", token: 1 })).status, "OK");
  assert.is((await client.release({ lock, client: "my-client-1", token: 1 })).status, "NOT_FOUND");
  assert.is((await client.release({ lock: "never held", client: "my-client-1", token: 1 })).status, "NOT_FOUND");
  assert.is((await client.acquire(request)).token, 2);
  client.close();
});

test("a retry with the same idempotency-key gets the first response", async () => {
  const client = statelessClient(site.grpc);
  const request = { lock: "repeated", client: "one", timeoutMs: 300_000 };
  const first = await client.acquire(request, { requestId: "key-1" });
  const retry = await client.acquire(request, { requestId: "key-1" });
  assert.equal([first.status, retry.status], ["OK", "OK"]);
  assert.is(retry.token, first.token);
  assert.is((await client.acquire(request, { requestId: "key-2" })).status, "ALREADY_LOCKED");
  client.close();
});

test("two workers with the same client id and trace id do not share a lock", async () => {
  const client = statelessClient(site.grpc);
  const request = { lock: "traced", client: "worker", timeoutMs: 300_000 };
  const acquire = async () => (await client.acquire(request, { traceId: "trace-1" })).status;
  assert.equal((await Promise.all([acquire(), acquire()])).sort(), ["ALREADY_LOCKED", "OK"]);
  client.close();
});

test("the timeout of a lock is limited, and the lock is free after it", async () => {
  const client = statelessClient(site.grpc);
  const start = Date.now();
  const short = await client.acquire({ lock: "short", client: "one", timeoutMs: 1 });
  assert.ok(short.expiresAt >= start + 1_000, "at least a second");
  const long = await client.acquire({ lock: "long", client: "one", timeoutMs: 10_000_000 });
  assert.ok(long.expiresAt <= Date.now() + 300_000, "at most 300 seconds");
  const requestedAt = Date.now();
  const usual = await client.acquire({ lock: "usual", client: "one", timeoutMs: 0 });
  assert.ok(usual.expiresAt >= requestedAt + 30_000 && usual.expiresAt <= Date.now() + 30_000, "30 seconds by default");
  await until("an expired lock becomes free", async () => !(await client.check("short")).isLocked);
  assert.ok(Date.now() >= start + 1_000, "not before its timeout");
  assert.is((await client.release({ lock: "short", client: "one", token: short.token })).status, "EXPIRED");
  client.close();
});

test("an invalid field is an ERROR that names the field", async () => {
  const client = statelessClient(site.grpc);
  const noLock = await client.acquire({ lock: "", client: "one", timeoutMs: 0 });
  assert.is(noLock.status, "ERROR");
  assert.match(noLock.message, "lock_id");
  const longClient = await client.acquire({ lock: "bad-field", client: "x".repeat(513), timeoutMs: 0 });
  assert.is(longClient.status, "ERROR");
  assert.match(longClient.message, "client_id");
  assert.is((await client.acquire({ lock: "x".repeat(512), client: "one", timeoutMs: 0 })).status, "OK");
  client.close();
});

test("the lease interface reports outcomes as gRPC statuses, and a heartbeat renews a lease", async () => {
  const client = leaseClient(site.grpc);
  const { lease } = await client.createLease({ owner: "one", ttlSeconds: 60 });
  const { lease: rival } = await client.createLease({ owner: "two", ttlSeconds: 60 });
  assert.is(rival, lease + 1);
  const { token } = await client.acquire({ lock: "grpc", owner: "one", lease });
  assert.is((await client.acquire({ lock: "grpc", owner: "one", lease })).token, token);
  const statusOf = async (call: Promise<unknown>) => call.then(() => 0, codeOf);
  assert.is(await statusOf(client.acquire({ lock: "grpc", owner: "two", lease: rival })), status.FAILED_PRECONDITION);
  assert.is(await statusOf(client.acquire({ lock: "grpc-2", owner: "two", lease })), status.PERMISSION_DENIED);
  assert.is(await statusOf(client.release({ lock: "grpc", lease: rival })), status.PERMISSION_DENIED);
  assert.is(await statusOf(client.release({ lock: "free", lease })), status.NOT_FOUND);
  assert.is(await statusOf(client.renew(999_999)), status.NOT_FOUND);
  assert.is(await statusOf(client.createLease({ owner: "", ttlSeconds: 60 })), status.INVALID_ARGUMENT);

  const heartbeats = client.stub.heartbeat();
  const response = new Promise((resolve, reject) => heartbeats.once("data", resolve).once("error", reject));
  heartbeats.write({ leaseId: BigInt(lease) });
  assert.equal(await response, { leaseId: BigInt(lease), ttlSeconds: 60n });
  heartbeats.end();
  assert.ok((await client.release({ lock: "grpc", lease })).released);
  client.close();
});

test("both interfaces use the same locks, and a rejection names the holder", async () => {
  const stateless = statelessClient(site.grpc);
  const leases = leaseClient(site.grpc);
  const { lease } = await leases.createLease({ owner: "leaseholder", ttlSeconds: 60 });

  const taken = await stateless.acquire({ lock: "shared-1", client: "stateless-holder", timeoutMs: 30_000 });
  const refusal = await leases
    .acquire({ lock: "shared-1", owner: "leaseholder", lease })
    .catch((error: Error) => error.message);
  assert.match(String(refusal), "stateless-holder");

  const { token } = await leases.acquire({ lock: "shared-2", owner: "leaseholder", lease });
  assert.is(token, taken.token + 1, "there is one counter");
  const other = await stateless.acquire({ lock: "shared-2", client: "stateless-holder", timeoutMs: 30_000 });
  assert.is(other.status, "ALREADY_LOCKED");
  assert.match(other.message, "leaseholder");
  assert.equal((await stateless.check("shared-2")).holder, "leaseholder");
  stateless.close();
  leases.close();
});

test("health, readiness and metrics respond", async () => {
  for (const path of ["/healthz", "/readyz", "/metrics"]) {
    const response = await fetch(site.http + path);
    assert.is(response.status, 200, path);
    const body = await response.text();
    if (path === "/metrics") assert.match(body, /^lockmgr_/m);
  }
});

test.run();
