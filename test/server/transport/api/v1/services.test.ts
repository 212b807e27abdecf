// The native interface over gRPC: unary calls, long waits, watches and observers.

import type { ServiceError } from "@grpc/grpc-js";
import { Metadata, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import type { CallId, ClientsToGateway } from "../../../../../src/actors/core/messages.ts";
import { fencingToken, leaseId, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../../src/actors/formats/operations.ts";
import type { ObserveResponse } from "../../../../../src/transport/generated/lockmgr/v1/election.ts";
import type {
  AcquireResponse,
  CheckResponse,
  WatchRequest,
  WatchResponse,
} from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { suite } from "../../../../support/suite.ts";
import { callUnary, http, sendBytes, startServer, type TestServer } from "../scripted-gateway.ts";
import { acquireRequest, blocker, event, lockView } from "./context.ts";

const test = suite<{ server: TestServer }>("transport/api/native");
test.before(async (context) => {
  context.server = await startServer({ requestMsMax: millis(300) });
});
test.after(({ server }) => server.stop());

const granted: Result = { type: "granted", lease: leaseId(7), token: fencingToken(9), ttl: millis(10_000) };
const reasonOf = (error: ServiceError | null): unknown => error?.metadata.get("lockmgr-reason")[0];

test("a call becomes an operation with the client's request id", async ({ server }) => {
  server.respondWith(() => granted);
  const request = acquireRequest({ requestId: "mine" });
  const { response } = await callUnary<AcquireResponse>((done) => server.native.acquire(request, done));
  assert.equal(response?.result, {
    $case: "granted",
    value: { token: 9n, leaseId: 7n, ttlMs: 10_000n, usableMs: 9_850n },
  });
  const { requestId, operation, budget } = server.lastRequest();
  assert.equal([requestId?.length, operation.type, budget], [24, "acquireAll", 300]);
  server.respondWith(() => ({ type: "lockView", lock: lockView }));
  const checked = await callUnary<CheckResponse>((done) => server.native.check({ lock: "a lock" }, done));
  assert.is(checked.response?.lock?.holders[0]?.token, 42n);
  assert.is(server.lastRequest().requestId, null);
});

test("an error has a status, a message, and a reason in a trailer", async ({ server }) => {
  const rows: [Result, status, RegExp, string][] = [
    [
      { type: "leaseEnded", lease: leaseId(7) },
      status.FAILED_PRECONDITION,
      /lease 7 has expired or was revoked/,
      "lease-ended",
    ],
    [{ type: "leaseUnknown", lease: leaseId(7) }, status.NOT_FOUND, /lease 7 does not exist/, "lease-unknown"],
    [{ type: "queueFull", limit: 5 }, status.RESOURCE_EXHAUSTED, /too many requests .*limit 5/, "queue-full"],
    [{ type: "limitDiffers", lock: "a", limit: 3 }, status.FAILED_PRECONDITION, /limit 3/, "limit-differs"],
    [{ type: "refused", refusal: "no-leader" }, status.UNAVAILABLE, /no leader/, "no-leader"],
  ];
  for (const [result, code, message, reason] of rows) {
    server.respondWith(() => result);
    const { error } = await callUnary<AcquireResponse>((done) => server.native.acquire(acquireRequest(), done));
    assert.equal([error?.code, reasonOf(error)], [code, reason]);
    assert.match(error?.details ?? "", message);
  }
  const { error } = await callUnary<AcquireResponse>((done) =>
    server.native.acquire(acquireRequest({ demands: [] }), done),
  );
  assert.equal([error?.code, reasonOf(error)], [status.INVALID_ARGUMENT, "invalid"]);
  const malformed = await sendBytes(server.native, "/lockmgr.v1.LockService/Acquire", Buffer.from([0xff]));
  assert.is(malformed.error?.code, status.INVALID_ARGUMENT);
  const notUtf8 = Buffer.from([0x12, 1, 0xff, 0x18, 7, 0x0a, 3, 0x0a, 1, 0x61]);
  const unreadable = await sendBytes(server.native, "/lockmgr.v1.LockService/Acquire", notUtf8);
  assert.match(unreadable.error?.details ?? "", /invalid owner: not valid UTF-8/);
});

/** Waits for a message to the gateway, and returns its call id. */
const opened = async (server: TestServer, since: number, type: "request" | "watch"): Promise<CallId> => {
  const isIt = (message: ClientsToGateway) => message.type === type;
  await server.until((messages) => messages.slice(since).some(isIt));
  return (server.messages.slice(since).find(isIt) as { call: CallId }).call;
};

test("a call that waits for a lock may take longer than other calls", async ({ server }) => {
  server.respondWith(() => null);
  const since = server.messages.length;
  const waiting = callUnary<AcquireResponse>((done) =>
    server.native.acquire(acquireRequest({ waitMs: 60_000n }), done),
  );
  const call = await opened(server, since, "request");
  assert.is(server.lastRequest().budget, 60_300);
  server.wait(call, { type: "queued", position: 2, blocker });
  server.result(call, { type: "queued", position: 1, blocker });
  server.result(call, granted);
  assert.is((await waiting).response?.result?.$case, "granted");
});

test("a waiting call ends at the client's deadline, or when the client cancels it", async ({ server }) => {
  server.respondWith(() => null);
  const since = server.messages.length;
  const request = acquireRequest({ waitMs: 86_400_000n });
  const deadline = Date.now() + 600_000;
  const call = server.native.acquire(request, new Metadata(), { deadline }, () => {});
  const id = await opened(server, since, "request");
  const { budget } = server.lastRequest();
  assert.ok(budget > deadline - Date.now() - 100 && budget < 600_000, String(budget));
  call.cancel();
  await server.until((messages) => messages.slice(since).some(({ type }) => type === "cancelled"));
  assert.equal(server.messages.slice(since).at(-1), { type: "cancelled", call: id });
});

const prefix = (value: string, afterRevision = 0n): WatchRequest => ({
  what: { $case: "prefix", value },
  afterRevision,
});

/** Collects the messages of a stream. */
function listen<Message>(stream: NodeJS.EventEmitter & { cancel: () => void }) {
  const received: Message[] = [];
  const waits: (() => void)[] = [];
  let error: ServiceError | null = null;
  const check = (): void => {
    for (const wait of waits) wait();
  };
  stream.on("data", (message: Message) => {
    received.push(message);
    check();
  });
  stream.on("error", (failure: ServiceError) => {
    error = failure;
    check();
  });
  const until = <Value>(found: () => Value | null): Promise<Value> =>
    new Promise((resolve) => {
      const wait = (): void => {
        const value = found();
        if (value !== null) resolve(value);
      };
      waits.push(wait);
      wait();
    });
  return {
    received,
    cancel: () => stream.cancel(),
    count: (count: number) => until(() => (received.length >= count ? received : null)),
    ended: () => until(() => error),
  };
}

test("a watch sends events as they arrive, and is cancelled when its client disconnects", async ({ server }) => {
  const since = server.messages.length;
  const watch = listen<WatchResponse>(server.native.watch(prefix("a", 5n)));
  const call = await opened(server, since, "watch");
  assert.equal(server.messages[since], { type: "watch", call, options: { what: { prefix: "a" }, after: 5 } });
  server.watched(call, 6, []);
  await watch.count(1);
  server.watched(call, 8, [event(7, { kind: "yieldAsked", text: "please", span: millis(5) }), event(8)]);
  const [first, second] = await watch.count(2);
  assert.equal(first, { events: [], revision: 6n });
  assert.equal([second?.revision, second?.events.map(({ kind }) => kind)], [8n, [12, 2]]);
  watch.cancel();
  await server.until((messages) => messages.some((message) => message.type === "cancelled" && message.call === call));
});

test("a watch that is rejected, or whose revision is too old, ends with an error", async ({ server }) => {
  for (const [fail, code, reason] of [
    [(call: CallId) => server.watchTooOld(call, 99), status.OUT_OF_RANGE, "revision-gone"],
    [
      (call: CallId) => server.result(call, { type: "refused", refusal: "overloaded" }),
      status.RESOURCE_EXHAUSTED,
      "overloaded",
    ],
  ] as const) {
    const since = server.messages.length;
    const watch = listen(server.native.watch(prefix("", 5n)));
    fail(await opened(server, since, "watch"));
    const error = await watch.ended();
    assert.equal([error.code, reasonOf(error)], [code, reason]);
  }
  const nothing = await listen(server.native.watch({ what: undefined, afterRevision: 0n })).ended();
  assert.match(nothing.details, /prefix, lock or lease_id is required/);
});

test("an observer receives every change of the leader", async ({ server }) => {
  const since = server.messages.length;
  const observer = listen<ObserveResponse>(server.election.observe({ election: "e", afterRevision: 0n }));
  const call = await opened(server, since, "watch");
  assert.equal(server.messages[since], { type: "watch", call, options: { what: { lock: "e" }, after: null } });
  server.watched(call, 3, [event(3, { kind: "present", text: "here" })]);
  server.watched(call, 4, [event(4, { kind: "released", token: fencingToken(3) })]);
  const responses = await observer.count(2);
  assert.equal(responses, [
    { leader: { owner: "me", leaseId: 7n, token: 3n, value: "here" }, revision: 3n },
    { leader: undefined, revision: 4n },
  ]);
  observer.cancel();
  const error = await listen(server.election.observe({ election: "", afterRevision: 0n })).ended();
  assert.match(error.details, /^invalid election: missing/);
});

test("calls of both services are counted", async ({ server }) => {
  const { text } = await http(server, "GET", "/metrics");
  for (const [name, method, code] of [
    ["requests", "lockmgr.v1.LockService/Acquire", "OK"],
    ["streams", "lockmgr.v1.LockService/Watch", "OUT_OF_RANGE"],
    ["streams", "lockmgr.v1.ElectionService/Observe", "INVALID_ARGUMENT"],
  ])
    assert.ok(text.includes(`lockmgr_${name}_total{method="${method}",interface="grpc",code="${code}"`), method);
});

test("when the node stops, streams end with UNAVAILABLE", async () => {
  const server = await startServer();
  const watch = listen(server.native.watch(prefix("")));
  await server.until((messages) => messages.some(({ type }) => type === "watch"));
  const stopped = server.stop();
  assert.is((await watch.ended()).code, status.UNAVAILABLE);
  await stopped;
});

test.run();
