// Accepts connections from other nodes. A connection must start with the handshake of a known node with the same
// configuration. Otherwise it is rejected. Only a node that knows the id of the cluster gets the reason, because the
// other side may be an attacker. All messages are validated before an actor receives them.

import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import type { Logger } from "pino";
import type { NodeId } from "../../actors/core/scalars.ts";
import type { Address } from "../../config/settings.ts";
import { UnknownEntryError } from "../../host/codec/errors.ts";
import { listen, trackConnections } from "../../host/listen.ts";
import { limitLines } from "../../host/logger.ts";
import { newSilenceTimer } from "../../host/silence-timer.ts";
import { remoteAuthorityOf, remoteHostOf } from "../../system/hosts.ts";
import type { Certificates } from "../security/certificates.ts";
import { newMixedServer, newServer } from "../security/tls.ts";
import { type Chain, certificatesOf } from "../security/trust.ts";
import { newOutgoing, type Outgoing } from "./outgoing.ts";
import {
  type Answer,
  decodeHello,
  decodeItems,
  encodeAnswer,
  encodeRejection,
  type Hello,
  helloBytesMax,
  messageBytesMax,
  type PeerItem,
  type RejectionCode,
} from "./protocol.ts";
import { keepAlive, type PeerTimeouts, readMessages } from "./stream.ts";

export interface PeerServer {
  /** The port it listens on. If the setting is 0, the operating system has chosen one. */
  readonly port: number;
  /** Rejects the streams of nodes for which `check` returns a reason. */
  readonly recheck: (check: (theirs: Hello, certificates: Chain) => string | null) => void;
  readonly inspect: () => { readonly open: number; readonly refused: number; readonly clearText: number };
  readonly close: () => void;
}

interface PeerServerOptions {
  readonly address: Address;
  /** Null: without TLS. */
  readonly certificates: Certificates | null;
  /** Whether connections without TLS are accepted although there are certificates. */
  readonly isTlsOptional?: boolean;
  readonly timeouts: PeerTimeouts;
  readonly log: Logger;
  /** Until this returns true, connections are rejected, and the other nodes try again. */
  readonly isReady: () => boolean;
  /** May delay a handshake. It then resolves with a final answer that begins no stream, or with null to go on. */
  readonly intercept: (theirs: Hello, certificates: Chain, host: string) => Promise<Answer | null> | null;
  /** The response to a handshake, or the reason why the other node is rejected. */
  readonly responseTo: (theirs: Hello, certificates: Chain, host: string) => Hello | string;
  /** Whether the other node belongs, or has belonged, to this cluster. */
  readonly isAcquainted: (theirs: Hello, certificates: Chain) => boolean;
  /** Whether this node belongs to a cluster. Everyone may know this, so that no node creates another. */
  readonly hasCluster: () => boolean;
  readonly onItems: (from: NodeId, items: readonly PeerItem[]) => void;
  /** A stream was accepted, and ended. This node can also send on it. */
  readonly onUp: (theirs: Hello, stream: Stream) => void;
  readonly onDown: (from: NodeId, stream: Stream) => void;
  /** Called for a log entry that this version cannot read. */
  readonly onUnreadableEntry: (error: Error) => void;
}

/** An accepted connection, as a way to the other node. */
export interface Stream extends Pick<Outgoing, "send"> {
  /** The host that it comes from. */
  readonly host: string;
}

/** Rejects a connection. `logged` is for the log of this node, in case the other side must not receive it. */
type Reject = (code: RejectionCode, reason: string, logged?: string) => void;

/** How many connections without a valid handshake are open. Nodes send theirs at once, so the oldest is closed. */
const strangersMax = 64;
/** How many characters of the reason for a rejection are logged. */
const reasonShown = 1_000;
const configurationDiffers = "the cluster configuration differs; see the log of the node that rejected the connection";
/** The same for a caller without data, whose configuration may be right. */
const notAcceptedYet =
  "the cluster does not accept this node yet; if it has lost its data, the leader replaces it. If this lasts, see the log of the node that rejected the connection";

