// `lowkey.v1` over HTTP on a new node: requests that were recorded from the earlier system get the same statuses and
// bodies.

import * as assert from "uvu/assert";
import { http } from "../../server/transport/api/scripted-gateway.ts";
import { at, type Cluster, startCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("cluster/lowkey-http");

let cluster: Cluster | undefined;
test.before(async () => {
  cluster = await startCluster({ size: 1 });
});
test.after(() => cluster?.stop());

/** Sends a request without additional headers. */
async function send(request: string, body?: string): Promise<[status: number, text: string]> {
  const [method = "", path = ""] = request.split(" ");
  const { status, text } = await http(at(cluster?.sites ?? [], 0), method, path, body);
  return [status, text];
}

/** An error whose message begins with the recorded one. */
const error = (code: number, message: string) =>
  new RegExp(`^\\{"code":${code},"message":"${message}[^\\n]*","details":\\[\\]\\}$`);

type Row = readonly [request: string, body: string | undefined, status: number, expected: string | RegExp];

const recorded: readonly Row[] = [
  ["POST /v1/lease", '{"owner_id":"client-1","ttl_seconds":60}', 200, '{"leaseId":"1","ttlSeconds":"60"}'],
  ["POST /v1/lease", '{"owner_id":"client-2","ttl_seconds":60}', 200, '{"leaseId":"2","ttlSeconds":"60"}'],
  [
    "POST /v1/lock/acquire",
    '{"lock_name":"my-job","owner_id":"client-1","lease_id":1}',
    200,
    '{"fencingToken":"1","leaseTtlSeconds":"60"}',
  ],
  // The lease that holds the lock gets the same token again.
  [
    "POST /v1/lock/acquire",
    '{"lockName":"my-job","ownerId":"client-1","leaseId":"1","unknown":{"field":[1]}}',
    200,
    '{"fencingToken":"1","leaseTtlSeconds":"60"}',
  ],
  [
    "POST /v1/lock/acquire",
    '{"lock_name":"my-job","owner_id":"client-2","lease_id":2}',
    400,
    error(9, "lock is already held by another client"),
  ],
  [
    "POST /v1/lock/acquire",
    '{"lock_name":"other-job","owner_id":"client-2","lease_id":1}',
    403,
    error(7, "caller is not the lock owner"),
  ],
  ["POST /v1/lock/release", '{"lock_name":"my-job","lease_id":2}', 403, error(7, "caller is not the lock owner")],
  [
    "POST /v1/lock/acquire",
    '{"lock_name":"other-job","owner_id":"client-1","lease_id":999}',
    404,
    '{"code":5,"message":"lease not found","details":[]}',
  ],
  ["POST /v1/lease/renew", '{"lease_id":999}', 404, '{"code":5,"message":"lease not found","details":[]}'],
  ["POST /v1/lock/release", '{"lock_name":"my-job","lease_id":1}', 200, '{"released":true}'],
  [
    "POST /v1/lock/release",
    '{"lock_name":"my-job","lease_id":1}',
    404,
    '{"code":5,"message":"lock not found","details":[]}',
  ],
  ["POST /v1/lease/renew", '{"lease_id":1}', 200, '{"ttlSeconds":"60"}'],
  [
    "GET /v1/status",
    undefined,
    200,
    new RegExp(
      '^\\{"nodeId":"node-1","isLeader":true,"leaderAddress":"[^"]+:\\d+","clusterSize":1,"state":"Leader",' +
        '"stats":\\{"leases":2,"locks":0,"fencingCounter":"1"\\}\\}$',
    ),
  ],
  ["POST /v1/lease", '{"owner_id":"","ttl_seconds":60}', 400, error(3, "invalid owner_id")],
  ["POST /v1/lease", '{"owner_id":"client-1","ttl_seconds":"soon"}', 400, error(3, "ttl_seconds")],
  ["POST /v1/lease", "{", 400, error(3, "the body is not JSON")],
  ...["GET /v1/lease", "PUT /v1/lease/renew", "GET /v1/lock/acquire", "DELETE /v1/lock/release", "POST /v1/status"].map(
    (request): Row => [request, undefined, 501, '{"code":12,"message":"Method Not Allowed","details":[]}'],
  ),
];

test("recorded requests get the recorded responses", async () => {
  for (const [request, body, status, expected] of recorded) {
    const [actualStatus, text] = await send(request, body);
    assert.is(actualStatus, status, `${request} ${body}: ${text}`);
    if (typeof expected === "string") assert.is(text, expected, `${request} ${body}`);
    else assert.match(text, expected);
  }
});

test("an expired lease is not found, and its lock is free", async () => {
  const [, text] = await send("POST /v1/lease", '{"owner_id":"short","ttl_seconds":1}');
  const { leaseId } = JSON.parse(text) as { readonly leaseId: string };
  const acquire = (owner: string, lease: string) =>
    send("POST /v1/lock/acquire", `{"lock_name":"short","owner_id":"${owner}","lease_id":"${lease}"}`);
  await acquire("short", leaseId);
  await until("another client gets the lock", async () => (await acquire("client-2", "2"))[0] === 200);
  const notFound = [404, '{"code":5,"message":"lease not found","details":[]}'];
  assert.equal(await acquire("short", leaseId), notFound);
  assert.equal(await send("POST /v1/lease/renew", `{"lease_id":${leaseId}}`), notFound);
  assert.equal(await send("POST /v1/lock/release", `{"lock_name":"short","lease_id":${leaseId}}`), notFound);
});

test.run();
