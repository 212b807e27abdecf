// The native interface over HTTP: the operation of each request, and the status and body of each response.

import * as assert from "uvu/assert";
import { leaseId, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Operation } from "../../../../../src/actors/formats/operations.ts";
import { nativeRequestId } from "../../../../../src/transport/api/v1/conversions.ts";
import { fc } from "../../../../support/fast-check.ts";
import { suite } from "../../../../support/suite.ts";
import { holder, startServer, type TestServer } from "../scripted-gateway.ts";
import { type AcquireAll, granted, grantView, requestJson } from "./builders.ts";

const test = suite<{ server: TestServer }>("transport/api/native-http");
test.before(async (context) => {
  context.server = await startServer();
});
test.before.each(({ server }) => {
  server.respondWith(() => granted);
});
test.after(({ server }) => server.stop());

const operation = (server: TestServer): Operation => server.lastRequest().operation;

test("a request for one lock and one for several are the same operation", async ({ server }) => {
  const under = { owner: "me", lease_id: 7, lock_delay_ms: 5, priority: 3, metadata: "m", context: "c" };
  const one = await requestJson(server, "POST /v1/locks/a:acquire", {
    ...under,
    mode: "semaphore",
    permits: 2,
    limit: 4,
    request_id: "r",
  });
  const asOne = operation(server) as AcquireAll;
  assert.equal(asOne.demands, [{ lock: "a", mode: "semaphore", permits: 2, limit: 4 }]);
  assert.is(server.lastRequest().requestId, nativeRequestId({ lease: leaseId(7) }, "r"));
  assert.equal([one.status, one.json], [200, { granted: { token: 43, lease_id: 7, ttl_ms: 10000, usable_ms: 9850 } }]);
  const demands = [{ lock: "a", mode: "MODE_SEMAPHORE", permits: 2, limit: 4 }];
  const several = await requestJson(server, "POST /v1/locks:acquire", { ...under, demands });
  assert.is(several.status, 200);
  assert.equal({ ...operation(server), requestedAt: 0 }, { ...asOne, requestedAt: 0 });
});

test("a 64-bit number may be a string, as in the JSON format of Protobuf", async ({ server }) => {
  await requestJson(server, "POST /v1/locks/a:acquire", { lease_id: 7, wait_ms: 5000 });
  const asNumbers = operation(server);
  await requestJson(server, "POST /v1/locks/a:acquire", { lease_id: "7", wait_ms: "5000" });
  assert.equal({ ...operation(server), requestedAt: 0 }, { ...asNumbers, requestedAt: 0 });
});

test("names may contain any character", async ({ server }) => {
  server.respondWith(() => ({ type: "lockView", lock: { lock: "a", grants: [], delays: [], queue: 0 } }));
  const names = [
    "a/b",
    "a:acquire",
    "a:verify",
    "a/waiters",
    "/",
    ":",
    "50%",
    "?#&+ ",
    "ключ🔑",
    "a%2Fb",
    "日".repeat(170),
  ];
  for (const name of [
    ...names,
    ...(await fc.sample(fc.string({ unit: "grapheme", minLength: 1, maxLength: 40 }), { numRuns: 20 })),
  ]) {
    const encoded = encodeURIComponent(name);
    // HTTP clients remove these segments from a path.
    if (name === "." || name === "..") continue;
    await requestJson(server, `GET /v1/locks/${encoded}`);
    assert.equal(operation(server), { type: "inspect", lock: name, token: null });
    await requestJson(server, `GET /v1/locks/${encoded}/waiters`);
    assert.equal(operation(server), { type: "waiters", lock: name, after: 0, limit: 100 });
    await requestJson(server, `POST /v1/locks/${encoded}:forceRelease`, { reason: "r" });
    assert.equal(operation(server), { type: "forceRelease", lock: name, token: null, reason: "r" });
  }
});

test("a name may contain a colon, but a slash must be encoded", async ({ server }) => {
  await requestJson(server, "GET /v1/locks/order:42");
  assert.equal(operation(server), { type: "inspect", lock: "order:42", token: null });
  await requestJson(server, "POST /v1/locks/order:42:acquire", { owner: "me", ttl_ms: 2000 });
  assert.is((operation(server) as AcquireAll).demands[0]?.lock, "order:42");
  const { status, json } = await requestJson(server, "POST /v1/locks/a/b:acquire", { owner: "me", ttl_ms: 2000 });
  assert.is(status, 404);
  assert.match(json.message, /a slash in a name is written as %2F/);
  assert.is((await requestJson(server, "GET /v1/locks/%ff")).status, 400);
});