export async function openServer(options: PeerServerOptions): Promise<PeerServer> {
  const { address, certificates, timeouts, log, intercept } = options;
  const { isReady, responseTo, isAcquainted, hasCluster, onItems, onUp, onDown, onUnreadableEntry } = options;
  /** The newest stream of each node. */
  const streams = new Map<NodeId, { readonly theirs: Hello; readonly socket: Socket; readonly reject: Reject }>();
  /** Connections without a valid handshake, by their addresses. The oldest is the first. */
  const strangers = new Map<string, () => void>();
  let refused = 0;
  const logStranger = limitLines(log);
  const told = (theirs: Hello, socket: Socket, reason: string): string => {
    if (isAcquainted(theirs, certificatesOf(socket))) return reason;
    return theirs.uid === null && hasCluster() ? notAcceptedYet : configurationDiffers;
  };
  const refusalCode = (): RejectionCode => (hasCluster() ? "hasCluster" : "configurationDiffers");

  function accept(socket: Socket): void {
    // Its certificate is revoked or not trusted. It may have sent a handshake already, which must not be read.
    if (socket.destroyed) return;
    const peer = remoteAuthorityOf(socket);
    const host = remoteHostOf(socket);
    let from: NodeId | null = null;
    let stream: (Stream & Outgoing) | null = null;
    let isOver = false;
    let isIntercepted = false;
    let timer = newSilenceTimer(timeouts.helloMs, () =>
      reject("noHandshake", `no handshake within ${timeouts.helloMs} ms`),
    );

    function end(): void {
      if (isOver) return;
      isOver = true;
      timer.stop();
      if (from === null || stream === null) return;
      if (streams.get(from)?.reject === reject) streams.delete(from);
      stream.use(null);
      onDown(from, stream);
    }

    function reject(code: RejectionCode, reason: string, logged = reason): void {
      if (isOver) return;
      end();
      refused++;
      const isStranger = from === null && code !== "configurationDiffers" && code !== "hasCluster";
      const details = { peer: from, from: peer, reason: logged.slice(0, reasonShown) };
      if (isStranger) logStranger(details, "peer connection rejected");
      else log.warn(details, "peer connection rejected");
      sendLast((from === null ? encodeAnswer : encodeRejection)({ type: "rejection", code, reason }));
    }

    function sendLast(message: Uint8Array): void {
      socket.write(message);
      // A node closes the connection when it has read this. Closing it here at once could discard the rejection.
      timer = newSilenceTimer(timeouts.closeMs, () => socket.destroy());
    }

    function receiveHandshake(message: Buffer): void {
      if (!isReady()) return reject("noHandshake", "this node is starting");
      const theirs = decodeHello(message);
      const answer = intercept(theirs, certificatesOf(socket), host);
      if (answer === null) return respond(theirs);
      isIntercepted = true;
      void answer.then((last) => {
        isIntercepted = false;
        if (isOver) return;
        if (last === null) return respond(theirs);
        if (last.type === "hello") refused++;
        end();
        sendLast(encodeAnswer(last));
      });
    }

    function respond(theirs: Hello): void {
      const ours = responseTo(theirs, certificatesOf(socket), host);
      if (typeof ours === "string") return reject(refusalCode(), told(theirs, socket, ours), ours);
      timer.stop();
      strangers.delete(peer);
      socket.write(encodeAnswer({ type: "hello", hello: ours }));
      keepAlive(socket, timeouts);
      from = theirs.nodeId;
      const older = streams.get(from);
      streams.set(from, { theirs, socket, reject });
      stream = { ...newOutgoing(log, from), host };
      stream.use(socket);
      onUp(theirs, stream);
      older?.reject("replaced", "replaced by a newer stream of the same node");
    }

    readMessages(socket, {
      bytesMax: () => (from === null ? helloBytesMax : messageBytesMax),
      onMessage: (message) => {
        if (isOver || isIntercepted) return;
        if (from === null) receiveHandshake(message);
        else onItems(from, decodeItems(message));
      },
      onError: (error) => {
        if (error instanceof UnknownEntryError && from !== null) onUnreadableEntry(error);
        reject("malformed", error.message);
      },
    });
    // An error is followed by `close`.
    socket.on("error", () => undefined);
    socket.on("close", () => {
      end();
      timer.stop();
    });
    strangers.set(peer, () => {
      reject("noHandshake", "too many connections without a handshake");
      socket.destroy();
    });
  }

  /** Counts a connection from its beginning, which is before `accept` if there is a TLS handshake. */
  function limitStrangers(socket: Socket): void {
    const peer = remoteAuthorityOf(socket);
    strangers.set(peer, () => socket.destroy());
    socket.once("close", () => strangers.delete(peer));
    for (const [oldest, close] of strangers) {
      if (strangers.size <= strangersMax) break;
      close();
      strangers.delete(oldest);
    }
  }

  const mutual = { rejectUnauthorized: true, handshakeTimeout: timeouts.helloMs };
  const server =
    certificates !== null && options.isTlsOptional
      ? newMixedServer(certificates, mutual, accept)
      : newServer(certificates, mutual, accept);
  server.prependListener("connection", limitStrangers);
  const sockets = trackConnections(server);
  const port = await listen(server, address, "REGION_PORT");
  server.on("error", ({ message }) => log.warn({ reason: message }, "cannot accept a peer connection"));
  return {
    port,
    recheck: (check) => {
      for (const { theirs, socket, reject } of [...streams.values()]) {
        const reason = check(theirs, certificatesOf(socket));
        if (reason !== null) reject(refusalCode(), told(theirs, socket, reason), reason);
      }
    },
    inspect: () => ({
      open: streams.size,
      refused,
      clearText: [...streams.values()].filter(({ socket }) => !(socket instanceof TLSSocket)).length,
    }),
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
