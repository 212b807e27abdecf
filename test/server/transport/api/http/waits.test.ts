// Waiting for a lock over HTTP: the response is delayed while the request waits. Then the client gets its queue
// position, and can repeat the request with the same id.

import * as assert from "uvu/assert";
import { leaseId, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../../src/actors/formats/operations.ts";
import { nativeRequestId } from "../../../../../src/transport/api/v1/conversions.ts";
import { suite } from "../../../../support/suite.ts";
import { type Request, startServer, type TestServer } from "../scripted-gateway.ts";
import { type AcquireAll, blocker, granted, open, requestJson } from "./builders.ts";

const test = suite<{ server: TestServer }>("transport/api/native-http-waiting");
test.before(async (context) => {
  context.server = await startServer();
});
test.before.each(({ server }) => {
  server.respondWith(() => null);
});
test.after(({ server }) => server.stop());

const queued = { type: "queued", position: 3, blocker: blocker() } as const satisfies Result;
const waits = (server: TestServer, { call }: Request): void =>
  server.actor.receive({ type: "waiting", call, result: queued });

/** Sends a request. Resolves when the gateway has received it. */
async function begin(server: TestServer, body: object, headers: Record<string, string> = {}) {
  const before = server.messages.length;
  const result = requestJson(server, "POST /v1/locks/a%2Fb:acquire", { owner: "me", lease_id: 7, ...body }, headers);
  await server.until((messages) => messages.slice(before).some(({ type }) => type === "request"));
  return { result, message: server.lastRequest() };
}

const cancelled = (server: TestServer, { call }: Request): boolean =>
  server.messages.some((message) => message.type === "cancelled" && message.call === call);

test("a waiting request gets its response when it is granted", async ({ server }) => {
  const { result, message } = await begin(server, { wait_ms: 30_000, request_id: "r" });
  assert.is((message.operation as AcquireAll).wait, 30_000);
  waits(server, message);
  server.result(message.call, granted);
  assert.equal([(await result).status, (await result).json.granted.token], [200, 43]);
  assert.not(cancelled(server, message));
});

test("the response is delayed for less than a minute, or for as long as the client prefers", async ({ server }) => {
  const budgets: [object, Record<string, string>, number][] = [
    [{ wait_ms: 86_400_000 }, {}, 60_000],
    [{ wait_ms: 2_000 }, {}, 7_000],
    [{ wait_ms: 86_400_000 }, { prefer: "respond-async, wait=20" }, 25_000],
    [{ wait_ms: 86_400_000 }, { prefer: "wait=999" }, 60_000],
    [{ wait_ms: 86_400_000 }, { prefer: "wait=0000000000020" }, 25_000],
    [{ wait_ms: 0 }, {}, 5_000],
  ];
  for (const [body, headers, most] of budgets) {
    const { result, message } = await begin(server, body, headers);
    assert.ok(message.budget <= most && message.budget > most - 5_000, `${most}: ${message.budget}`);
    server.result(message.call, { type: "waitTimedOut" });
    assert.is((await result).status, 409);
  }
});

test("after that delay the client gets the queue position, and the request keeps waiting", async ({ server }) => {
  const { result, message } = await begin(server, { wait_ms: 30_000, request_id: "r" }, { prefer: "wait=0" });
  waits(server, message);
  const { status, headers, json } = await result;
  assert.is(status, 202);
  assert.is(headers.location, "/v1/locks/a%2Fb:acquire");
  assert.equal([json.request_id, json.queued.position, json.queued.obstacle.holder.owner], ["r", 3, "somebody"]);
  // The call is cancelled, but not the request.
  await server.until(() => cancelled(server, message));
  const again = await begin(server, { wait_ms: 30_000, request_id: "r" });
  assert.is(again.message.requestId, message.requestId);
  server.result(again.message.call, granted);
  assert.is((await again.result).status, 200);
});

test("the lock table decides when a wait has timed out, not the HTTP server", async ({ server }) => {
  const { result, message } = await begin(server, { wait_ms: 1, request_id: "short" });
  waits(server, message);
  // When this one has its response, the wait of the first has timed out.
  const other = await begin(server, { wait_ms: 30_000 }, { prefer: "wait=0" });
  waits(server, other.message);
  assert.is((await other.result).status, 202);
  server.result(message.call, { type: "waitTimedOut" });
  assert.equal([(await result).status, (await result).json.wait_ended], [409, { reason: "timeout" }]);
});

test("a waiting request without an id gets one, so that the client can find it again", async ({ server }) => {
  const { result, message } = await begin(server, { wait_ms: 30_000 }, { prefer: "wait=0" });
  waits(server, message);
  const { json } = await result;
  assert.is(message.requestId, nativeRequestId({ lease: leaseId(7) }, json.request_id));
});

test("a request that is not known to be waiting is not reported as waiting", async ({ server }) => {
  const { result, message } = await begin(server, { wait_ms: 30_000 }, { prefer: "wait=0" });
  server.result(message.call, { type: "refused", refusal: "no-leader" });
  assert.equal([(await result).status, (await result).headers["retry-after"]], [503, "1"]);
});

test("if the client disconnects, its call is cancelled, but a request with an id keeps waiting", async ({ server }) => {
  const before = server.messages.length;
  const body = '{"owner":"me","lease_id":7,"wait_ms":1000,"request_id":"r"}';
  const controller = new AbortController();
  const outcome = open(server, "POST /v1/locks/a:acquire", {}, body, controller.signal).then(
    () => "responded",
    () => "disconnected",
  );
  await server.until((messages) => messages.slice(before).some(({ type }) => type === "request"));
  const message = server.lastRequest();
  waits(server, message);
  controller.abort();
  assert.is(await outcome, "disconnected");
  await server.until(() => cancelled(server, message));
  assert.is(server.actor.inspect().callsUnderWay, 0);
});

test("a campaign waits like an acquire", async ({ server }) => {
  const before = server.messages.length;
  const body = { owner: "me", lease_id: 7, value: "v", wait_ms: 5_000, request_id: "r" };
  const result = requestJson(server, "POST /v1/elections/e:campaign", body, { prefer: "wait=0" });
  await server.until((messages) => messages.slice(before).some(({ type }) => type === "request"));
  waits(server, server.lastRequest());
  assert.equal([(await result).status, (await result).json.request_id], [202, "r"]);
});

test("a node that stops ends the calls of waiting requests at once", async () => {
  const server = await startServer({ requestMsMax: millis(1_000) });
  server.respondWith(() => null);
  const { result, message } = await begin(server, { wait_ms: 30_000 });
  waits(server, message);
  const stopped = server.stop();
  assert.equal(
    [(await result).status, (await result).json.reason, (await result).headers["retry-after"]],
    [503, "stopping", "1"],
  );
  await stopped;
});

test("a stopping node awaits the cancels of its waits without an id, and accepts only waits with one", async () => {
  const server = await startServer();
  server.respondWith(() => null);
  try {
    const unnamed = await begin(server, { wait_ms: 30_000 });
    waits(server, unnamed.message);
    const order: string[] = [];
    const shed = server.actor.shed?.(1_000).then(() => order.push("shed"));
    assert.is((await unnamed.result).status, 503);
    const cancel = server.lastRequest();
    assert.is(cancel.operation.type, "cancel");
    server.respondWith(() => granted);
    const ask = (body: object) =>
      requestJson(server, "POST /v1/locks/a:acquire", { owner: "me", lease_id: 7, wait_ms: 30_000, ...body });
    assert.equal([(await ask({})).status, (await ask({ request_id: "r" })).status], [503, 200]);
    order.push("cancelled");
    server.result(cancel.call, { type: "cancelled", token: null });
    await shed;
    assert.equal(order, ["cancelled", "shed"]);
  } finally {
    await server.stop();
  }
});

test.run();
