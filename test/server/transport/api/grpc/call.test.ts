// gRPC calls on a real connection: what a service receives, what is counted meanwhile, and how calls end.

import { createHook } from "node:async_hooks";
import { once } from "node:events";
import { type ClientHttp2Session, constants } from "node:http2";
import { connect, type Socket } from "node:net";
import { mock } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { gzipSync } from "node:zlib";
import { status } from "@grpc/grpc-js";
import { pino } from "pino";
import * as assert from "uvu/assert";
import { instant } from "../../../../../src/actors/core/scalars.ts";
import { newAdmission, receiveMsMax } from "../../../../../src/transport/api/admission/admission.ts";
import type { LongCalls } from "../../../../../src/transport/api/admission/long-calls.ts";
import type { GrpcCall, Service } from "../../../../../src/transport/api/grpc/call.ts";
import { grpcError } from "../../../../../src/transport/api/grpc/errors.ts";
import { openGrpcServer } from "../../../../../src/transport/api/grpc/server.ts";
import {
  flags,
  frame,
  frameTypes,
  http2Frame,
  openRawConnection,
  openSession,
  openStream,
  receivedFrameTypes,
  requestHeaders,
} from "../../../../cluster/clients/raw-http2.ts";
import { everyTurn, until } from "../../../../support/patience.ts";
import { suite } from "../../../../support/suite.ts";
import { machine, settings } from "../scripted-gateway.ts";
import { openContext } from "../v1/context.ts";

const test = suite("transport/api/grpc/call");

let stop = async (): Promise<void> => undefined;
test.after.each(() => stop());

/** Serves "/a" with a service that records its events. `onMessage` runs within the handler. */
async function serve(type: Service["type"], onMessage = (_call: GrpcCall): void => undefined) {
  const { config } = settings();
  // Enough for thousands of messages that wait.
  const node = { ...config.node, inflightBytesMax: 4_000_000 };
  const clock = { now: 0 };
  const admission = newAdmission({ ...settings(), config: { ...config, node } }, () => instant(clock.now), machine);
  const events: string[] = [];
  const calls: GrpcCall[] = [];
  const message = (call: GrpcCall, bytes: Buffer): void => {
    events.push(bytes.toString());
    onMessage(call);
  };
  const common = { path: "/a", meter: null, toError: grpcError };
  const service: Service =
    type === "bidiStream"
      ? {
          ...common,
          type,
          serve: (call) => ({ message: (bytes) => message(call, bytes), halfClosed: () => events.push("half-closed") }),
        }
      : { ...common, type, serve: message };
  const { longCalls } = admission.streams;
  const stays: LongCalls["stays"] = (socket, begun) => {
    const call = begun as GrpcCall;
    calls.push(call);
    call.onClose = (code) => events.push(`closed: ${status[code]}`);
    longCalls.stays(socket, call);
  };
  Object.assign(admission.streams, { longCalls: { ...longCalls, stays } });
  const context = { ...openContext().context, admission };
  const services = new Map([["/a", service]]);
  const {
    port,
    connections,
    stop: stopServer,
  } = await openGrpcServer({ ...context, services }, null, pino({ level: "silent" }));
  const session: ClientHttp2Session = await openSession(`127.0.0.1:${port}`);
  stop = () => stopServer(Promise.resolve());
  return { admission, clock, events, calls, port, connections, session };
}

/** Resolves when the server has read everything that was sent before. */
const roundTrip = (session: ClientHttp2Session): Promise<unknown> =>
  once(openStream(session, "/unknown").end(), "response");

const messages = (...texts: readonly string[]): Buffer => Buffer.concat(texts.map((text) => frame(Buffer.from(text))));

test("a paused call gets its next messages when it resumes, and then the end of the request", async () => {
  const { events, calls, session } = await serve("bidiStream", (call) => events.length === 1 && call.pause());
  const empty = Array.from({ length: 3_000 }, () => "");
  openStream(session, "/a").end(messages("a", ...empty));
  await until("the server has an event", () => events.length > 0, everyTurn);
  await roundTrip(session);
  assert.equal(events, ["a"]);
  calls[0]?.resume();
  await until("the call is half-closed", () => events.includes("half-closed"), everyTurn);
  assert.equal(events, ["a", ...empty, "half-closed"]);
});

