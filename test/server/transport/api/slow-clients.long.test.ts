// Clients that do not read their responses, or do not finish their requests. Their memory and the requests that reach
// the gateway are limited, and other clients are served.

import { type ClientHttp2Session, type ClientHttp2Stream, connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";
import { status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import type { Result } from "../../../../src/actors/formats/operations.ts";
import { receiveMsMax, sendMsMax } from "../../../../src/transport/api/admission/admission.ts";
import { pages } from "../../../../src/transport/api/admission/read-queue.ts";
import {
  ListLeasesRequest,
  SessionRequest,
  WatchRequest,
} from "../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { everyTurn, until } from "../../../support/patience.ts";
import { suite } from "../../../support/suite.ts";
import { callUnary, startServer, type TestServer } from "./scripted-gateway.ts";
import { event, lockView } from "./v1/context.ts";
import { hello, opened } from "./v1/session-builders.ts";

const test = suite<{ server: TestServer; ends: (() => void)[] }>("transport/api/slow-clients");

const { runningMax, responseBytes } = pages;
/** Only a few responses fit. */
const responseBytesMax = 16 * responseBytes;
/** The most metadata that a lease may have. */
const metadata = "x".repeat(4_000);
const leases: Result = {
  type: "leaseList",
  leases: Array.from({ length: 120 }, (_, n) => {
    const [lease, ttl, remaining] = [n + 1, 1_000, 500] as unknown as [never, never, never];
    return { lease, owner: "me", ttl, remaining, metadata, locks: 0, waiting: 0 };
  }),
  next: null,
};

test.before.each(async (context) => {
  context.server = await startServer({ responseBytesMax });
  context.ends = [];
  context.server.respondWith(({ type }) =>
    type === "leases" ? leases : type === "openLease" ? opened : { type: "lockView", lock: lockView },
  );
});
test.after.each(async ({ server, ends }) => {
  for (const end of ends) end();
  await server.stop();
});

const requestCount = (server: TestServer, type: string): number =>
  server.messages.filter((message) => message.type === "request" && message.operation.type === type).length;
const inspected = (server: TestServer) => server.actor.inspect() as Readonly<Record<string, number>>;

/** A client whose streams have no window: it receives nothing but headers. */
function openStalled({ server, ends }: { server: TestServer; ends: (() => void)[] }): ClientHttp2Session {
  const session = connectHttp2(`http://${server.grpcAddress}`, { settings: { initialWindowSize: 0 } });
  session.on("error", () => undefined);
  ends.push(() => session.destroy());
  return session;
}

/** A gRPC message with its prefix. */
function framed(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

function call(session: ClientHttp2Session, method: string, headers: Record<string, string> = {}): ClientHttp2Stream {
  const path = `/lockmgr.v1.LockService/${method}`;
  const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc", ...headers });
  stream.on("error", () => undefined);
  return stream;
}

const listLeases = framed(ListLeasesRequest.encode({ owner: "", pageSize: 1000, pageToken: "" }).finish());

/** Clients that do not read can use only a limited part of the node's memory. */
async function assertBounded(server: TestServer): Promise<void> {
  await until(
    "the reads have ended with unsent responses",
    () => (inspected(server).readsRunning ?? 0) === 0 && (inspected(server).unsentBytes ?? 0) > 0,
    everyTurn,
  );
  assert.ok((inspected(server).unsentBytes ?? 0) <= responseBytesMax / 2, "half of the memory is for others");
  assert.ok(requestCount(server, "leases") <= responseBytesMax / responseBytes / 2 + runningMax);
  const { error } = await callUnary((done) =>
    server.native.listLeases({ owner: "", pageSize: 1000, pageToken: "" }, done),
  );
  assert.is(error, null, "others are served");
}

/** After the deadline the node drops the responses. */
async function assertEnded(server: TestServer): Promise<void> {
  server.advance(sendMsMax);
  await until("a slow consumer is counted", () => (inspected(server).slowConsumers ?? 0) > 0, everyTurn);
}

test("unread responses of gRPC calls are limited, and end the connection after a while", async (context) => {
  const { server } = context;
  const session = openStalled(context);
  for (let at = 0; at < 100; at += 1) call(session, "ListLeases").end(listLeases);
  await assertBounded(server);
  await assertEnded(server);
  await until(
    "the session is closed and its buffers are released",
    () => session.destroyed && inspected(server).unsentBytes === 0,
    everyTurn,
  );
});

test("unread responses still count when the deadlines of their calls have passed", async (context) => {
  const { server } = context;
  const session = openStalled(context);
  for (let at = 0; at < 4; at += 1) call(session, "ListLeases", { "grpc-timeout": "1S" }).end(listLeases);
  await until(
    "the reads have ended with several unsent responses",
    () => inspected(server).readsRunning === 0 && (inspected(server).unsentBytes ?? 0) > 3 * responseBytes,
    everyTurn,
  );
  // This request never arrives, so its response shows that the earlier deadlines have passed.
  await new Promise((resolve) => call(session, "ListLeases", { "grpc-timeout": "1S" }).on("response", resolve));
  assert.ok((inspected(server).unsentBytes ?? 0) > 3 * responseBytes);
  await assertEnded(server);
  await until(
    "the session is closed and its buffers are released",
    () => session.destroyed && inspected(server).unsentBytes === 0,
    everyTurn,
  );
});

test("unread HTTP responses are limited, and dropped after a while", async ({ server, ends }) => {
  const sockets: Socket[] = [];
  for (let at = 0; at < 50; at += 1) {
    const socket = connect(server.httpPort, "127.0.0.1").on("error", () => undefined);
    ends.push(() => socket.destroy());
    socket.pause();
    socket.write("GET /v1/leases HTTP/1.1\r\nhost: a\r\n\r\n".repeat(40));
    sockets.push(socket);
  }
  const isStill = async (): Promise<boolean> => {
    const before = requestCount(server, "leases");
    for (let turn = 0; turn < 100; turn += 1) await new Promise((resolve) => setImmediate(resolve));
    return requestCount(server, "leases") === before && before > 0 && (inspected(server).readsRunning ?? 0) === 0;
  };
  while (!(await isStill()));
  assert.ok((inspected(server).unsentBytes ?? 0) <= responseBytesMax);
  await assertEnded(server);
});

test("unread responses of a session are limited, and dropped after a while", async (context) => {
  const { server } = context;
  const session = openStalled(context);
  const stream = call(session, "Session");
  const list = { $case: "listLeases", value: { owner: "", pageSize: 1000, pageToken: "" } } as const;
  const messages = [hello(), ...Array.from({ length: 100 }, () => list)].map((message, at) => ({
    id: BigInt(at + 1),
    message,
  }));
  stream.write(framed(SessionRequest.encode({ messages }).finish()));
  await server.until((messages) => messages.some(({ type }) => type === "watch"));
  const { call: own } = server.messages.find(({ type }) => type === "watch") as { call: number };
  server.watched(own, 20, []);
  await assertBounded(server);
  await assertEnded(server);
  await until("the stream is closed", () => stream.closed, everyTurn);
});

test("a watch whose events are not read gets no more pages, and ends after a while", async (context) => {
  const { server } = context;
  const session = openStalled(context);
  const request = { what: { $case: "prefix", value: "" }, afterRevision: 0n } as const;
  for (let at = 0; at < 20; at += 1) call(session, "Watch").end(framed(WatchRequest.encode(request).finish()));
  const watches = () => server.messages.flatMap((message) => (message.type === "watch" ? [message.call] : []));
  await until("all watches are open", () => watches().length === 20, everyTurn);
  for (const watch of watches()) server.watched(watch, 5, [event(5, { text: metadata })]);
  await until("the events are buffered", () => (inspected(server).unsentBytes ?? 0) >= 20 * metadata.length, everyTurn);
  assert.not.ok(server.messages.some(({ type }) => type === "continueWatch"));
  await assertEnded(server);
  await until(
    "the session and its watches are closed",
    () => session.destroyed && inspected(server).watches === 0,
    everyTurn,
  );
  assert.is(inspected(server).unsentBytes, 0);
});

test("a request must arrive in full before its deadline, even if its bytes keep coming", async (context) => {
  const { server } = context;
  const session = connectHttp2(`http://${server.grpcAddress}`);
  context.ends.push(() => session.destroy());
  for (const method of ["ListLeases", "Watch"]) {
    const stream = call(session, method);
    const ended = new Promise<unknown>((resolve) => {
      stream.on("response", (headers) => resolve(headers["grpc-status"]));
      stream.on("trailers", (headers) => resolve(headers["grpc-status"]));
    });
    let hasEnded = false;
    void ended.then(() => {
      hasEnded = true;
    });
    for (const byte of [0, 0, 0, 1, 0, ...Buffer.alloc(200)]) {
      if (hasEnded) break;
      // Node does not call back for a write on a stream that the server has closed.
      await Promise.race([ended, new Promise((resolve) => stream.write(Buffer.of(byte), resolve))]);
      server.advance(receiveMsMax / 10);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    assert.is(await ended, String(status.DEADLINE_EXCEEDED), method);
  }
});

test("the memory for unfinished requests is limited", async (context) => {
  const { server } = context;
  const { inflightBytesMax } = server.settings.config.node;
  const sessions = Array.from({ length: 4 }, () => connectHttp2(`http://${server.grpcAddress}`));
  context.ends.push(() => {
    for (const session of sessions) session.destroy();
  });
  const begun = framed(Buffer.alloc(16_000)).subarray(0, 15_000);
  for (const session of sessions) {
    session.on("error", () => undefined);
    for (let at = 0; at < 99; at += 1) call(session, at % 2 === 0 ? "ListLeases" : "Session").write(begun);
  }
  await until(
    "all unfinished requests are aborted",
    () => {
      const { unfinishedBytes = 0, unfinishedRequestsAborted = 0 } = inspected(server);
      assert.ok(unfinishedBytes <= inflightBytesMax);
      return unfinishedRequestsAborted >= sessions.length && sessions.every(({ destroyed }) => destroyed);
    },
    everyTurn,
  );
  const { error } = await callUnary((done) => server.native.check({ lock: "a" }, done));
  assert.is(error?.code ?? status.OK, status.OK, "others are served");
});

test.run();
