import { createServer } from "node:http";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { RaftMessage } from "../../../../src/actors/core/messages.ts";
import { logIndex, millis, nodeId, regionId, requestId, term } from "../../../../src/actors/core/scalars.ts";
import type { Settings } from "../../../../src/config/settings.ts";
import { exitCodes, StartError } from "../../../../src/host/io-actor.ts";
import { defaultTimeouts } from "../../../../src/transport/peers/stream.ts";
import { needing } from "../../../support/needs.ts";
import { freePort } from "../../../support/nodes/ports.ts";
import { everyMs, until } from "../../../support/patience.ts";
import { forwardedRequest } from "../../actors/gateway/builders.ts";
import { appendRequest, entries } from "../../actors/raft/build.ts";
import { settingsOf, type TestContext, tracingOn } from "../actor-context.ts";
import {
  configurationDiffers,
  encodedHello,
  encodedItems,
  foreignClient,
  framed,
  host,
  longTimeouts,
  openTunnel,
  rejections,
  start,
} from "../streams.ts";

const test = suite("transport/peers");

const voters = ["a", "b"];

const settings = (node: string, changes: Partial<Settings> & { other: number; port?: number }): Settings => {
  const { other, port = 0, ...rest } = changes;
  const peer = { regionId: regionId("default"), nodeId: nodeId(node === "a" ? "b" : "a"), host, port: other };
  return settingsOf({ node, voters, regionAddress: { host, port }, peers: [peer], ...rest });
};

async function startPair(changes: Partial<Settings> = {}) {
  const portOfB = await freePort();
  const a = await start(settings("a", { other: portOfB }));
  const b = await start(settings("b", { other: a.port, port: portOfB, ...changes }));
  return { a, b, stop: () => Promise.all([a.peers.stop(), b.peers.stop()]) };
}

const message: RaftMessage = { type: "voteResponse", term: term(7), granted: true };
const toA = { type: "send", to: nodeId("a"), message } as const;
const toB = { type: "send", to: nodeId("b"), message } as const;

/** Resolves with the client address of the other node when the link is up. */
async function up({ room }: { room: TestContext<"peers"> }): Promise<string> {
  const { clientAddress } = await room.message("gateway", "link");
  assert.type(clientAddress, "string");
  return clientAddress;
}

test("two nodes connect, and learn each other's client address", async () => {
  const { a, b, stop } = await startPair({ grpcAddress: { host, port: 4711 } });
  assert.is(await up(a), "127.0.0.1:4711");
  assert.is(await up(b), "127.0.0.1:9090");
  await stop();
});

test("the client address has the configured host, also if the other node has opened the connection", async () => {
  const peer = { regionId: regionId("default"), nodeId: nodeId("b"), host: "localhost", port: await freePort() };
  const a = await start(settings("a", { other: peer.port, peers: [peer] }));
  const b = await start(settings("b", { other: a.port }));
  const address = await up(a);
  await Promise.all([a.peers.stop(), b.peers.stop()]);
  assert.is(address, "localhost:9090");
});

test("a node knows where it calls the other, and learns from the other where it is called", async () => {
  const { a, b, stop } = await startPair();
  await Promise.all([up(a), up(b)]);
  assert.equal(a.peers.inspect().addresses, [
    ["b", `${host}:${b.port}`],
    ["a", `${host}:${a.port}`],
  ]);
  await stop();
});