test("nothing reaches the service after the end of a call", async () => {
  const { events, session } = await serve("bidiStream", (call) =>
    call.abort({ code: status.ABORTED, details: "\ud800" }),
  );
  const [headers] = await once(openStream(session, "/a").end(messages("a", "b")), "response");
  await roundTrip(session);
  assert.equal([headers["grpc-status"], events], [String(status.ABORTED), ["a", "closed: ABORTED"]]);
});

test("a stream whose connection is lost is cancelled, and not half-closed", async () => {
  const { events, calls, session } = await serve("bidiStream");
  openStream(session, "/a").write(messages("a"));
  await until("the server has an event", () => events.length > 0, everyTurn);
  calls[0]?.caller.socket.destroy();
  await until("the server has a second event", () => events.length > 1, everyTurn);
  assert.equal(events, ["a", "closed: CANCELLED"]);
});

test("an error of the protocol ends the calls of its connection", async () => {
  const { events, calls, port } = await serve("bidiStream");
  const socket = openRawConnection(port);
  socket.write(http2Frame(frameTypes.headers, flags.endHeaders, 1, requestHeaders("/a")));
  await until("the call has arrived", () => calls.length > 0, everyTurn);
  // The header table has no entry with this index.
  socket.write(http2Frame(frameTypes.headers, flags.endHeaders, 3, Buffer.of(0xfe)));
  await until("the server has an event", () => events.length > 0, everyTurn);
  assert.equal(events, ["closed: CANCELLED"]);
});

test("half a message counts until the rest arrives", async () => {
  const { admission, events, session } = await serve("bidiStream");
  const message = messages("x".repeat(16_000));
  const stream = openStream(session, "/a");
  stream.write(message.subarray(0, -1));
  await until("the unfinished message is counted", () => admission.memory.unfinished.used() > 14_000, everyTurn);
  stream.write(message.subarray(-1));
  await until("the memory is released", () => admission.memory.unfinished.used() === 0, everyTurn);
  assert.is(events.length, 1);
});

test("other traffic neither hides half a message nor counts as one", async () => {
  const { admission, events, session } = await serve("bidiStream");
  const busy = openStream(session, "/a");
  const half = openStream(session, "/a");
  half.write(messages("x".repeat(16_000)).subarray(0, -1));
  busy.write(messages(...Array.from({ length: 1_000 }, () => "")));
  await until(
    "all events have arrived, and the rest is counted",
    () => events.length === 1_000 && admission.memory.unfinished.used() > 14_000,
    everyTurn,
  );
  half.write("x");
  for (let sent = 0; sent < 1_000; sent += 1) await new Promise((resolve) => session.ping(resolve));
  // Another half shows when the account has been brought up to date.
  busy.write(messages("x".repeat(8_000)).subarray(0, -1));
  await until(
    "the counted memory has shrunk",
    () => admission.memory.unfinished.used() > 0 && admission.memory.unfinished.used() < 8_000,
    everyTurn,
  );
  assert.is(events.length, 1_001);
});

test("streams keep neither the buffers of the socket nor their last messages", async () => {
  const { port, events } = await serve("bidiStream");
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc");
  const buffers = (): number => {
    // The second collection waits until the first has freed its buffers.
    collect();
    collect();
    return process.memoryUsage().arrayBuffers;
  };
  const socket = openRawConnection(port);
  const streams = Array.from({ length: 80 }, (_, at) => 3 + 2 * at);
  for (const id of [1, ...streams])
    socket.write(http2Frame(frameTypes.headers, flags.endHeaders, id, requestHeaders("/a")));
  socket.write(http2Frame(frameTypes.data, 0, 1, frame(Buffer.alloc(900)).subarray(0, 6)));
  const before = buffers();
  for (const [at, id] of streams.entries()) {
    const frames = [
      http2Frame(frameTypes.data, 0, 1, Buffer.of(0)),
      http2Frame(frameTypes.data, 0, id, messages("x".repeat(16_000))),
    ];
    socket.write(Buffer.concat(frames));
    await until("the server has another event", () => events.length > at, everyTurn);
  }
  const growth = buffers() - before;
  assert.ok(growth < 400_000, `${growth} bytes`);
  socket.destroy();
});

