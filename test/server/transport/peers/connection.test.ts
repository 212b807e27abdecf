// The link to one address: it reconnects without limit, rejects wrong nodes, and counts only unsent bytes as pending.

import { type AddressInfo, createServer, type Socket } from "node:net";
import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, nodeId, regionId, term } from "../../../../src/actors/core/scalars.ts";
import { openLink } from "../../../../src/transport/peers/connection.ts";
import { helloTo, newVetting, type PeerIdentity } from "../../../../src/transport/peers/handshake.ts";
import { decodeHello, encodeAnswer, type Hello, messageBytesMax } from "../../../../src/transport/peers/protocol.ts";
import { readMessages } from "../../../../src/transport/peers/stream.ts";
import { freePort } from "../../../support/nodes/ports.ts";
import { everyMs, until } from "../../../support/patience.ts";
import { settingsOf } from "../actor-context.ts";
import { host, longTimeouts } from "../streams.ts";

const test = suite("transport/peers connection");

const region = regionId("default");
const ofA = settingsOf({ node: "a", voters: ["a", "b"] });
const identity: PeerIdentity = { membership: null, since: { index: logIndex(0), term: term(0) }, directory: null };
const ours = helloTo({ regionId: region, nodeId: nodeId("b") }, ofA, identity);
const theirs = helloTo(
  { regionId: region, nodeId: nodeId("a") },
  settingsOf({ node: "b", voters: ["a", "b"] }),
  identity,
);
const vetting = newVetting(ofA, () => identity, { onFounders: () => undefined, onReturned: () => undefined });

/** A server that responds to every handshake with `response`, and reads everything else. */
async function listen(response: Hello, port = 0) {
  const handshakes: Hello[] = [];
  const sockets: Socket[] = [];
  let messages = 0;
  let left = 0;
  const server = createServer((socket) => {
    sockets.push(socket);
    readMessages(socket, {
      bytesMax: () => messageBytesMax,
      onMessage: (message) => {
        if (messages++ > 0) return;
        handshakes.push(decodeHello(message));
        socket.write(encodeAnswer({ type: "hello", hello: response }));
      },
      onError: (error) => socket.destroy(error),
    });
    socket.on("error", () => undefined);
    socket.on("close", () => left++);
  });
  await new Promise<void>((resolve) => server.listen(port, host, resolve));
  const close = () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  const { port: bound } = server.address() as AddressInfo;
  return { port: bound, handshakes, messages: () => messages, left: () => left, close };
}

/** A link, and its `up` and `down` events. */
function dial(port: number) {
  const events: string[] = [];
  const link = openLink({
    address: { host, port },
    name: "b",
    certificates: null,
    hello: () => ours,
    check: (hello) => vetting.check(hello, ours),
    onItems: () => undefined,
    onAsked: () => undefined,
    timeouts: longTimeouts,
    log: pino({ level: "silent" }),
    onUp: () => events.push("up"),
    onDown: () => events.push("down"),
  });
  return { link, events };
}

test("a link keeps trying to connect after many failures", async () => {
  const port = await freePort();
  let attempts = 0;
  const refusing = createServer((socket) => {
    attempts++;
    socket.destroy();
  });
  await new Promise<void>((resolve) => refusing.listen(port, host, resolve));
  const { link, events } = dial(port);
  await until("six attempts are made", () => attempts >= 6, everyMs);
  await new Promise((resolve) => refusing.close(resolve));
  const other = await listen(theirs, port);
  await until("the link has an event", () => events.length > 0, everyMs);
  assert.equal(events, ["up"]);
  await link.close();
  other.close();
});

test("a link is not used if the other node has a wrong id or different settings", async () => {
  const wrong: Partial<Hello>[] = [{ nodeId: nodeId("c") }, { digestEntries: 7 }, { clusterId: "another" }];
  for (const change of wrong) {
    const other = await listen({ ...theirs, ...change });
    const { link, events } = dial(other.port);
    await until("a handshake has arrived", () => other.handshakes.length > 0, everyMs);
    await until(
      "a connection has ended, or the link has an event",
      () => other.left() > 0 || events.length > 0,
      everyMs,
    );
    assert.equal([events, link.inspect().up], [[], false], JSON.stringify(change));
    await link.close();
    other.close();
  }
});

test("sent messages do not count as pending", async () => {
  const other = await listen(theirs);
  const { link, events } = dial(other.port);
  await until("the link has an event", () => events.length > 0, everyMs);
  for (let turn = 1; turn <= 20; turn++) {
    link.send({ type: "raft", message: { type: "timeoutNow", term: term(1), lastIndex: logIndex(turn) } });
    await new Promise(setImmediate);
  }
  await until("the messages have arrived", () => other.messages() > 20, everyMs);
  await until("no bytes are pending", () => link.inspect().pendingBytes === 0, everyMs);
  assert.is(link.inspect().dropped, 0);
  await link.close();
  other.close();
});

test.run();