test("every route has its operation", async ({ server }) => {
  const rows: [string, object | undefined, object][] = [
    ["POST /v1/leases", { owner: "me", ttl_ms: 2000 }, { type: "openLease", owner: "me", ttl: 2000 }],
    ["POST /v1/leases/7:renew", undefined, { type: "renewLease", lease: 7 }],
    ["DELETE /v1/leases/7?request_id=r", undefined, { type: "endLease", lease: 7 }],
    [
      "GET /v1/leases?owner=a+b&page_size=5&page_token=9",
      undefined,
      { type: "leases", owner: "a b", after: 9, limit: 5 },
    ],
    ["POST /v1/locks/a:release", { lease_id: 7, token: 4 }, { type: "releaseAll", lease: 7, token: 4, lock: "a" }],
    [
      "POST /v1/requests/r:cancel",
      { leaseId: 7 },
      { type: "cancel", request: nativeRequestId({ lease: leaseId(7) }, "r"), lease: 7 },
    ],
    [
      "POST /v1/requests/seen:cancel",
      { listed: true },
      { type: "cancel", request: "seen", lease: null, onlyWaiting: true },
    ],
    ["GET /v1/locks/a:verify?token=42", undefined, { type: "inspect", lock: "a", token: 42 }],
    [
      "GET /v1/locks?prefix=a%2F&lease_id=3",
      undefined,
      { type: "list", prefix: "a/", owner: "", lease: 3, grantedBefore: null, after: "", limit: 100 },
    ],
    [
      "POST /v1/locks/a:proclaim",
      { lease_id: 7, token: 4, metadata: "m" },
      { type: "proclaim", lock: "a", lease: 7, token: 4, metadata: "m" },
    ],
    [
      "POST /v1/locks/a:yield",
      { reason: "r", grace_ms: 5, force: true },
      { type: "askYield", lock: "a", token: null, reason: "r", grace: 5, force: true },
    ],
    ["GET /v1/waits?limit=5", undefined, { type: "waits", limit: 5 }],
    [
      "POST /v1/elections/e:proclaim",
      { lease_id: 7, token: 4, value: "v" },
      { type: "proclaim", lock: "e", lease: 7, token: 4, metadata: "v" },
    ],
    ["POST /v1/elections/e:resign", { lease_id: 7, token: 4 }, { type: "releaseAll", lease: 7, token: 4 }],
  ];
  for (const [route, body, expected] of rows) {
    await requestJson(server, route, body);
    assert.equal(operation(server), expected, route);
  }
});

test("responses have names in snake_case, enum values in lower case, and empty lists", async ({ server }) => {
  server.respondWith(() => ({ type: "lockView", lock: { lock: "a", grants: [grantView], delays: [], queue: 2 } }));
  const holderJson = {
    owner: "somebody",
    lease_id: 7,
    token: 42,
    granted_at_ms: holder.grantedAt,
    remaining_ms: 1234,
    ttl_ms: 30000,
    mode: "exclusive",
    permits: 0,
    metadata: "host=x",
    context: "",
    lock_delay_ms: 0,
  };
  const { json } = await requestJson(server, "GET /v1/locks/a");
  assert.equal(json, { lock: { name: "a", holders: [holderJson], delays: [], queue_length: 2, limit: 0 } });
  assert.equal((await requestJson(server, "GET /v1/locks/a:verify?token=42")).json, {
    current: true,
    holder: holderJson,
  });
  assert.equal((await requestJson(server, "GET /v1/locks/a:verify?token=41")).json, { current: false });
});

test("the paths of the leased interface are served, too", async ({ server }) => {
  server.respondWith(() => ({ type: "leaseRenewed", lease: leaseId(1), ttl: millis(1_000) }));
  const { status, json } = await requestJson(server, "POST /v1/lease/renew", { lease_id: 1, unknown: 1 });
  assert.equal([status, json], [200, { ttlSeconds: "1" }]);
  assert.is((await requestJson(server, "GET /v1/status")).status, 200);
});

test("every route handles arbitrary bodies and paths", async ({ server }) => {
  const paths = [
    "/v1/locks/a:acquire",
    "/v1/locks:acquire",
    "/v1/leases",
    "/v1/requests/r:cancel",
    "/v1/elections/e:campaign",
  ];
  const field = fc.constantFrom("owner", "lease_id", "ttl_ms", "demands", "mode", "request_id", "wait_ms", "value");
  const body = fc.oneof(
    fc.uint8Array({ maxLength: 64 }).map((bytes) => Buffer.from(bytes).toString("latin1")),
    fc.json(),
    fc.dictionary(field, fc.jsonValue()).map((value) => JSON.stringify(value)),
  );
  server.respondWith(() => ({ type: "free" }));
  await fc.assert(
    fc.property(fc.constantFrom(...paths), body, async (path, text) => {
      const { status, json } = await requestJson(server, `POST ${path}`, text);
      assert.ok([400, 500].includes(status), `${path} ${text}: ${status}`);
      assert.equal(Object.keys(json), ["code", "message", "reason"]);
    }),
    { numRuns: 60 },
  );
  await fc.assert(
    fc.property(fc.webPath(), async (path) => {
      const { status, json } = await requestJson(server, `GET /v1/locks${path}`);
      // The scripted result `free` fits only the call that checks a lock.
      assert.ok([200, 400, 404, 500].includes(status), `${path}: ${status}`);
      assert.ok(status === 200 ? "lock" in json : json.message.length > 0, path);
    }),
    { numRuns: 60 },
  );
});

test.run();