test("half a message in a stream of requests has a time limit, and silence has none", async () => {
  const { admission, clock, events, session } = await serve("bidiStream");
  const silent = openStream(session, "/a");
  silent.write(messages("a"));
  await until("the server has an event", () => events.length > 0, everyTurn);
  openStream(session, "/a").write(messages("x".repeat(16_000)).subarray(0, -1));
  await until("the unfinished message is counted", () => admission.memory.unfinished.used() > 0, everyTurn);
  clock.now += receiveMsMax;
  admission.abortOverdue();
  assert.equal(events, ["a", "closed: DEADLINE_EXCEEDED"]);
});

test("a response that its client has cancelled does not count against the connection", async () => {
  const { admission, events, session } = await serve("bidiStream", (call) => call.write(Buffer.alloc(500_000)));
  const cancelled = openStream(session, "/a");
  cancelled.write(messages("a"));
  await once(cancelled, "response");
  cancelled.close(constants.NGHTTP2_CANCEL);
  await until("the call is cancelled", () => events.includes("closed: CANCELLED"), everyTurn);
  // Half a message shows when the account has been brought up to date.
  openStream(session, "/a").write(messages("x".repeat(16_000)).subarray(0, -1));
  await until("the unfinished message is counted", () => admission.memory.unfinished.used() > 0, everyTurn);
  assert.ok(admission.memory.unfinished.used() < 17_000, `${admission.memory.unfinished.used()} bytes`);
});

test("an unread response stays unsent when the deadline passes after the end of its call", async () => {
  let isTaken = false;
  const { calls, session } = await serve("serverStream", (call) => {
    call.write(Buffer.alloc(500_000), () => {
      isTaken = true;
    });
    call.end();
  });
  mock.timers.enable({ apis: ["setTimeout"] });
  try {
    const required = { ":method": "POST", ":path": "/a", "content-type": "application/grpc" };
    const stream = session.request({ ...required, "grpc-timeout": "10S" }).on("error", () => undefined);
    await once(stream.end(messages("a")), "response");
    mock.timers.tick(10_000);
    await roundTrip(session);
    assert.equal([calls.length, isTaken], [1, false]);
    const [trailers] = await once(stream.resume(), "trailers");
    assert.is(trailers["grpc-status"], "0");
    await until("the message is taken", () => isTaken, everyTurn);
  } finally {
    mock.timers.reset();
  }
});

test("tiny messages that wait count with the memory that they take", async () => {
  const { admission, session } = await serve("bidiStream", (call) => call.pause());
  openStream(session, "/a").write(messages(...Array.from({ length: 3_000 }, () => "")));
  await until("the unfinished message is counted", () => admission.memory.unfinished.used() > 0, everyTurn);
  assert.ok(admission.memory.unfinished.used() > 500_000, `${admission.memory.unfinished.used()} bytes`);
});

test("a compressed message is expanded only when its service reads it", async () => {
  const { events, calls, session } = await serve("bidiStream", (call) => events.length === 1 && call.pause());
  const text = "x".repeat(16_000);
  const compressed = frame(gzipSync(text)).fill(1, 0, 1);
  let expanded = 0;
  const hook = createHook({ init: (_id, type) => type === "ZLIB" && expanded++ }).enable();
  try {
    const required = { ":method": "POST", ":path": "/a", "content-type": "application/grpc" };
    const stream = session.request({ ...required, "grpc-encoding": "gzip" }).on("error", () => undefined);
    stream.end(Buffer.concat(Array.from({ length: 100 }, () => compressed)));
    await until("the server has an event", () => events.length > 0, everyTurn);
    await roundTrip(session);
    assert.is(expanded, 1);
  } finally {
    hook.disable();
  }
  calls[0]?.resume();
  await until("the call is half-closed", () => events.includes("half-closed"), everyTurn);
  assert.is(events.filter((event) => event === text).length, 100);
});

for (const type of ["serverStream", "bidiStream"] as const) {
  test(`a call ends at its deadline (${type})`, async () => {
    const { events, calls, session } = await serve(type);
    const required = { ":method": "POST", ":path": "/a", "content-type": "application/grpc" };
    mock.timers.enable({ apis: ["setTimeout"] });
    try {
      const stream = session.request({ ...required, "grpc-timeout": "20S" }).on("error", () => undefined);
      await until("the call has arrived", () => calls.length > 0, everyTurn);
      // The wall clock does not reach the deadline.
      mock.timers.tick(20_000);
      const [headers] = await once(stream, "response");
      assert.equal([headers["grpc-status"], events], ["4", ["closed: DEADLINE_EXCEEDED"]]);
    } finally {
      mock.timers.reset();
    }
  });
}

