// The leased interface over gRPC and HTTP: the operation of each request, and the status of each outcome.

import { Metadata, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { fencingToken, leaseId, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Refusal, Result } from "../../../../../src/actors/formats/operations.ts";
import type { GetStatusResponse } from "../../../../../src/transport/generated/lowkey/v1/lock.ts";
import { suite } from "../../../../support/suite.ts";
import { settingsOf } from "../../actor-context.ts";
import {
  callUnary,
  clusterStatus,
  delayed,
  free,
  holder,
  http,
  startServer,
  type TestServer,
} from "../scripted-gateway.ts";

const test = suite<{ server: TestServer }>("transport/api/leased");
test.before(async (context) => {
  context.server = await startServer();
});
test.after(({ server }) => server.stop());

const lease = leaseId(1);
const opened: Result = { type: "leaseOpened", lease, ttl: millis(60_000) };
const renewed: Result = { type: "leaseRenewed", lease, ttl: millis(60_001) };
const granted: Result = { type: "granted", lease, token: fencingToken(1), ttl: millis(60_000) };
const released: Result = { type: "released", token: fencingToken(1) };

const post = async (server: TestServer, path: string, body: string, headers = {}) => {
  const { status, text } = await http(server, "POST", path, body, headers);
  return [status, text];
};

test("CreateLease opens a lease", async ({ server }) => {
  server.respondWith(() => opened);
  const { response } = await callUnary((done) =>
    server.leased.createLease({ ownerId: "client-1", ttlSeconds: 60n }, done),
  );
  assert.equal(response, { leaseId: 1n, ttlSeconds: 60n });
  assert.equal(server.lastRequest().operation, { type: "openLease", owner: "client-1", ttl: 60_000 });
  assert.equal(await post(server, "/v1/lease", '{"owner_id":"client-1","ttl_seconds":60}'), [
    200,
    '{"leaseId":"1","ttlSeconds":"60"}',
  ]);
});

test("RenewLease renews a lease, and rounds its ttl up to seconds", async ({ server }) => {
  server.respondWith(() => renewed);
  const { response } = await callUnary((done) => server.leased.renewLease({ leaseId: 1n }, done));
  assert.equal(response, { ttlSeconds: 61n });
  assert.equal(server.lastRequest().operation, { type: "renewLease", lease: 1 });
  assert.equal(await post(server, "/v1/lease/renew", '{"lease_id":1}'), [200, '{"ttlSeconds":"61"}']);
});

test("AcquireLock takes a lock under a lease", async ({ server }) => {
  server.respondWith(() => granted);
  const { response } = await callUnary((done) =>
    server.leased.acquireLock({ lockName: "my-job", ownerId: "client-1", leaseId: 1n }, done),
  );
  assert.equal(response, { fencingToken: 1n, leaseTtlSeconds: 60n });
  const { operation } = server.lastRequest();
  assert.equal(
    { ...operation, requestedAt: 0 },
    { type: "acquire", lock: "my-job", owner: "client-1", under: { lease: 1 }, requestedAt: 0 },
  );
  const body = '{"lock_name":"my-job","owner_id":"client-1","lease_id":1}';
  assert.equal(await post(server, "/v1/lock/acquire", body), [200, '{"fencingToken":"1","leaseTtlSeconds":"60"}']);
});

test("ReleaseLock releases a lock", async ({ server }) => {
  server.respondWith(() => released);
  const { response } = await callUnary((done) => server.leased.releaseLock({ lockName: "my-job", leaseId: 1n }, done));
  assert.equal(response, { released: true });
  assert.equal(server.lastRequest().operation, { type: "release", lock: "my-job", grant: { lease: 1 } });
  assert.equal(await post(server, "/v1/lock/release", '{"lock_name":"my-job","lease_id":1}'), [
    200,
    '{"released":true}',
  ]);
});

test("every failing outcome has its status on both interfaces", async ({ server }) => {
  server.setClusterStatus(clusterStatus({ leaderAddress: "b.example:9090" }));
  const refused = (refusal: Refusal): Result => ({ type: "refused", refusal });
  const rows: [Result, status, number, RegExp][] = [
    [{ type: "held", holder }, status.FAILED_PRECONDITION, 400, /^lock is already held by another client: .*somebody/],
    [
      { type: "busy", blocker: delayed },
      status.FAILED_PRECONDITION,
      400,
      /^lock is already .*unavailable for another 500 ms/,
    ],
    [{ type: "leaseUnknown", lease }, status.NOT_FOUND, 404, /^lease not found$/],
    [{ type: "leaseEnded", lease }, status.NOT_FOUND, 404, /^lease not found$/],
    [{ type: "leaseOfAnother", owner: "somebody" }, status.PERMISSION_DENIED, 403, /^caller is not the lock owner: /],
    [{ type: "notHeld" }, status.NOT_FOUND, 404, /^lock not found$/],
    [{ type: "grantExpired" }, status.NOT_FOUND, 404, /^lock not found$/],
    [{ type: "staleToken", holder }, status.FAILED_PRECONDITION, 400, /stale fencing token/],
    [{ type: "heldByAnotherLease", holder }, status.PERMISSION_DENIED, 403, /^caller is not the lock owner: /],
    [{ type: "heldByAnotherOwner", holder }, status.PERMISSION_DENIED, 403, /different owner/],
    [
      { type: "grantEnded", token: fencingToken(1), how: "expired" },
      status.FAILED_PRECONDITION,
      400,
      /already granted/,
    ],
    [{ type: "forgotten" }, status.UNAVAILABLE, 503, /the outcome is unknown/],
    [refused("no-leader"), status.UNAVAILABLE, 503, /no leader.*b\.example:9090/],
    [refused("unknown-outcome"), status.UNAVAILABLE, 503, /outcome is unknown/],
    [refused("overloaded"), status.RESOURCE_EXHAUSTED, 429, /too many requests/],
    [refused("disk-full"), status.RESOURCE_EXHAUSTED, 429, /disk/],
    [
      refused("no-quorum"),
      status.UNAVAILABLE,
      503,
      /no majority of regions could be reached in time, and nothing was changed/,
    ],
    [refused("stopping"), status.UNAVAILABLE, 503, /shutting down/],
    [free, status.INTERNAL, 500, /unexpected response/],
    [opened, status.INTERNAL, 500, /unexpected response/],
  ];
  for (const [result, code, httpStatus, message] of rows) {
    server.respondWith(() => result);
    const { error } = await callUnary((done) => server.leased.releaseLock({ lockName: "my-job", leaseId: 1n }, done));
    assert.is(error?.code, code, result.type);
    assert.match(error?.details ?? "", message);
    const { status, text } = await http(server, "POST", "/v1/lock/release", '{"lock_name":"my-job","lease_id":1}');
    const body = JSON.parse(text);
    assert.equal(
      [status, Object.keys(body), body.code],
      [httpStatus, ["code", "message", "details"], code],
      result.type,
    );
    assert.match(body.message, message);
  }
});

test("an invalid field gets an error with its name, problem and limit, and does not reach the gateway", async ({
  server,
}) => {
  server.respondWith(() => opened);
  const long = "x".repeat(513);
  const rows: [string, string, RegExp][] = [
    ["/v1/lease", '{"ttl_seconds":60}', /invalid owner_id: missing/],
    ["/v1/lease", `{"owner_id":"${long}","ttl_seconds":60}`, /invalid owner_id: 513 bytes \(maximum 512\)/],
    ["/v1/lease", '{"owner_id":"a"}', /invalid ttl_seconds: missing \(minimum 1\)/],
    ["/v1/lease", '{"owner_id":"a","ttl_seconds":-1}', /invalid ttl_seconds: -1 \(minimum 1\)/],
    ["/v1/lease", '{"owner_id":"a","ttl_seconds":3601}', /invalid ttl_seconds: 3601 \(maximum 3600\)/],
    [
      "/v1/lease",
      '{"owner_id":"a","ttl_seconds":9223372036854775807}',
      /invalid ttl_seconds: 9223372036854775808 \(maximum/,
    ],
    [
      "/v1/lease",
      '{"owner_id":"a","ttl_seconds":"9223372036854775807"}',
      /invalid ttl_seconds: 9223372036854775807 \(maximum 3600\)/,
    ],
    ["/v1/lease", '{"owner_id":"\\ud800","ttl_seconds":60}', /invalid owner_id: not valid UTF-8/],
    ["/v1/lease/renew", "{}", /invalid lease_id: missing/],
    ["/v1/lease/renew", '{"lease_id":-1}', /invalid lease_id: -1 \(minimum 0\)/],
    ["/v1/lock/acquire", '{"owner_id":"a","lease_id":1}', /invalid lock_name: missing/],
    ["/v1/lock/acquire", '{"lock_name":"l","lease_id":1}', /invalid owner_id: missing/],
    ["/v1/lock/acquire", '{"lock_name":"l","owner_id":"a"}', /invalid lease_id: missing/],
    ["/v1/lock/release", '{"lease_id":1}', /invalid lock_name: missing/],
    ["/v1/lock/release", '{"lock_name":"l"}', /invalid lease_id: missing/],
  ];
  const messages = server.messages.length;
  for (const [path, body, message] of rows) {
    const [code, text] = await post(server, path, body);
    assert.is(code, 400, body);
    assert.equal(JSON.parse(String(text)).code, status.INVALID_ARGUMENT);
    assert.match(JSON.parse(String(text)).message, message);
  }
  const { error } = await callUnary((done) => server.leased.createLease({ ownerId: "", ttlSeconds: 1n }, done));
  assert.equal([error?.code, error?.details.includes("owner_id")], [status.INVALID_ARGUMENT, true]);
  assert.is(server.messages.length, messages);
});

test("a lease id that no client's lease can have matches no lease", async ({ server }) => {
  server.respondWith(() => renewed);
  for (const id of [2n ** 52n, 2n ** 52n + 1n, 2n ** 53n + 1n, 2n ** 64n - 1n]) {
    await callUnary((done) => server.leased.renewLease({ leaseId: id }, done));
    assert.equal(server.lastRequest().operation, { type: "renewLease", lease: 2 ** 52 });
    await post(server, "/v1/lease/renew", `{"lease_id":${id}}`);
    assert.equal(server.lastRequest().operation, { type: "renewLease", lease: 2 ** 52 });
  }
});

test("a leader names itself by the host of its REGION_ADDRESS, as its followers do", async () => {
  const { cluster, node } = settingsOf().config;
  const leader = await startServer({ config: { cluster, node: { ...node, address: "n1.example:9091" } } });
  leader.setClusterStatus(clusterStatus({ role: "leader", leader: node.nodeId }));
  const { text } = await http(leader, "GET", "/v1/status");
  await leader.stop();
  assert.is(JSON.parse(text).leaderAddress, leader.grpcAddress.replace("127.0.0.1", "n1.example"));
});

test("GetStatus returns the status of the cluster with exact numbers", async ({ server }) => {
  server.setClusterStatus(clusterStatus({ role: "leader", leaderAddress: "a.example:9090" }));
  const { response } = await callUnary((done) => server.leased.getStatus({}, done));
  assert.equal(response, {
    nodeId: "a",
    isLeader: true,
    leaderAddress: "a.example:9090",
    clusterSize: 3,
    state: "Leader",
    stats: { leases: 2, locks: 3, fencingCounter: 9007199254740991n },
    regions: [],
  });
  assert.equal(await http(server, "GET", "/v1/status"), {
    status: 200,
    text:
      '{"nodeId":"a","isLeader":true,"leaderAddress":"a.example:9090","clusterSize":3,"state":"Leader",' +
      '"stats":{"leases":2,"locks":3,"fencingCounter":"9007199254740991"}}',
  });
});

test("state is Leader, Follower or Candidate", async ({ server }) => {
  for (const [role, state] of [
    ["follower", "Follower"],
    ["candidate", "Candidate"],
    ["leader", "Leader"],
  ] as const) {
    server.setClusterStatus(clusterStatus({ role }));
    const { response } = await callUnary<GetStatusResponse>((done) => server.leased.getStatus({}, done));
    assert.equal([response?.state, response?.isLeader], [state, role === "leader"]);
  }
});

test("AddPeer and RemovePeer change the members of the node's region", async ({ server }) => {
  server.respondWith(() => ({ type: "memberList", members: [] }));
  const add = () => callUnary((done) => server.leased.addPeer({ nodeId: "d", raftAddress: "127.0.0.1:1" }, done));
  assert.equal((await add()).response, {});
  const added = { type: "addMember", node: "d", region: "default", address: "127.0.0.1:1", directory: null };
  assert.equal(server.lastRequest().operation, added);
  const body = '{"node_id":"e","raft_address":"[::1]:2"}';
  assert.equal((await http(server, "POST", "/v1/cluster/peers", body)).text, "{}");
  assert.equal(server.lastRequest().operation, { ...added, node: "e", address: "[::1]:2" });
  const removed = await http(server, "DELETE", "/v1/cluster/peers/d");
  assert.equal([removed.status, removed.text], [200, "{}"]);
  assert.equal(server.lastRequest().operation, { type: "removeMember", node: "d" });
  server.respondWith(() => ({ type: "memberRejected", problem: "addressInUse" }));
  assert.is((await add()).error?.code, status.FAILED_PRECONDITION);
  const { status: code, text } = await http(server, "POST", "/v1/cluster/peers", '{"node_id":"e","raft_address":"x"}');
  assert.is(code, 400);
  assert.match(text, /invalid raft_address: \\"x\\" is invalid; it must be host:port/);
});

test("a retry with the same idempotency-key and content is the same request", async ({ server }) => {
  server.respondWith((operation) => (operation.type === "openLease" ? opened : renewed));
  const create = async (key: string | null, ownerId = "a") => {
    const metadata = new Metadata();
    if (key !== null) metadata.set("idempotency-key", key);
    await callUnary((done) => server.leased.createLease({ ownerId, ttlSeconds: 60n }, metadata, done));
    return server.lastRequest().requestId;
  };
  const first = await create("r1");
  assert.match(first ?? "", /^[\w-]{22,}$/);
  assert.is(await create("r1"), first);
  assert.is.not(await create("r2"), first);
  assert.is.not(await create("r1", "b"), first);
  assert.is(await create(null), null);
  await post(server, "/v1/lease", '{"ownerId":"a","ttlSeconds":"60"}', { "idempotency-key": "r1" });
  assert.is(server.lastRequest().requestId, first, "over HTTP too");
  await post(server, "/v1/lease/renew", '{"leaseId":"1"}', { "idempotency-key": "r1" });
  assert.is(server.lastRequest().requestId, null, "a renewal can be repeated");
});

test("x-request-id identifies a request only where it is configured as unique", async () => {
  for (const isRequestIdHeaderUnique of [false, true]) {
    const server = await startServer({ isRequestIdHeaderUnique });
    server.respondWith(() => opened);
    const metadata = new Metadata();
    metadata.set("x-request-id", "trace");
    await callUnary((done) => server.leased.createLease({ ownerId: "a", ttlSeconds: 60n }, metadata, done));
    const overGrpc = server.lastRequest().requestId;
    await post(server, "/v1/lease", '{"owner_id":"a","ttl_seconds":60}', { "x-request-id": "trace" });
    const overHttp = server.lastRequest().requestId;
    assert.equal([overGrpc !== null, overHttp !== null], [isRequestIdHeaderUnique, isRequestIdHeaderUnique]);
    await server.stop();
  }
});

test("an idempotency key of more than 256 bytes is an error", async ({ server }) => {
  const metadata = new Metadata();
  metadata.set("idempotency-key", "x".repeat(257));
  const { error } = await callUnary((done) => server.leased.renewLease({ leaseId: 1n }, metadata, done));
  assert.equal(
    [error?.code, error?.details],
    [status.INVALID_ARGUMENT, "invalid idempotency key: 257 bytes (maximum 256)"],
  );
  const [code] = await post(server, "/v1/lease/renew", '{"lease_id":1}', { "idempotency-key": "x".repeat(257) });
  assert.is(code, 400);
});

test("the time limit of a call is the client's deadline, but at most that of the node", async () => {
  const server = await startServer({ requestMsMax: millis(600_000) });
  server.respondWith(() => renewed);
  const budget = async (deadline: number) => {
    await callUnary((done) => server.leased.renewLease({ leaseId: 1n }, new Metadata(), { deadline }, done));
    return server.lastRequest().budget;
  };
  assert.ok((await budget(Date.now() + 300_000)) <= 300_000);
  assert.is(await budget(Date.now() + 3_600_000), 600_000);
  assert.is(await budget(Number.POSITIVE_INFINITY), 600_000);
  await server.stop();
});

test.run();