test("messages arrive at the other node unchanged and in order", async () => {
  const { a, b, stop } = await startPair();
  await Promise.all([up(a), up(b)]);
  for (let index = 1; index <= 50; index++) {
    a.peers.receive({ ...toB, message: { type: "timeoutNow", term: term(1), lastIndex: logIndex(index) } });
  }
  const request = {
    requestId: requestId("r"),
    committedAtArrival: logIndex(3),
    operation: { type: "check", lock: "l" },
    bytes: 10,
    budget: millis(12.5),
    attempt: 3,
    gateway: "g",
  } as const;
  a.peers.receive({ type: "forward", to: nodeId("b"), requests: [request] });
  b.peers.receive({
    type: "reply",
    to: nodeId("a"),
    results: [{ requestId: requestId("r"), result: { type: "free" }, attempt: 3 }],
  });
  for (let index = 1; index <= 50; index++) {
    const received = await b.room.message("raft", "received");
    assert.equal([received.from, received.message.lastIndex], ["a", index]);
  }
  assert.equal(await b.room.message("gateway", "forwarded"), { type: "forwarded", from: "a", requests: [request] });
  const results = [{ requestId: "r", result: { type: "free" }, attempt: 3 }];
  assert.equal(await a.room.message("gateway", "replied"), { type: "replied", from: "b", results });
  await stop();
});

test("only a node that exports spans gets the trace context of a request", async () => {
  const request = forwardedRequest("r", { type: "check", lock: "l" });
  const traced = { ...request, trace: "context" };
  for (const [tracing, expected] of [
    [null, request],
    [tracingOn, traced],
  ] as const) {
    const { a, b, stop } = await startPair({ tracing });
    await Promise.all([up(a), up(b)]);
    a.peers.receive({ type: "forward", to: nodeId("b"), requests: [traced] });
    const { requests } = await b.room.message("gateway", "forwarded");
    await stop();
    assert.equal(requests, [expected]);
  }
});

test("nodes with different configurations exchange no messages", async () => {
  const wrong = settingsOf({ node: "b", voters: ["a", "b", "c"] }).config;
  const { a, b, stop } = await startPair({ config: wrong });
  const { ended, close } = foreignClient(a.port, encodedHello(b.room.settings, "a"));
  assert.equal(await ended, configurationDiffers);
  assert.match(rejections(a)[0] ?? "", "the members of region default are a, b, c on b and a, b on others");
  close();
  assert.equal(
    [...a.room.posted, ...b.room.posted].filter(({ message }) => message.type !== "founding"),
    [],
  );
  await stop();
});

test("a node is rejected if its id is unknown, or if it expects another node", async () => {
  const a = await start(settings("a", { other: await freePort() }));
  const cases: [RegExp, Uint8Array][] = [
    [/z is not a member of region default: a, b/, encodedHello(settingsOf({ node: "z", voters }), "a")],
    [/b expected q, but this is a/, encodedHello(settingsOf({ node: "b", voters }), "q")],
  ];
  for (const [expected, bytes] of cases) {
    const { ended, close } = foreignClient(a.port, bytes);
    assert.equal(await ended, configurationDiffers);
    assert.match(rejections(a).at(-1) ?? "", expected);
    close();
  }
  await a.peers.stop();
});

test("nodes reconnect after one of them has restarted", async () => {
  const { a, b } = await startPair();
  await Promise.all([up(a), up(b)]);
  await b.peers.stop();
  assert.is((await a.room.message("gateway", "link")).clientAddress, null);
  const again = await start(b.room.settings);
  await up(a);
  a.peers.receive(toB);
  assert.equal((await again.room.message("raft", "received")).message, message);
  await up(again);
  again.peers.receive(toA);
  assert.equal((await a.room.message("raft", "received")).message, message);
  await Promise.all([a.peers.stop(), again.peers.stop()]);
});

test("a connection that carries nothing is closed at both ends within three seconds, and opened again", async () => {
  const b = await start(settings("b", { other: await freePort() }), defaultTimeouts);
  const tunnel = await openTunnel(b.port);
  const a = await start(settings("a", { other: tunnel.port }), defaultTimeouts);
  await up(a);
  // Longer than a connection without keepalives would last.
  await new Promise((resolve) => setTimeout(resolve, 3_500));
  assert.is(a.room.posted.filter(({ to, message }) => to === "gateway" && message.type === "link").length, 1);
  tunnel.frozen = true;
  assert.is((await a.room.message("gateway", "link")).clientAddress, null);
  await until("the stream is closed", () => b.peers.inspect().streamsOpen === 0, everyMs);
  tunnel.frozen = false;
  await up(a);
  await Promise.all([a.peers.stop(), b.peers.stop()]);
  tunnel.close();
});

