// Calls that last long never take all streams of a connection.

import { once } from "node:events";
import * as assert from "uvu/assert";
import type { Result } from "../../../../../src/actors/formats/operations.ts";
import { suite } from "../../../../support/suite.ts";
import { callUnary, startServer, type TestServer } from "../scripted-gateway.ts";
import { acquireRequest, blocker, lockView } from "../v1/context.ts";
import { granted } from "../v1/session-builders.ts";

const test = suite<{ server: TestServer }>("transport/api/grpc/long-calls");

const max = 8;
const namesSetting = /STREAMS_PER_CONNECTION_MAX is 8/;
const queued: Result = { type: "queued", position: 1, blocker };

test.before.each(async (context) => {
  context.server = await startServer({ streamsPerConnectionMax: max });
});
test.after.each(({ server }) => server.stop());

const request = acquireRequest({ waitMs: 60_000n });
const wait = ({ native }: TestServer) => callUnary((done) => native.acquire(request, done));
const check = async ({ native }: TestServer) => (await callUnary((done) => native.check({ lock: "a" }, done))).error;
const acquires = ({ messages }: TestServer): number =>
  messages.filter((message) => message.type === "request" && message.operation.type === "acquireAll").length;

test("waits above the limit are refused without effect, and short calls get through", async ({ server }) => {
  server.respondWith(({ type }) => (type === "acquireAll" ? queued : { type: "lockView", lock: lockView }));
  assert.is(await check(server), null);
  const waits = Array.from({ length: 5 * max }, () => wait(server));
  assert.is(await check(server), null);
  for (const { error } of await Promise.all(waits.slice(max))) assert.match(error?.details ?? "", namesSetting);
  assert.is(acquires(server), max);
});

test("requests that may wait, but do not, are all served", async ({ server }) => {
  server.respondWith(({ type }) => (type === "acquireAll" ? granted : { type: "lockView", lock: lockView }));
  assert.is(await check(server), null);
  await Promise.all(Array.from({ length: 5 * max }, () => wait(server)));
  assert.is(acquires(server), 5 * max);
});

test("watches count like waits, until they end", async ({ server }) => {
  const watch = () => server.native.watch({ what: { $case: "prefix", value: "" }, afterRevision: 0n });
  const watches = Array.from({ length: max }, () => watch().on("error", () => undefined));
  const [error] = await once(watch(), "error");
  assert.match(error.details, namesSetting);
  watches[0]?.cancel();
  await server.until((messages) => messages.some(({ type }) => type === "cancelled"));
  server.respondWith(() => queued);
  void wait(server);
  await server.until(() => acquires(server) === 1);
});

test.run();
