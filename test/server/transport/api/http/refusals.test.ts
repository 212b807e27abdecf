// The errors of the native interface over HTTP: their status, reason and message.

import * as assert from "uvu/assert";
import { fencingToken, leaseId, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Refusal, Result } from "../../../../../src/actors/formats/operations.ts";
import { suite } from "../../../../support/suite.ts";
import { holder, startServer, type TestServer } from "../scripted-gateway.ts";
import { blocker, granted, requestJson } from "./builders.ts";

const test = suite<{ server: TestServer }>("transport/api/native-http-refusals");
test.before(async (context) => {
  context.server = await startServer();
});
test.before.each(({ server }) => {
  server.respondWith(() => granted);
});
test.after(({ server }) => server.stop());

test("a wrong method is 405, and Allow lists the methods of the path", async ({ server }) => {
  const rows: [string, string][] = [
    ["POST /v1/locks/a", "GET"],
    ["GET /v1/locks/a:acquire", "POST"],
    ["TRACE /v1/locks/a:acquire", "POST"],
    ["PUT /v1/leases", "POST, GET"],
    ["QUERY /v1/leases/7", "DELETE"],
    ["DELETE /healthz", "GET, HEAD"],
  ];
  for (const [route, allow] of rows) {
    const { status, headers, json } = await requestJson(server, route);
    assert.equal([status, headers.allow, json.reason], [405, allow, "method-not-allowed"], route);
  }
});

test("the error for an unknown path names the OpenAPI document", async ({ server }) => {
  const { status, json } = await requestJson(server, "GET /nothing");
  assert.equal([status, json.reason], [404, "not-found"]);
  assert.match(json.message, /^no such resource: GET \/nothing; GET \/openapi\.json/);
});

test("if locks are not available, the response has a status, a message, a reason and the details", async ({
  server,
}) => {
  const delay = { delayed: millis(1500), delayedBy: fencingToken(41), holder: null };
  const party = { lease: leaseId(7), context: "", owner: "me" };
  const rows: [Result, number, string, string][] = [
    [{ type: "busy", blocker: blocker() }, 409, "held", "held"],
    [{ type: "busy", blocker: blocker({ ...delay, queue: 1 }) }, 409, "held", "held"],
    [{ type: "busy", blocker: blocker({ ...delay, queue: 0 }) }, 409, "delayed", "held"],
    [{ type: "waitTimedOut" }, 409, "wait-ended", "wait_ended"],
    [
      { type: "deadlock", cycle: [{ waiter: party, lock: "a", blocker: party, isHolder: true }] },
      409,
      "deadlock",
      "deadlock",
    ],
    [{ type: "grantEnded", token: fencingToken(4), how: "expired" }, 409, "grant-ended", "grant_ended"],
  ];
  const bodies = {
    "/v1/locks/a:acquire": { owner: "me", lease_id: 7 },
    "/v1/elections/a:campaign": { owner: "me", lease_id: 7 },
  };
  for (const [result, status, reason, field] of rows) {
    server.respondWith(() => result);
    for (const [path, body] of Object.entries(bodies)) {
      const response = await requestJson(server, `POST ${path}`, body);
      assert.equal([response.status, response.json.code, response.json.reason], [status, 9, reason], result.type);
      assert.equal(Object.keys(response.json), ["code", "message", "reason", field]);
      assert.ok(response.json.message.length > 20, result.type);
      assert.is(response.headers["retry-after"], reason === "delayed" ? "2" : undefined);
    }
  }
  server.respondWith(() => ({ type: "busy", blocker: blocker() }));
  const { json } = await requestJson(server, "POST /v1/locks/a:acquire", { owner: "me", lease_id: 7 });
  assert.is(json.held.holder.owner, "somebody");
  assert.is(json.held.queue_length, 2);
});

test("every other failure has its status, and Retry-After if the cause is temporary", async ({ server }) => {
  const rows: [Result, number, string][] = [
    [{ type: "leaseUnknown", lease: leaseId(7) }, 404, "lease-unknown"],
    [{ type: "leaseEnded", lease: leaseId(7) }, 409, "lease-ended"],
    [{ type: "leaseOfAnother", owner: "you" }, 403, "lease-of-another"],
    [{ type: "staleToken", holder }, 409, "stale-token"],
    [{ type: "queueFull", limit: 5 }, 429, "queue-full"],
    ...(["no-leader", "unknown-outcome", "no-quorum", "stopping"] as const).map((refusal): [Result, number, string] => [
      { type: "refused", refusal },
      503,
      refusal,
    ]),
    [{ type: "refused", refusal: "overloaded" satisfies Refusal }, 429, "overloaded"],
    [{ type: "refused", refusal: "disk-full" satisfies Refusal }, 507, "disk-full"],
  ];
  for (const [result, status, reason] of rows) {
    server.respondWith(() => result);
    const response = await requestJson(server, "POST /v1/locks/a:release", { lease_id: 7, token: 4 });
    assert.equal([response.status, response.json.reason], [status, reason]);
    assert.equal(Object.keys(response.json), ["code", "message", "reason"]);
    assert.is(response.headers["retry-after"], status === 503 || status === 429 ? "1" : undefined, reason);
  }
});

