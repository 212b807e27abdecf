// Builders for tests of connections between nodes: nodes on real sockets, foreign clients, and a proxy between two
// nodes.

import { connect, createServer, type Socket } from "node:net";
import type { Inbox } from "../../../src/actors/core/actor.ts";
import { instant, logIndex, nodeId, term } from "../../../src/actors/core/scalars.ts";
import { founding } from "../../../src/actors/founding/receive.ts";
import type { Settings } from "../../../src/config/settings.ts";
import { Writer } from "../../../src/host/codec/bytes.ts";
import { helloTo } from "../../../src/transport/peers/handshake.ts";
import { startPeers } from "../../../src/transport/peers/peers.ts";
import {
  type Answer,
  decodeAnswer,
  decodeItems,
  encodeHello,
  type Hello,
  helloBytesMax,
  newPeerMessages,
  type PeerItem,
} from "../../../src/transport/peers/protocol.ts";
import {
  defaultTimeouts,
  lengthBytes,
  type PeerTimeouts,
  readMessages,
  takeMessage,
} from "../../../src/transport/peers/stream.ts";
import { everyMs, patienceMs, until } from "../../support/patience.ts";
import { type TestContext, testContext } from "./actor-context.ts";

export const host = "127.0.0.1";

/** Timeouts that do not fail on a slow machine. */
export const longTimeouts: PeerTimeouts = {
  ...defaultTimeouts,
  helloMs: patienceMs,
  idleMs: patienceMs,
  responseMs: patienceMs,
};

const noEntry = { index: logIndex(0), term: term(0) };

/**
 * `peers` with the founding actor, which has listened long enough at once. `isLoaded`: raft has loaded an empty log.
 * `isBlank`: nothing was written to the log.
 */
export async function start(of: Settings, timeouts = longTimeouts, { isLoaded = true, isBlank = true } = {}) {
  const room = testContext<"peers">(of);
  const state = founding.start(of.config);
  const tell = (message: Inbox<"founding">): void => {
    for (const effect of founding.receive(state, message, instant(0))) {
      if (effect.type !== "send") tell({ type: "timeout", timer: "listen" });
      else if (effect.to === "peers") peers.receive(effect.message);
      else if (effect.message.type === "readLog") tell({ type: "logRead", ticket: effect.message.ticket, isBlank });
      else if (effect.to !== "clients") room.post(effect.to as never, effect.message as never);
    }
  };
  const post: typeof room.post = (to, message) =>
    to === "founding" ? queueMicrotask(() => tell(message as never)) : room.post(to, message);
  const peers = await startPeers({ ...room, post }, timeouts);
  if (isLoaded)
    peers.receive({ type: "members", membership: null, since: noEntry, directory: `disk of ${of.nodeName}` });
  return { room, peers, port: Number(peers.inspect().port) };
}

/** The error that a rejected node receives, whatever the difference is. */
export const configurationDiffers: Answer = {
  type: "rejection",
  code: "configurationDiffers",
  reason: "the cluster configuration differs; see the log of the node that rejected the connection",
};

/** The reasons for which a node has rejected connections, from its log. */
export const rejections = ({ room }: { readonly room: Pick<TestContext<"peers">, "logged"> }): string[] =>
  room.logged.filter(({ msg }) => msg === "peer connection rejected").map(({ reason }) => String(reason));

/** The first message of a node with these settings to a node of its region. */
export function encodedHello(from: Settings, to: string, changes: Partial<Hello> = {}): Uint8Array {
  const { regionId } = from.config.cluster;
  const hello = helloTo({ regionId, nodeId: nodeId(to) }, from, { membership: null, since: noEntry, directory: null });
  return encodeHello({ ...hello, ...changes });
}

/** The messages that contain these items, without their lengths. */
export function encodedItems(...items: readonly PeerItem[]): readonly Buffer[] {
  const messages = newPeerMessages();
  for (const item of items) messages.add(item);
  return messages.take().map((message) => Buffer.from(message.subarray(lengthBytes)));
}

/** These bytes as a message, ready to be sent. `isFirst`: on its connection. */
export function framed(bytes: Uint8Array, isFirst = false): Uint8Array {
  const writer = new Writer();
  writer.copy(bytes);
  return takeMessage(writer, isFirst);
}

/** A connection to a node from a client that is not a node. It sends `first` as it is. */
export function foreignClient(port: number, first: Uint8Array, socket = connect(port, host)) {
  const answers: Answer[] = [];
  readMessages(socket, {
    bytesMax: () => helloBytesMax,
    onMessage: (message) => {
      const isFirst = answers.length === 0;
      const received = isFirst
        ? [decodeAnswer(message)]
        : decodeItems(message).filter(({ type }) => type === "rejection");
      answers.push(...(received as Answer[]));
      if (answers.at(-1)?.type === "rejection") socket.end();
    },
    onError: (error) => socket.destroy(error),
  });
  socket.on("error", () => undefined);
  socket.write(first);
  // Without this, a test whose connection should be closed would not end if it stayed open.
  const late = setTimeout(() => socket.destroy(), patienceMs);
  socket.on("close", () => clearTimeout(late));
  return {
    socket,
    /** Resolves when the node has accepted the handshake. */
    accepted: () => until("the handshake is accepted", () => answers[0]?.type === "hello", everyMs),
    /** Resolves when the connection is closed, with the rejection if there was one. */
    ended: new Promise<Extract<Answer, { type: "rejection" }> | null>((resolve) => {
      socket.on("close", () => {
        const last = answers.at(-1);
        resolve(last?.type === "rejection" ? last : null);
      });
    }),
    close: () => socket.destroy(),
  };
}

/**
 * A proxy between two nodes. `frozen` discards all traffic, `isMute` only traffic to the connecting node, and `isFull`
 * reads nothing from the connecting node. None of them closes a connection.
 */
export async function openTunnel(target: number, port = 0) {
  const sockets: Socket[] = [];
  const tunnel = { port: 0, frozen: false, isMute: false, isFull: false, close: () => undefined };
  const server = createServer((near) => {
    const far = connect(target, host);
    sockets.push(near, far);
    near
      .on("error", () => undefined)
      .on("data", (bytes) => {
        if (tunnel.isFull) near.pause();
        else if (!tunnel.frozen) far.write(bytes);
      });
    far.on("error", () => undefined).on("data", (bytes) => tunnel.frozen || tunnel.isMute || near.write(bytes));
  });
  await new Promise<void>((resolve) => server.listen(port, host, resolve));
  tunnel.port = (server.address() as { port: number }).port;
  tunnel.close = () => {
    for (const socket of sockets) socket.destroy();
    server.close();
  };
  return tunnel;
}

/** Blocks this thread, as a pause of the process would. */
export const pauseThread = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
