// The gRPC protocol of unary calls, byte by byte: what each request body and header gets as its status.

import { type ClientHttp2Session, connect, constants, type IncomingHttpHeaders } from "node:http2";
import { createRequire } from "node:module";
import type { Socket } from "node:net";
import { deflateSync, gzipSync } from "node:zlib";
import { status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import {
  AcquireLockRequest,
  AcquireLockResponse,
} from "../../../../../src/transport/generated/com/geastalt/lock/grpc/lock.ts";
import {
  flags,
  frameTypes,
  http2Frame,
  openRawConnection,
  requestHeaders,
} from "../../../../cluster/clients/raw-http2.ts";
import { suite } from "../../../../support/suite.ts";
import { http, startServer, type TestServer } from "../scripted-gateway.ts";
import { granted } from "../v1/session-builders.ts";

const test = suite<{ server: TestServer; session: ClientHttp2Session }>("transport/api/grpc/unary");

test.before.each(async (context) => {
  context.server = await startServer({ requestBytesMax: 1_000 });
  context.server.respondWith(() => granted);
  context.session = connect(`http://${context.server.grpcAddress}`, { maxSendHeaderBlockLength: 1 << 20 });
});
test.after.each(async ({ server, session }) => {
  session.destroy();
  await server.stop();
});

const path = "/com.geastalt.lock.grpc.LockService/AcquireLock";
const message = Buffer.from(
  AcquireLockRequest.encode({ lockId: "a", clientId: "me", timeoutMs: 1_000n } as never).finish(),
);

function frame(body: Buffer, { flag = 0, length = body.length } = {}): Buffer {
  const prefix = Buffer.alloc(5);
  prefix[0] = flag;
  prefix.writeUInt32BE(length, 1);
  return Buffer.concat([prefix, body]);
}

interface Response {
  readonly headers: IncomingHttpHeaders;
  readonly trailers: IncomingHttpHeaders;
  readonly body: Buffer;
}

/** Sends a request in chunks of `chunkBytes`. */
function call(
  session: ClientHttp2Session,
  body: Buffer,
  headers: object = {},
  chunkBytes = 1 << 20,
): Promise<Response> {
  const required = { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
  const stream = session.request({ ...required, ...headers });
  for (let at = 0; at < body.length; at += chunkBytes) stream.write(body.subarray(at, at + chunkBytes));
  stream.end();
  return new Promise((resolve, reject) => {
    let response: IncomingHttpHeaders = {};
    let trailers: IncomingHttpHeaders = {};
    const chunks: Buffer[] = [];
    stream.on("response", (received) => {
      response = received;
    });
    stream.on("trailers", (received) => {
      trailers = received;
    });
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    stream.on("end", () => resolve({ headers: response, trailers, body: Buffer.concat(chunks) }));
    stream.on("error", reject);
  });
}

const statusOf = ({ headers, trailers }: Response): number => Number(trailers["grpc-status"] ?? headers["grpc-status"]);
const messageOf = ({ headers }: Response): string => decodeURI(String(headers["grpc-message"]));

test("a response consists of headers, one message and trailers", async ({ session }) => {
  const response = await call(session, frame(message));
  assert.is(response.headers[":status"], 200);
  assert.is(response.headers["content-type"], "application/grpc+proto");
  assert.is(response.trailers["grpc-status"], "0");
  assert.is(response.body.readUInt32BE(1), response.body.length - 5);
  AcquireLockResponse.decode(response.body.subarray(5));
});

const token = (bytes: number) => ({ authorization: `Bearer ${"a".repeat(bytes)}` });

const accepted: Readonly<Record<string, readonly [body: Buffer, headers?: object, chunkBytes?: number]>> = {
  "in single bytes": [frame(message), {}, 1],
  "compressed with gzip": [frame(gzipSync(message), { flag: 1 }), { "grpc-encoding": "gzip" }],
  "compressed with deflate": [frame(deflateSync(message), { flag: 1 }), { "grpc-encoding": "deflate" }],
  "not compressed, although the header allows it": [frame(message), { "grpc-encoding": "gzip" }],
  "marked as compressed, without an encoding": [frame(message, { flag: 1 })],
  "with a deadline": [frame(message), { "grpc-timeout": "20S" }],
  "with a token of 60 kB": [frame(message), token(60_000)],
};
for (const [name, [body, headers, chunkBytes]] of Object.entries(accepted)) {
  test(`a request is served: ${name}`, async ({ server, session }) => {
    assert.is(statusOf(await call(session, body, headers, chunkBytes)), status.OK);
    assert.is(server.lastRequest().operation.type, "acquire");
  });
}

const large = Buffer.alloc(5_000);
const rejected: Readonly<Record<string, readonly [code: status, text: RegExp, body: Buffer, headers?: object]>> = {
  "without a message": [status.UNIMPLEMENTED, /message is missing/, Buffer.alloc(0)],
  "with two messages": [status.UNIMPLEMENTED, /only one/, Buffer.concat([frame(message), frame(message)])],
  "with an incomplete message": [status.UNIMPLEMENTED, /incomplete/, frame(message, { length: message.length + 1 })],
  "larger than the limit": [status.RESOURCE_EXHAUSTED, /larger than max \(5000 vs 1000\)/, frame(large)],
  "larger than the limit when decompressed": [
    status.RESOURCE_EXHAUSTED,
    /larger than 1000/,
    frame(gzipSync(large), { flag: 1 }),
    { "grpc-encoding": "gzip" },
  ],
  "with broken compression": [status.INTERNAL, /decompress/, frame(message, { flag: 1 }), { "grpc-encoding": "gzip" }],
  "with unknown compression": [
    status.UNIMPLEMENTED,
    /"snappy"/,
    frame(message, { flag: 1 }),
    { "grpc-encoding": "snappy" },
  ],
  "with the name of a JavaScript method as compression": [
    status.UNIMPLEMENTED,
    /"toString"/,
    frame(message, { flag: 1 }),
    { "grpc-encoding": "toString" },
  ],
  "with an invalid deadline": [
    status.INTERNAL,
    /grpc-timeout value "soon"/,
    frame(message),
    { "grpc-timeout": "soon" },
  ],
  "with a token of 70 kB": [status.RESOURCE_EXHAUSTED, /headers .* \(maximum 65536\)/, frame(message), token(70_000)],
  "with 100 kB of metadata": [
    status.RESOURCE_EXHAUSTED,
    /headers .* \(maximum 65536\)/,
    frame(message),
    { "x-a": "a".repeat(50_000), "x-b": "b".repeat(50_000) },
  ],
  "that is malformed": [status.INVALID_ARGUMENT, /AcquireLock cannot be decoded/, frame(Buffer.from([0xff]))],
};
for (const [name, [code, text, body, headers]] of Object.entries(rejected)) {
  test(`a request is rejected: ${name}`, async ({ server, session }) => {
    const response = await call(session, body, headers);
    assert.is(statusOf(response), code);
    assert.match(messageOf(response), text);
    assert.equal(server.messages, []);
    assert.is(statusOf(await call(session, frame(message))), status.OK, "the connection remains usable");
  });
}

/** Begins a request on stream 1, frame by frame: Node's client would end it, and decides itself about the frames. */
function beginRequest(server: TestServer): Socket {
  const socket = openRawConnection(server.grpcPort);
  socket.write(http2Frame(frameTypes.headers, flags.endHeaders, 1, requestHeaders(path)));
  return socket;
}
const sendData = (socket: Socket, bytes: Buffer): boolean => socket.write(http2Frame(frameTypes.data, 0, 1, bytes));

test("a call that is cancelled before its request has ended is not executed", async ({ server, session }) => {
  const socket = beginRequest(server);
  sendData(socket, frame(message));
  while (server.actor.inspect().unfinishedBytes === 0) await new Promise(setImmediate);
  socket.write(http2Frame(frameTypes.resetStream, 0, 1, Buffer.of(0, 0, 0, constants.NGHTTP2_CANCEL)));
  while (server.actor.inspect().unfinishedBytes !== 0) await new Promise(setImmediate);
  await call(session, frame(message));
  assert.is(server.messages.filter(({ type }) => type === "request").length, 1);
  socket.destroy();
});

for (const method of [path, "/lockmgr.v1.LockService/Session"]) {
  test(`the small frames of an unfinished request count with the memory that they take: ${method}`, async ({
    server,
  }) => {
    const socket = openRawConnection(server.grpcPort);
    for (const id of [1, 3, 5, 7]) {
      socket.write(http2Frame(frameTypes.headers, flags.endHeaders, id, requestHeaders(method)));
      for (const byte of frame(Buffer.alloc(900)).subarray(0, -1)) {
        socket.write(http2Frame(frameTypes.data, 0, id, Buffer.of(byte)));
      }
    }
    await new Promise((resolve) => socket.once("close", resolve));
    assert.is(server.actor.inspect().unfinishedRequestsAborted, 1);
  });
}

test("streams that are reset while they wait for their turn do not end the node", async ({ session }) => {
  const required = { ":method": "POST", ":path": "/unknown", "content-type": "application/grpc", te: "trailers" };
  for (let at = 0; at < 60; at++) {
    const stream = session.request(required);
    stream.on("error", () => undefined);
    stream.close(constants.NGHTTP2_CANCEL);
  }
  assert.is(statusOf(await call(session, frame(message))), status.OK);
});

test("a request that a later frame of the same packet ends does not end the node", async ({ server, session }) => {
  const endings = [
    http2Frame(frameTypes.resetStream, 0, 1, Buffer.alloc(4)),
    http2Frame(frameTypes.resetStream, 0, 1, Buffer.of(0, 0, 0, constants.NGHTTP2_CANCEL)),
    // An error of the whole connection.
    http2Frame(frameTypes.ping, 0, 1, Buffer.alloc(8)),
  ];
  for (const method of [path, "/unknown"]) {
    for (const ending of endings) {
      const socket = openRawConnection(server.grpcPort);
      socket.end(Buffer.concat([http2Frame(frameTypes.headers, flags.endHeaders, 1, requestHeaders(method)), ending]));
      await new Promise((resolve) => socket.once("close", resolve));
    }
  }
  assert.is(statusOf(await call(session, frame(message))), status.OK);
});

test("calls that are rejected because of their headers do not count as unfinished", async ({ server, session }) => {
  const unknown = { ":path": "/com.geastalt.lock.grpc.LockService/Unknown" };
  for (const headers of [unknown, { "content-type": "text/plain" }, { "grpc-timeout": "soon" }]) {
    await call(session, frame(message), headers);
  }
  // The response may arrive before the end of the request has been processed.
  await call(session, frame(message));
  assert.is(server.actor.inspect().unfinishedBytes, 0);
});

test("a client with a smaller header table gets its response", async ({ server }) => {
  for (const headerTableSize of [0, 1_024]) {
    const session = connect(`http://${server.grpcAddress}`, { settings: { headerTableSize } });
    assert.is(statusOf(await call(session, frame(message))), status.OK);
    session.destroy();
  }
});

test("the HTTP port has the same limit for headers", async ({ server }) => {
  assert.is((await http(server, "GET", "/healthz", undefined, token(60_000))).status, 200);
  const { status: code, text } = await http(server, "GET", "/healthz", undefined, token(70_000));
  assert.equal([code, JSON.parse(text).message], [431, "the headers are too large (maximum 65536 bytes)"]);
});

test("a request that is not gRPC gets 415", async ({ session }) => {
  const { headers } = await call(session, frame(message), { "content-type": "application/json" });
  assert.is(headers[":status"], 415);
});

for (const [library, method] of [
  ["grpc-health-check", "/grpc.health.v1.Health/Check"],
  ["@grpc/reflection", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"],
] as const) {
  test(`a call is UNAVAILABLE while ${library} cannot be loaded, and a later one succeeds`, async ({ session }) => {
    const ask = async () => {
      const { headers, trailers } = await call(session, frame(Buffer.alloc(0)), { ":path": method });
      const all = { ...headers, ...trailers };
      return [Number(all["grpc-status"]), decodeURIComponent(String(all["grpc-message"]))];
    };
    const require = createRequire(import.meta.url);
    const exports: unknown = require(library);
    const cached = require.cache[require.resolve(library)] as NodeJS.Module;
    cached.exports = new Proxy({}, { get: () => require("./removed-by-an-upgrade") });
    try {
      assert.equal(await ask(), [status.UNAVAILABLE, "the node cannot load this service: MODULE_NOT_FOUND"]);
    } finally {
      cached.exports = exports;
    }
    assert.is((await ask())[0], status.OK);
  });
}

test.run();
