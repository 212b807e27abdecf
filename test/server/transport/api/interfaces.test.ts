// Invalid input over gRPC and HTTP: each gets the right error, the process keeps running, and other clients are served.

import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { Client, credentials, Metadata, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { leaseId, millis } from "../../../../src/actors/core/scalars.ts";
import * as stateless from "../../../../src/transport/generated/com/geastalt/lock/grpc/lock.ts";
import * as leased from "../../../../src/transport/generated/lowkey/v1/lock.ts";
import { fc } from "../../../support/fast-check.ts";
import { suite } from "../../../support/suite.ts";
import { callUnary, free, http, sendBytes, startServer, type TestServer } from "./scripted-gateway.ts";

const test = suite<{ server: TestServer; client: Client }>("transport/api/interfaces");
test.before(async (context) => {
  context.server = await startServer();
  context.client = new Client(context.server.grpcAddress, credentials.createInsecure());
});
test.before.each(({ server }) => {
  server.respondWith(() => free);
});
test.after(async ({ server, client }) => {
  client.close();
  await server.stop();
});

const unaryMethods = [stateless.LockServiceService, leased.LockServiceService]
  .flatMap((service) => Object.values(service))
  .filter(({ requestStream }) => !requestStream)
  .map(({ path }) => path);

const isServed = async (server: TestServer): Promise<void> => {
  const { response } = await callUnary<stateless.CheckLockResponse>((done) =>
    server.stateless.checkLock({ lockId: "lock" }, done),
  );
  assert.is(response?.status, stateless.LockStatus.LOCK_STATUS_NOT_FOUND);
};

/**
 * The valid errors for arbitrary bytes. The scripted result `free` fits few calls, and the others end with INTERNAL.
 */
const expectedErrors = [status.INVALID_ARGUMENT, status.INTERNAL, status.UNIMPLEMENTED];

test("every method handles arbitrary bytes", async ({ server, client }) => {
  await fc.assert(
    fc.property(fc.constantFrom(...unaryMethods), fc.uint8Array({ maxLength: 64 }), async (path, bytes) => {
      const { error } = await sendBytes(client, path, Buffer.from(bytes));
      assert.ok(error === null || expectedErrors.includes(error.code), `${path}: ${error?.message}`);
      if (error?.details.includes("malformed")) assert.ok(error.details.includes(path.slice(1)));
    }),
    { numRuns: 300 },
  );
  await isServed(server);
});

test("the error for malformed protobuf names the method, also on streams and in third-party services", async ({
  client,
}) => {
  const malformed = Buffer.of(0x0a, 0xff);
  for (const path of [...unaryMethods, "/grpc.health.v1.Health/Check"]) {
    const { error } = await sendBytes(client, path, malformed);
    assert.is(error?.code, status.INVALID_ARGUMENT, path);
    assert.ok(error?.details.includes(path.slice(1)), path);
  }
  for (const path of [
    "/lowkey.v1.LockService/Heartbeat",
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
  ]) {
    const asIs = (buffer: Buffer): Buffer => buffer;
    const stream = client.makeBidiStreamRequest(path, asIs, asIs, new Metadata());
    stream.on("error", () => undefined).resume();
    stream.write(malformed);
    const { code, details } = await new Promise<{ code: status; details: string }>((resolve) =>
      stream.on("status", resolve),
    );
    assert.is(code, status.INVALID_ARGUMENT, path);
    assert.ok(details.includes(path.slice(1)), path);
  }
});

test("a malformed request for a stream of responses is INVALID_ARGUMENT", async ({ client }) => {
  const asIs = (buffer: Buffer): Buffer => buffer;
  const stream = client.makeServerStreamRequest("/grpc.health.v1.Health/Watch", asIs, asIs, Buffer.of(0x0a, 0xff));
  stream.on("error", () => undefined).resume();
  const { code } = await new Promise<{ code: status }>((resolve) => stream.on("status", resolve));
  assert.is(code, status.INVALID_ARGUMENT);
});

test("the error for a string that is not valid UTF-8 names its field", async ({ server, client }) => {
  const bytes = Buffer.of(0x0a, 0x02, 0xc3, 0x28, 0x12, 0x01, 0x61);
  const { response } = await sendBytes(client, "/com.geastalt.lock.grpc.LockService/AcquireLock", bytes);
  const { status: lockStatus, errorMessage } = stateless.AcquireLockResponse.decode(response ?? Buffer.of());
  assert.equal(
    [lockStatus, errorMessage],
    [stateless.LockStatus.LOCK_STATUS_ERROR, "invalid lock_id: not valid UTF-8"],
  );
  const { error } = await sendBytes(client, "/lowkey.v1.LockService/AcquireLock", bytes);
  assert.equal([error?.code, error?.details], [status.INVALID_ARGUMENT, "invalid lock_name: not valid UTF-8"]);
  await isServed(server);
});

test("a byte-order mark is part of a name", async ({ server }) => {
  await callUnary((done) => server.stateless.checkLock({ lockId: "\ufefflock" }, done));
  assert.equal(server.lastRequest().operation, { type: "check", lock: "\ufefflock" });
});

test("a message that is too large is RESOURCE_EXHAUSTED, a body 413, and both errors name the limit", async ({
  server,
}) => {
  const { error } = await callUnary((done) => server.stateless.checkLock({ lockId: "x".repeat(20_000) }, done));
  assert.is(error?.code, status.RESOURCE_EXHAUSTED);
  assert.match(error?.details ?? "", /16384/);
  const { status: code, text } = await http(server, "POST", "/v1/lease", "x".repeat(20_000));
  assert.equal([code, JSON.parse(text).code], [413, status.RESOURCE_EXHAUSTED]);
  assert.match(JSON.parse(text).message, /16384/);
  await isServed(server);
});

test("unknown methods are UNIMPLEMENTED, whatever characters HTTP/2 allows in them", async ({ server, client }) => {
  for (const path of ["/lowkey.v1.LockService/Nothing", "/nowhere/at/all"]) {
    assert.is((await sendBytes(client, path, Buffer.of())).error?.code, status.UNIMPLEMENTED);
  }
  const session = connectHttp2(`http://${server.grpcAddress}`);
  for (const path of [`/${"x".repeat(5_000)}`, "/lowkey.v1.LockService/Nothing?a=b", "/é"]) {
    const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
    const result = await new Promise((resolve) => stream.on("response", (headers) => resolve(headers["grpc-status"])));
    assert.is(result, String(status.UNIMPLEMENTED), path.slice(0, 50));
    stream.close();
  }
  session.destroy();
  await isServed(server);
});

test("a deadline that is too long for a timer is ignored", async () => {
  const server = await startServer({ requestMsMax: millis(600_000) });
  const session = connectHttp2(`http://${server.grpcAddress}`);
  // In 32 bits, 4294969S would be 1.7 s.
  for (const timeout of ["99999999H", "600H", "35792M", "2147484S", "4294969S", "400S"]) {
    const stream = session.request({
      ":method": "POST",
      ":path": "/com.geastalt.lock.grpc.LockService/CheckLock",
      "content-type": "application/grpc",
      "grpc-timeout": timeout,
    });
    stream.end(Buffer.of(0, 0, 0, 0, 3, 0x0a, 1, 0x61));
    const headers = await new Promise<Record<string, unknown>>((resolve) => stream.on("response", resolve));
    assert.is(headers["grpc-status"], undefined, `${timeout}: a response, not an error, comes first`);
    const { budget } = server.lastRequest();
    assert.ok(timeout === "400S" ? budget < 400_000 : budget === 600_000, `${timeout}: ${budget}`);
    stream.close();
  }
  session.destroy();
  await server.stop();
});

test("a call is cancelled when its client cancels it, disconnects or reaches the deadline", async ({ server }) => {
  server.respondWith(() => null);
  const start = server.messages.length;
  const requests = () => server.messages.slice(start).filter((message) => message.type === "request");
  const arrived = (count: number) => server.until(() => requests().length === count);
  const allCancelled = () =>
    server.until((messages) =>
      requests().every(({ call }) => messages.some((message) => message.type === "cancelled" && message.call === call)),
    );
  const call = server.stateless.checkLock({ lockId: "lock" }, () => undefined);
  await arrived(1);
  call.cancel();
  await allCancelled();
  // On a slow machine the deadline may pass before the request arrives. Then the next one gets more time.
  for (let patienceMs = 250; requests().length === 1; patienceMs *= 4) {
    const deadline = Date.now() + patienceMs;
    const { error } = await callUnary((done) =>
      server.stateless.checkLock({ lockId: "lock" }, new Metadata(), { deadline }, done),
    );
    assert.is(error?.code, status.DEADLINE_EXCEEDED);
  }
  await allCancelled();
  const before = requests().length;
  const socket = connect(server.httpPort, "127.0.0.1");
  socket.write('POST /v1/lease/renew HTTP/1.1\r\nhost: a\r\ncontent-length: 14\r\n\r\n{"lease_id":1}');
  await arrived(before + 1);
  socket.destroy();
  await allCancelled();
  assert.is(server.actor.inspect().callsUnderWay, 0);
});

test("every route handles arbitrary bodies", async ({ server }) => {
  const routes = ["/v1/lease", "/v1/lease/renew", "/v1/lock/acquire", "/v1/lock/release", "/v1/cluster/peers"];
  const body = fc.oneof(
    fc.uint8Array({ maxLength: 64 }).map((bytes) => Buffer.from(bytes)),
    fc.json().map((text) => Buffer.from(text)),
    fc
      .dictionary(fc.constantFrom("owner_id", "leaseId", "lock_name", "ttl_seconds"), fc.jsonValue())
      .map((value) => Buffer.from(JSON.stringify(value))),
  );
  await fc.assert(
    fc.property(fc.constantFrom(...routes), body, async (path, bytes) => {
      const { status, text } = await http(server, "POST", path, bytes);
      assert.ok([200, 400, 413, 500, 501].includes(status), `${path}: ${status}`);
      assert.equal(Object.keys(JSON.parse(text)), ["code", "message", "details"]);
    }),
    { numRuns: 200 },
  );
  await isServed(server);
});

test("JSON is accepted with any content type", async ({ server }) => {
  server.respondWith(() => ({ type: "leaseRenewed", lease: leaseId(1), ttl: millis(1_000) }));
  for (const type of ["application/x-www-form-urlencoded", "application/json; charset=utf-8", "text/plain"]) {
    const { status } = await http(server, "POST", "/v1/lease/renew", '{"lease_id":1}', { "content-type": type });
    assert.is(status, 200, type);
  }
});

test("unknown paths, malformed paths and malformed HTTP get an error", async ({ server }) => {
  const rows: [string, string, number][] = [
    ["GET", "/nowhere", 404],
    ["GET", "/v1/lease", 501],
    ["DELETE", "/v1/cluster/peers/%ff%zz", 400],
  ];
  for (const [method, path, code] of rows) {
    const { status, text } = await http(server, method, path);
    assert.is(status, code, path);
    assert.equal(
      Object.keys(JSON.parse(text)),
      code === 501 ? ["code", "message", "details"] : ["code", "message", "reason", "details"],
    );
  }
  const answer = await new Promise<string>((resolve) => {
    const socket = connect(server.httpPort, "127.0.0.1");
    let text = "";
    socket.on("data", (chunk) => {
      text += chunk;
    });
    socket.on("close", () => resolve(text));
    socket.write("this is no HTTP\r\n\r\n");
  });
  assert.match(answer, /^HTTP\/1\.1 400 .*"message":"malformed HTTP request"/s);
  await isServed(server);
});

test("many simultaneous calls are all served", async ({ server }) => {
  const session = connectHttp2(`http://${server.grpcAddress}`);
  await new Promise((resolve) => session.once("remoteSettings", resolve));
  const calls = Array.from({ length: 99 }, () => {
    const [path, type] = ["/com.geastalt.lock.grpc.LockService/CheckLock", "application/grpc"];
    const stream = session.request({ ":method": "POST", ":path": path, "content-type": type });
    stream.resume().end(Buffer.of(0, 0, 0, 0, 3, 0x0a, 1, 0x61));
    return new Promise((resolve) => stream.on("trailers", (headers) => resolve(headers["grpc-status"])));
  });
  assert.equal(new Set(await Promise.all(calls)), new Set(["0"]));
  session.destroy();
});

test("bytes that are not HTTP/2 close only their own connection", async ({ server }) => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 24, maxLength: 200 }), async (bytes) => {
      const socket = connect(server.grpcPort, "127.0.0.1");
      socket.on("error", () => undefined);
      const closed = new Promise((resolve) => socket.on("close", resolve));
      socket.resume().write(bytes);
      await closed;
    }),
    { numRuns: 20 },
  );
  await isServed(server);
});

test.run();
