// Watches over HTTP: Server-Sent Events that a client can resume.

import { once } from "node:events";
import { type AddressInfo, connect } from "node:net";
import * as assert from "uvu/assert";
import type { CallId } from "../../../../../src/actors/core/messages.ts";
import { fencingToken, leaseId, logIndex } from "../../../../../src/actors/core/scalars.ts";
import { sendMsMax } from "../../../../../src/transport/api/admission/admission.ts";
import { addNativeRoutes } from "../../../../../src/transport/api/http/router.ts";
import { newHttpServer } from "../../../../../src/transport/api/http/server.ts";
import { newMethods } from "../../../../../src/transport/api/methods.ts";
import { newMetrics } from "../../../../../src/transport/api/metrics.ts";
import type { RequestContext } from "../../../../../src/transport/api/request-context.ts";
import { stopping } from "../../../../../src/transport/api/request-context.ts";
import { suite } from "../../../../support/suite.ts";
import { settings, startServer, type TestServer } from "../scripted-gateway.ts";
import { openContext } from "../v1/context.ts";
import { lockEvent, open, requestJson, sendEvents, until, watch } from "./builders.ts";

const test = suite<{ server: TestServer }>("transport/api/native-http-events");
test.before(async (context) => {
  context.server = await startServer();
});
test.after(({ server }) => server.stop());

const event = {
  revision: 5,
  kind: "granted",
  lock: "a",
  owner: "me",
  lease_id: 7,
  token: 42,
  text: "",
  span_ms: 0,
  queue_length: 0,
  principal: "",
};
const message = (id: number, result: object): string => `id: ${id}\ndata: ${JSON.stringify(result)}\n\n`;
const head = "retry: 1000\n\n";

test("events are sent as they arrive, with the revision as their id", async ({ server }) => {
  const { message: watched, response } = await watch(server, "/v1/events?prefix=a%2F");
  assert.equal(watched.options, { what: { prefix: "a/" }, after: null });
  sendEvents(server, watched.call, 4, []);
  const stream = await response;
  assert.is(stream.statusCode, 200);
  assert.is(stream.headers["content-type"], "text/event-stream; charset=utf-8");
  assert.is(await until(stream, /\n\n.*\n\n/s), head + message(4, { events: [], revision: 4 }));
  const before = Date.now();
  sendEvents(server, watched.call, 5, [lockEvent(), lockEvent({ kind: "yieldAsked", text: "why", queue: 2 })]);
  const text = await until(stream, /\n\n/);
  const timed = { ...event, at_ms: Number(/"at_ms":(\d+)/.exec(text)?.[1]) };
  assert.ok(before <= timed.at_ms && timed.at_ms <= Date.now());
  const events = [timed, { ...timed, kind: "yield_asked", text: "why", queue_length: 2 }];
  assert.is(text, message(5, { events, revision: 5 }));
  stream.destroy();
  await server.until((messages) =>
    messages.some(({ type, ...of }) => type === "cancelled" && of.call === watched.call),
  );
  assert.is(server.actor.inspect().streams, 0);
});

test("a watch resumes after the revision in the query, or after Last-Event-ID", async ({ server }) => {
  const rows: [string, Record<string, string>, object][] = [
    ["/v1/events", {}, { what: { prefix: "" }, after: null }],
    ["/v1/events?lock=a&after_revision=9", {}, { what: { lock: "a" }, after: logIndex(9) }],
    ["/v1/events?lease_id=7", { "last-event-id": "12" }, { what: { lease: leaseId(7) }, after: logIndex(12) }],
    ["/v1/events?lock=a&after_revision=9", { "last-event-id": "12" }, { what: { lock: "a" }, after: logIndex(12) }],
    ["/v1/events?lock=a&after_revision=9", { "last-event-id": "0" }, { what: { lock: "a" }, after: null }],
    ["/v1/elections/e:observe", { "last-event-id": "12" }, { what: { lock: "e" }, after: logIndex(12) }],
    ["/v1/events", { "last-event-id": "1700000000000000" }, { what: { prefix: "" }, after: logIndex(1.7e15) }],
    ["/v1/events", { "last-event-id": "9007199254740991" }, { what: { prefix: "" }, after: logIndex(2 ** 53 - 1) }],
    ["/v1/events?after_revision=9007199254740991", {}, { what: { prefix: "" }, after: logIndex(2 ** 53 - 1) }],
  ];
  for (const [path, headers, options] of rows) {
    const { message, response } = await watch(server, path, headers);
    assert.equal(message.options, options, path);
    sendEvents(server, message.call, 13, []);
    (await response).destroy();
  }
  for (const id of ["x", "-1", "1e3", "9007199254740992", "9".repeat(400)]) {
    const { status, json } = await requestJson(server, "GET /v1/events?lock=a", undefined, { "last-event-id": id });
    assert.equal([status, json.message], [400, "invalid Last-Event-ID: not the id of an event"], id);
  }
});