test("megabytes arrive without a response from the receiver, so long round trips do not limit throughput", async () => {
  const b = await start(settings("b", { other: await freePort() }));
  const tunnel = await openTunnel(b.port);
  const a = await start(settings("a", { other: tunnel.port }));
  await up(a);
  tunnel.isMute = true;
  const position = { index: logIndex(1), term: term(1) };
  const chunk = { position, chunk: 0, chunks: 1, bytes: new Uint8Array(3 << 20), checksum: 0 };
  a.peers.receive({ ...toB, message: { type: "snapshotRequest", term: term(1), chunk } });
  assert.is((await b.room.message("raft", "received")).message.chunk.bytes.length, 3 << 20);
  await Promise.all([a.peers.stop(), b.peers.stop()]);
  tunnel.close();
});

test("malformed data is rejected and reaches no actor", async () => {
  const portOfB = await freePort();
  const a = await start(settings("a", { other: portOfB }));
  const settingsOfB = settings("b", { other: a.port, port: portOfB });
  const ofB = encodedHello(settingsOfB, "a");
  const garbage: [RegExp, Uint8Array][] = [
    [/not a lockmgr node/, Buffer.from("GET / HTTP/1.1\r\n\r\n")],
    [/not a lockmgr node/, Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")],
    [/not a lockmgr node/, Buffer.alloc(200_000, 255)],
    [/handshake: the bytes end too early/, framed(Buffer.from([10, 2, 8, 1]), true)],
    // The length is enough: the node does not wait for the rest.
    [/a message has 100000 bytes \(maximum 65536\)/, framed(Buffer.alloc(100_000), true).subarray(0, 12)],
  ];
  for (const [expected, bytes] of garbage) {
    const before = rejections(a).length;
    assert.is((await foreignClient(a.port, bytes).ended)?.code, "malformed");
    assert.is(rejections(a).length, before + 1);
    assert.match(rejections(a).at(-1) ?? "", expected);
  }
  // A second handshake, an entry out of order, a message of an unknown kind, text that ends too early.
  const disorder = encodedItems({
    type: "raft",
    message: {
      type: "appendRequest",
      term: term(1),
      previousIndex: logIndex(1),
      previousTerm: term(1),
      entries: [{ index: logIndex(7), term: term(1), command: { type: "noop" } }],
      commitIndex: logIndex(0),
      round: 0,
      digest: null,
    },
  });
  for (const bytes of [ofB, ...disorder, Buffer.from([9]), Buffer.from([1, 200])]) {
    const { ended, socket } = foreignClient(a.port, ofB);
    socket.write(framed(bytes));
    const rejection = await ended;
    assert.is(rejection?.code, "malformed");
    assert.is(rejection?.reason, rejections(a).at(-1), "the sender learns what is wrong");
  }
  assert.equal(a.room.failures, []);
  assert.is(a.room.posted.filter(({ message }) => message.type === "received").length, 0);
  // A foreign client replaces the stream of the real node, which then reconnects.
  const b = await start(settingsOfB);
  await until("the stream is open", () => a.peers.inspect().streamsOpen === 1, everyMs);
  const { ended, close } = foreignClient(a.port, ofB);
  assert.is((await ended)?.code, "replaced");
  close();
  const repeated = setInterval(() => b.peers.receive(toA), 20);
  await a.room.message("raft", "received");
  clearInterval(repeated);
  await Promise.all([a.peers.stop(), b.peers.stop()]);
});

test("a connection without a handshake is closed after a timeout", async () => {
  const a = await start(settings("a", { other: await freePort() }), { ...longTimeouts, helloMs: 100 });
  for (const bytes of [Buffer.alloc(0), Buffer.from("lock"), framed(Buffer.alloc(500), true).subarray(0, 400)]) {
    assert.is((await foreignClient(a.port, bytes).ended)?.code, "noHandshake");
  }
  await a.peers.stop();
});

test("many connections without a handshake do not keep a node from connecting", async () => {
  const a = await start(settings("a", { other: await freePort() }));
  const idle = Array.from({ length: 100 }, () => foreignClient(a.port, Buffer.alloc(0)));
  await idle[35]?.ended;
  const node = foreignClient(a.port, encodedHello(settingsOf({ node: "b", voters }), "a"));
  await node.accepted();
  await until(
    "63 idle connections remain",
    () => idle.filter(({ socket }) => !socket.destroyed).length === 63,
    everyMs,
  );
  for (const { close } of [...idle, node]) close();
  await a.peers.stop();
});

test("a node logs that the program at the address of a peer is not a node", async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, host, resolve));
  const a = await start(settings("a", { other: (server.address() as { port: number }).port }));
  const problem = () => a.room.logged.find(({ msg }) => msg === "peer handshake failed");
  await until("the problem is reported", () => problem() !== undefined, everyMs);
  assert.match(String(problem()?.reason), "the other side is not a lockmgr node");
  await a.peers.stop();
  server.close();
});

