// The stateless interface: the operation of each request, and the status of each outcome.

import { status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { fencingToken, leaseId, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../../src/actors/formats/operations.ts";
import {
  type AcquireLockResponse,
  type CheckLockResponse,
  LockStatus,
  type ReleaseLockResponse,
} from "../../../../../src/transport/generated/com/geastalt/lock/grpc/lock.ts";
import { suite } from "../../../../support/suite.ts";
import { callUnary, clusterStatus, delayed, free, holder, startServer, type TestServer } from "../scripted-gateway.ts";

const test = suite<{ server: TestServer }>("transport/api/stateless");
test.before(async (context) => {
  context.server = await startServer();
});
test.after(({ server }) => server.stop());

const request = { lockId: "lock", clientId: "client", timeoutMs: 0n };
const acquire = (server: TestServer, changes: Partial<typeof request> = {}) =>
  callUnary<AcquireLockResponse>((done) => server.stateless.acquireLock({ ...request, ...changes }, done));
const release = (server: TestServer, fencingToken = 1n, clientId = "client") =>
  callUnary<ReleaseLockResponse>((done) =>
    server.stateless.releaseLock({ lockId: "lock", clientId, fencingToken }, done),
  );
const check = (server: TestServer, lockId = "lock") =>
  callUnary<CheckLockResponse>((done) => server.stateless.checkLock({ lockId }, done));

const granted = (ttl: number): Result => ({
  type: "granted",
  lease: leaseId(2 ** 52 + 1),
  token: fencingToken(1),
  ttl: millis(ttl),
});

test("a grant has its token and the time when it expires", async ({ server }) => {
  server.respondWith((operation) =>
    granted(operation.type === "acquire" && "ttl" in operation.under ? operation.under.ttl : 0),
  );
  const before = Date.now();
  const { response } = await acquire(server, { timeoutMs: 5_000n });
  assert.ok(response !== null && response.expiresAt >= BigInt(before + 5_000));
  assert.ok(response.expiresAt <= BigInt(Date.now() + 5_000));
  assert.equal(
    { ...response, expiresAt: 0n },
    { success: true, fencingToken: 1n, expiresAt: 0n, errorMessage: "", status: LockStatus.LOCK_STATUS_OK },
  );
});

test("timeout_ms of 0 or less is the default, everything else is clamped", async ({ server }) => {
  const rows: [bigint, number][] = [
    [0n, 30_000],
    [1n, 1_000],
    [-1n, 30_000],
    [-(2n ** 63n), 30_000],
    [1_000n, 1_000],
    [299_999n, 299_999],
    [300_001n, 300_000],
    [2n ** 63n - 1n, 300_000],
  ];
  for (const [timeoutMs, ttl] of rows) {
    await acquire(server, { timeoutMs });
    const { operation } = server.lastRequest();
    assert.equal(operation.type === "acquire" && operation.under, { ttl }, String(timeoutMs));
  }
});

test("every outcome of AcquireLock has its status", async ({ server }) => {
  const rows: [Result, LockStatus, RegExp][] = [
    [
      { type: "held", holder },
      LockStatus.LOCK_STATUS_ALREADY_LOCKED,
      /"somebody" since 2024-05-06T07:08:09.000Z .*1234 ms/,
    ],
    [
      { type: "busy", blocker: delayed },
      LockStatus.LOCK_STATUS_ALREADY_LOCKED,
      /"lock" is unavailable for another 500 ms/,
    ],
    [
      { type: "grantEnded", token: fencingToken(9), how: "expired" },
      LockStatus.LOCK_STATUS_EXPIRED,
      /token 9.* expired/,
    ],
    [{ type: "grantEnded", token: fencingToken(9), how: "released" }, LockStatus.LOCK_STATUS_EXPIRED, /was released/],
    [{ type: "forgotten" }, LockStatus.LOCK_STATUS_TIMEOUT, /the outcome is unknown/],
    [{ type: "refused", refusal: "no-leader" }, LockStatus.LOCK_STATUS_NOT_LEADER, /no leader/],
    [{ type: "refused", refusal: "unknown-outcome" }, LockStatus.LOCK_STATUS_TIMEOUT, /outcome is unknown/],
    [{ type: "refused", refusal: "no-quorum" }, LockStatus.LOCK_STATUS_QUORUM_FAILED, /no majority of regions/],
  ];
  for (const [result, lockStatus, message] of rows) {
    server.respondWith(() => result);
    const { response } = await acquire(server);
    assert.equal(response?.status, lockStatus);
    assert.match(response?.errorMessage ?? "", message);
    assert.equal([response?.success, response?.fencingToken, response?.expiresAt], [false, 0n, 0n]);
  }
});

test("every outcome of ReleaseLock has its status", async ({ server }) => {
  const rows: [Result, LockStatus, RegExp][] = [
    [{ type: "released", token: fencingToken(1) }, LockStatus.LOCK_STATUS_OK, /^$/],
    [{ type: "staleToken", holder }, LockStatus.LOCK_STATUS_INVALID_TOKEN, /"somebody"/],
    [{ type: "heldByAnotherOwner", holder }, LockStatus.LOCK_STATUS_ERROR, /different owner: .*"somebody"/],
    [{ type: "grantExpired" }, LockStatus.LOCK_STATUS_EXPIRED, /expired/],
    [{ type: "notHeld" }, LockStatus.LOCK_STATUS_NOT_FOUND, /is not held/],
    [{ type: "forgotten" }, LockStatus.LOCK_STATUS_TIMEOUT, /the outcome is unknown/],
    [{ type: "refused", refusal: "no-leader" }, LockStatus.LOCK_STATUS_NOT_LEADER, /no leader/],
    [{ type: "refused", refusal: "unknown-outcome" }, LockStatus.LOCK_STATUS_TIMEOUT, /outcome is unknown/],
    [{ type: "refused", refusal: "no-quorum" }, LockStatus.LOCK_STATUS_QUORUM_FAILED, /no majority of regions/],
  ];
  for (const [result, lockStatus, message] of rows) {
    server.respondWith(() => result);
    const { response } = await release(server);
    assert.equal(response?.status, lockStatus);
    assert.match(response?.errorMessage ?? "?", message);
    assert.is(response?.success, result.type === "released");
  }
});

test("a token that no grant can have becomes 0, never a similar number", async ({ server }) => {
  const rows: [bigint, number][] = [
    [17n, 17],
    [2n ** 53n - 1n, 2 ** 53 - 1],
    [2n ** 53n, 0],
    [2n ** 53n + 1n, 0],
    [2n ** 63n - 1n, 0],
    [0n, 0],
    [-1n, 0],
    [-(2n ** 63n), 0],
  ];
  server.respondWith(() => ({ type: "notHeld" }));
  for (const [token, expected] of rows) {
    await release(server, token);
    assert.equal(server.lastRequest().operation, {
      type: "release",
      lock: "lock",
      grant: { token: expected, owner: "client" },
    });
  }
});

test("CheckLock returns the holder and its remaining time", async ({ server }) => {
  server.respondWith(() => ({ type: "locked", holder }));
  const before = Date.now();
  const { response } = await check(server);
  assert.ok(response !== null && response.expiresAt >= BigInt(before + 1234));
  assert.ok(response.expiresAt <= BigInt(Date.now() + 1234));
  assert.equal(
    { ...response, expiresAt: 0n },
    {
      isLocked: true,
      holderId: "somebody",
      fencingToken: 42n,
      ttlMs: 1234n,
      expiresAt: 0n,
      status: LockStatus.LOCK_STATUS_OK,
    },
  );
});

test("CheckLock returns NOT_FOUND and zeros for a free lock, and a status for every refusal", async ({ server }) => {
  const rows: [Result, LockStatus][] = [
    [free, LockStatus.LOCK_STATUS_NOT_FOUND],
    [{ type: "refused", refusal: "no-leader" }, LockStatus.LOCK_STATUS_NOT_LEADER],
    [{ type: "refused", refusal: "unknown-outcome" }, LockStatus.LOCK_STATUS_TIMEOUT],
    [{ type: "refused", refusal: "no-quorum" }, LockStatus.LOCK_STATUS_QUORUM_FAILED],
  ];
  for (const [result, lockStatus] of rows) {
    server.respondWith(() => result);
    const { response } = await check(server);
    assert.equal(response, {
      isLocked: false,
      holderId: "",
      fencingToken: 0n,
      ttlMs: 0n,
      expiresAt: 0n,
      status: lockStatus,
    });
  }
});

test("a problem of the node is a gRPC error", async ({ server }) => {
  const rows = [
    ["overloaded", status.RESOURCE_EXHAUSTED, /too many requests/],
    ["disk-full", status.RESOURCE_EXHAUSTED, /disk is nearly full/],
    ["stopping", status.UNAVAILABLE, /shutting down/],
  ] as const;
  for (const [refusal, code, message] of rows) {
    server.respondWith(() => ({ type: "refused", refusal }));
    for (const { error } of [await acquire(server), await release(server), await check(server)]) {
      assert.is(error?.code, code);
      assert.match(error?.details ?? "", message);
    }
  }
});

test("the error NOT_LEADER names the last known leader", async ({ server }) => {
  server.respondWith(() => ({ type: "refused", refusal: "no-leader" }));
  server.setClusterStatus(clusterStatus({ leaderAddress: "b.example:9090", leaderReachable: false }));
  assert.match((await acquire(server)).response?.errorMessage ?? "", /b\.example:9090/);
  server.setClusterStatus(clusterStatus({ leaderAddress: null }));
  assert.match((await acquire(server)).response?.errorMessage ?? "", /the last known leader is [a-z0-9-]+/);
  server.setClusterStatus(clusterStatus({ leader: null, leaderAddress: null, leaderReachable: false }));
  assert.match((await acquire(server)).response?.errorMessage ?? "", /no leader is known/);
});

test("the response for an invalid id names the field, the problem and the limit", async ({ server }) => {
  server.respondWith(() => granted(1));
  const rows: [Partial<typeof request>, RegExp][] = [
    [{ lockId: "" }, /invalid lock_id: missing .*512/],
    [{ clientId: "" }, /invalid client_id: missing/],
    [{ lockId: "é".repeat(257) }, /invalid lock_id: 514 bytes \(maximum 512\)/],
    [{ clientId: "x".repeat(513) }, /invalid client_id: 513 bytes \(maximum 512\)/],
  ];
  const messages = server.messages.length;
  for (const [changes, message] of rows) {
    const { response } = await acquire(server, changes);
    assert.equal([response?.success, response?.status], [false, LockStatus.LOCK_STATUS_ERROR]);
    assert.match(response?.errorMessage ?? "", message);
  }
  assert.match((await release(server, 1n, "")).response?.errorMessage ?? "", /invalid client_id: missing/);
  assert.is((await check(server, "")).response?.status, LockStatus.LOCK_STATUS_ERROR);
  assert.is(server.messages.length, messages, "none of them reaches the gateway");
  assert.is((await acquire(server, { lockId: "é".repeat(256) })).response?.status, LockStatus.LOCK_STATUS_OK);
});

test("CheckLock returns the error message in a trailer, because its response has no field for it", async ({
  server,
}) => {
  const problem = await new Promise((resolve) => {
    const call = server.stateless.checkLock({ lockId: "" }, () => undefined);
    call.on("status", ({ metadata }) => resolve(metadata.get("error-message")[0]));
  });
  assert.match(decodeURI(String(problem)), /invalid lock_id: missing/);
});

test.run();