test("an invalid request gets an error that names the field, and does not reach the gateway", async ({ server }) => {
  const requests = server.messages.length;
  const under = { owner: "me", lease_id: 7 };
  const rows: [string, object | string | undefined, RegExp][] = [
    ["POST /v1/locks/a:acquire", { ...under, ttl: 5 }, /^unknown field "ttl"; the fields are: .*ttl_ms/],
    ["POST /v1/locks/a:acquire", { ...under, __proto__: null, lock: "b" }, /^lock must be in the path only/],
    ["POST /v1/locks/a:acquire", { owner: "me" }, /^lease_id or ttl_ms is required/],
    ["POST /v1/locks/a:acquire", { ...under, leaseId: 7 }, /^lease_id is given twice/],
    [
      "POST /v1/locks/a:acquire",
      { ...under, mode: "exclusiv" },
      /^mode must be one of "exclusive", "shared", "semaphore"/,
    ],
    ["POST /v1/locks/a:acquire", { ...under, mode: "semaphore" }, /^invalid limit: missing, a semaphore needs it/],
    ["POST /v1/locks/a:acquire", { ...under, priority: -1 }, /^invalid priority: -1 \(minimum 0\)/],
    ["POST /v1/locks/a:acquire", { ...under, wait_ms: 1.5 }, /^wait_ms must be an integer/],
    ["POST /v1/locks/a:acquire", { ...under, wait_ms: "5s" }, /^wait_ms must be an integer, or a string of digits/],
    ["POST /v1/locks/a:acquire", { ...under, priority: "high" }, /^priority must be an integer/],
    ["POST /v1/locks/a:acquire", { ...under, priority: "10" }, /^invalid priority: 10 \(maximum 9\)/],
    ["POST /v1/locks/a:acquire", '{"owner":', /^the body is not JSON/],
    ["POST /v1/locks/a:acquire?owner=me", { lease_id: 7 }, /^"owner" must be in the body/],
    ["POST /v1/locks/a:forceRelease", { reason: "r", token: "" }, /^token must be an integer/],
    ...[null, 0, "0", "-0"].flatMap((token) =>
      (
        [
          ["locks/a:forceRelease", { reason: "r" }],
          ["locks/a:yield", { reason: "r", force: true }],
          ["locks/a:release", { lease_id: 7 }],
          ["leases/7:renew", {}],
          ["elections/e:resign", { lease_id: 7 }],
        ] as const
      ).map(([path, body]): [string, object, RegExp] => [
        `POST /v1/${path}`,
        { ...body, token },
        /^invalid token: \S+ \(minimum 1\); send/,
      ]),
    ),
    ["POST /v1/locks/:acquire", under, /^invalid lock: missing/],
    [`POST /v1/locks/${"x".repeat(513)}:acquire`, under, /^invalid lock: 513 bytes \(maximum 512\)/],
    ["POST /v1/locks:acquire", { ...under, demands: { lock: "a" } }, /^demands must be a list/],
    ["POST /v1/locks:acquire", { ...under, demands: ["a"] }, /^demands\[0\] must be an object/],
    ["POST /v1/locks:acquire", { ...under, demands: [{ lock: "a", x: 1 }] }, /^unknown field "demands\[0\]\.x"/],
    [
      "POST /v1/locks:acquire",
      { ...under, demands: [{ lock: "a" }, { lock: 1 }] },
      /^demands\[1\]\.lock must be a string/,
    ],
    [
      "POST /v1/locks/a:release",
      { lease_id: 7, token: 1, result: { exit_code: 0, returned: true } },
      /^result\.returned cannot be combined with exit_code/,
    ],
    ["POST /v1/locks/a:release", { lease_id: 7, token: 1, result: { exit_code: -9 } }, /exit_code: -9/],
    ["POST /v1/locks/a:yield", { reason: "r", force: "true" }, /^force must be true or false/],
    ["POST /v1/locks/a:yield", { reason: "r", problem: 1 }, /^unknown field "problem"/],
    ["POST /v1/leases/x:renew", undefined, /^lease_id must be an integer/],
    ["GET /v1/locks?prefix=a&prefix=b", undefined, /^"prefix" is given twice/],
    ["GET /v1/locks?problem=a", undefined, /^unknown field "problem"/],
    ["GET /v1/locks?prefix=%ff", undefined, /^the query is not valid percent-encoded UTF-8/],
    ["GET /v1/locks?page_size=1001", undefined, /^invalid page_size: 1001 \(maximum 1000\)/],
    ["DELETE /v1/leases/7", { request_id: "r" }, /^"request_id" must be in the query/],
  ];
  for (const [route, body, problem] of rows) {
    const { status, json } = await requestJson(server, route, body);
    assert.is(status, 400, `${route} ${JSON.stringify(body)}: ${JSON.stringify(json)}`);
    assert.match(json.message, problem);
    assert.equal([json.code, json.reason], [3, "invalid"]);
  }
  assert.is(server.messages.length, requests);
});

test("a request that contradicts itself is a conflict", async ({ server }) => {
  const requests = server.messages.length;
  const semaphore = { lock: "a", mode: "semaphore", permits: 5, limit: 4 };
  const rows: [string, object | undefined, RegExp][] = [
    ["POST /v1/locks/a:acquire", { owner: "me", lease_id: 7, ttl_ms: 5 }, /^ttl_ms cannot be combined with lease_id/],
    ["GET /v1/events?prefix=a&lock=b", undefined, /^lock cannot be combined with prefix/],
    [
      "POST /v1/locks:acquire",
      { owner: "me", lease_id: 7, demands: [semaphore] },
      /permits: 5 \(the limit of the semaphore is 4\)/,
    ],
  ];
  for (const [route, body, problem] of rows) {
    const { status, json } = await requestJson(server, route, body);
    assert.equal([status, json.code, json.reason], [409, 3, "conflict"], route);
    assert.match(json.message, problem);
  }
  assert.is(server.messages.length, requests);
});

test.run();