needing("IPv6", test)("nodes connect over IPv6", async () => {
  const b = await start(settings("b", { other: await freePort(), regionAddress: { host: "::1", port: 0 } }));
  const peer = { regionId: regionId("default"), nodeId: nodeId("b"), host: "::1", port: b.port };
  const a = await start(settings("a", { other: 0, peers: [peer] }));
  await up(a);
  await Promise.all([a.peers.stop(), b.peers.stop()]);
});

test("an entry that this version cannot read stops the node", async () => {
  // Node b does not run. It would reconnect, and replace the stream that this test opens under its name.
  const a = await start(settings("a", { other: await freePort() }));
  const { ended, socket } = foreignClient(a.port, encodedHello(settingsOf({ node: "b", voters }), "a"));
  const message = appendRequest(1, { entries: entries([1]) });
  const [bytes] = encodedItems({ type: "raft", message }) as [Buffer];
  // After the type of the only command come its absent counter, the flag of its membership, the commit index, the round
  // and the digest, with one byte each.
  bytes[bytes.length - 6] = 99;
  socket.write(framed(bytes));
  await ended;
  assert.match((await a.room.failure()).message, /entry 1: unknown kind of command; this node needs a newer version/);
  await a.peers.stop();
});

test("a node whose port is in use does not start, and the error contains the port", async () => {
  const a = await start(settings("a", { other: await freePort() }));
  try {
    await start(settings("b", { other: a.port, port: a.port }));
    assert.unreachable();
  } catch (error) {
    assert.instance(error, StartError);
    assert.is((error as StartError).exitCode, exitCodes.unavailable);
    assert.match((error as StartError).message, `REGION_PORT ${a.port}: the port is already in use; stop`);
  }
  await a.peers.stop();
});

test("a node without peers listens for connections too", async () => {
  const { peers, port } = await start(settingsOf());
  assert.ok(port > 0);
  peers.receive(toB);
  await peers.stop();
});

test("messages to a peer that does not read are dropped above a limit", async () => {
  const b = await start(settings("b", { other: await freePort() }));
  const tunnel = await openTunnel(b.port);
  const a = await start(settings("a", { other: tunnel.port }));
  await up(a);
  tunnel.isFull = true;
  const position = { index: logIndex(1), term: term(1) };
  const chunk = { position, chunk: 0, chunks: 1, bytes: new Uint8Array(4 << 20), checksum: 0 };
  for (let turn = 0; turn < 20; turn++) {
    a.peers.receive({ ...toB, message: { type: "snapshotRequest", term: term(1), chunk } });
    await new Promise(setImmediate);
  }
  assert.ok(Number(a.peers.inspect().messagesDropped) > 0);
  await Promise.all([a.peers.stop(), b.peers.stop()]);
  tunnel.close();
});

test.run();