test("no reset follows a status, because HAProxy would drop the status", async () => {
  const { port, session } = await serve("bidiStream", (call) => call.abort({ code: status.NOT_FOUND, details: "" }));
  const socket = openRawConnection(port);
  const received = receivedFrameTypes(socket);
  socket.write(http2Frame(frameTypes.headers, flags.endHeaders, 1, requestHeaders("/a")));
  socket.write(http2Frame(frameTypes.data, 0, 1, messages("a")));
  await until("the headers have arrived", () => received.includes(frameTypes.headers), everyTurn);
  await roundTrip(session);
  socket.write(http2Frame(frameTypes.ping, 0, 0, Buffer.alloc(8)));
  await until("a ping has arrived", () => received.includes(frameTypes.ping), everyTurn);
  assert.not.ok(received.includes(frameTypes.resetStream));
});

test("a client may answer a ping minutes late, because the ping waits behind a large download", async () => {
  const { port, calls } = await serve("serverStream");
  mock.timers.enable({ apis: ["setTimeout"] });
  try {
    const socket = openRawConnection(port);
    const received = receivedFrameTypes(socket);
    socket.write(http2Frame(frameTypes.headers, flags.endHeaders, 1, requestHeaders("/a")));
    await until("the call has arrived", () => calls.length > 0, everyTurn);
    mock.timers.tick(30_000);
    await until("a ping has arrived", () => received.includes(frameTypes.ping), everyTurn);
    mock.timers.tick(590_000);
    calls[0]?.write(Buffer.of(1));
    await until(
      "data has arrived, or the socket is closed",
      () => received.includes(frameTypes.data) || socket.closed,
      everyTurn,
    );
    assert.not.ok(socket.closed);
    mock.timers.tick(10_000);
    await until("the socket is closed", () => socket.closed, everyTurn);
  } finally {
    mock.timers.reset();
  }
});

test("a connection ends after 20 s without a preface and after 10 minutes without a call, but not in a call", async () => {
  mock.timers.enable({ apis: ["setInterval"] });
  try {
    const { port, calls, connections, session } = await serve("bidiStream");
    openStream(session, "/a");
    connect(port, "127.0.0.1")
      .on("error", () => undefined)
      .resume();
    // This client ignores the request to close.
    const idle = Object.assign(openRawConnection(port), { allowHalfOpen: true });
    const received = receivedFrameTypes(idle);
    await until(
      "the call, the connections and the settings have arrived",
      () => calls.length > 0 && connections() === 3 && received.includes(frameTypes.settings),
      everyTurn,
    );
    const after = async (ms: number) => {
      mock.timers.tick(ms);
      for (let trips = 0; trips < 3; trips += 1) await roundTrip(session);
      return [connections(), received.includes(frameTypes.goaway)];
    };
    assert.equal(await after(0), [3, false]);
    assert.equal(await after(19_900), [3, false]);
    assert.equal(await after(100), [2, false]);
    assert.equal(await after(579_900), [2, false]);
    assert.is((await after(100))[1], true);
    assert.equal(await after(30_000), [1, true]);
    idle.destroy();
  } finally {
    await stop();
    stop = async () => undefined;
    mock.timers.reset();
  }
});

test("new connections go before a call", async () => {
  const { admission, calls, port, session } = await serve("bidiStream");
  await roundTrip(session);
  await until("accepting has no priority", () => !admission.eventLoop.acceptPriority.isAccepting, everyTurn);
  const callsBefore: number[] = [];
  const accepted = admission.eventLoop.acceptPriority.accepted.bind(admission.eventLoop.acceptPriority);
  admission.eventLoop.acceptPriority.accepted = () => {
    callsBefore.push(calls.length);
    accepted();
  };
  const sockets = Array.from({ length: 20 }, () => connect(port, "127.0.0.1"));
  await once(sockets[0] as Socket, "connect");
  openStream(session, "/a").write(messages("a"));
  await until("the call has arrived", () => calls.length > 0, everyTurn);
  for (const socket of sockets) socket.destroy();
  assert.equal(callsBefore, Array(20).fill(0));
});

test.run();