test("a revision that is too old is 410, or ends the stream if it has begun", async ({ server }) => {
  const early = await watch(server, "/v1/events?lock=a&after_revision=9");
  server.actor.receive({ type: "watchTooOld", call: early.message.call, oldest: logIndex(20) });
  const refused = await early.response;
  assert.is(refused.statusCode, 410);
  assert.match(await until(refused, /\}$/), /"code":11,.*after revision 20.*"reason":"revision-gone"/);
  const late = await watch(server, "/v1/events?lock=a");
  sendEvents(server, late.message.call, 4, []);
  const stream = await late.response;
  server.actor.receive({ type: "watchTooOld", call: late.message.call, oldest: logIndex(20) });
  assert.match(await until(stream, /event: over\n.*\n\n/), /event: over\ndata: \{"code":11,/);
  stream.resume();
  await new Promise((resolve) => stream.on("end", resolve));
});

test("an observer gets the current leader first, and then every change", async ({ server }) => {
  const { message: watched, response } = await watch(server, "/v1/elections/a:observe");
  assert.equal(watched.options, { what: { lock: "a" }, after: null });
  sendEvents(server, watched.call, 5, [lockEvent({ kind: "present", text: "host" })]);
  const stream = await response;
  const leader = { owner: "me", lease_id: 7, token: 42, value: "host" };
  assert.is(await until(stream, /data.*\n\n/s), head + message(5, { leader, revision: 5 }));
  sendEvents(server, watched.call, 6, [lockEvent({ revision: logIndex(6), kind: "released" })]);
  assert.is(await until(stream, /\n\n/), message(6, { revision: 6 }));
  const next = lockEvent({ revision: logIndex(7), token: fencingToken(43), text: "other" });
  sendEvents(server, watched.call, 7, [next]);
  assert.is(await until(stream, /\n\n/), message(7, { leader: { ...leader, token: 43, value: "other" }, revision: 7 }));
  stream.destroy();
});

const idleStreams: Record<string, [path: string, start: RegExp]> = {
  events: ["/v1/events?prefix=", /id: 4\n/],
  "a resumed observer": ["/v1/elections/e:observe?after_revision=3", /^retry: 1000\n\n: \n/],
};
for (const [name, [path, start]] of Object.entries(idleStreams)) {
  test(`an idle stream of ${name} gets comments as keepalive`, async () => {
    let post: RequestContext["post"] = () => undefined;
    const watched = new Promise<CallId>((resolve) => {
      post = ({ call }) => resolve(call);
    });
    const context = { ...openContext().context, post };
    const app = newHttpServer(settings(), context);
    addNativeRoutes(app, { context, methods: newMethods(context), metrics: newMetrics(), keepaliveMs: 5 });
    await app.listen({ host: "127.0.0.1", port: 0 });
    const { port: httpPort } = app.server.address() as AddressInfo;
    const response = open({ httpPort }, `GET ${path}`);
    context.calls.watched({ type: "watched", call: await watched, revision: logIndex(4), events: [] });
    assert.match(await until(await response, /\n: \n/), start);
    context.streams.end(stopping);
    await app.close();
  });
}

test("the connection is cut if an event stays unsent for too long", async () => {
  const { context, messages, advance } = openContext();
  const app = newHttpServer(settings(), context);
  addNativeRoutes(app, { context, methods: newMethods(context), metrics: newMetrics(), keepaliveMs: 600_000 });
  await app.listen({ host: "127.0.0.1", port: 0 });
  const accepted = once(app.server, "connection");
  const socket = connect((app.server.address() as AddressInfo).port, "127.0.0.1").on("error", () => undefined);
  socket.write("GET /v1/events?prefix= HTTP/1.1\r\nhost: localhost\r\n\r\n");
  const [own] = await accepted;
  while (messages.length === 0) await new Promise(setImmediate);
  const { call } = messages[0] as { call: CallId };
  context.calls.watched({ type: "watched", call, revision: logIndex(5), events: [lockEvent()] });
  // A write is confirmed only after this turn of the event loop.
  const isCut = [0, sendMsMax].map((ms) => {
    advance(ms);
    context.admission.abortOverdue();
    return own.destroyed;
  });
  socket.destroy();
  await app.close();
  assert.equal(isCut, [false, true]);
});

test("a node that stops ends the streams with a reason", async () => {
  const server = await startServer();
  const { message, response } = await watch(server, "/v1/events?prefix=");
  sendEvents(server, message.call, 4, []);
  const stream = await response;
  const stopped = server.stop();
  assert.match(await until(stream, /event: over\n.*\n\n/), /"reason":"stopping"/);
  stream.resume();
  await stopped;
});

test.run();
