// The stream that this node opens to one address. It connects, exchanges handshakes, and reconnects when the stream
// ends, until the link is closed.

import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import type { Logger } from "pino";
import type { NodeId } from "../../actors/core/scalars.ts";
import type { Address } from "../../config/settings.ts";
import { newSilenceTimer } from "../../host/silence-timer.ts";
import { addressesInTurn, lookupOption } from "../../system/names.ts";
import { type Certificates, isClearText } from "../security/certificates.ts";
import { openConnection } from "../security/tls.ts";
import { type Chain, certificatesOf } from "../security/trust.ts";
import { newOutgoing } from "./outgoing.ts";
import type { Ends } from "./own-address.ts";
import {
  decodeAnswer,
  decodeItems,
  encodeHello,
  type Hello,
  helloBytesMax,
  messageBytesMax,
  type PeerItem,
  type Rejection,
  type RejectionCode,
} from "./protocol.ts";
import { keepAlive, type PeerTimeouts, readMessages } from "./stream.ts";

export interface Link {
  readonly send: (item: PeerItem) => void;
  /** Closes the stream, because another one leads to the same node. Reconnects after `wake`, or after `restMs`. */
  readonly rest: () => void;
  readonly wake: () => void;
  readonly isUp: () => boolean;
  readonly inspect: () => {
    readonly up: boolean;
    readonly isClearText: boolean;
    readonly resting: boolean;
    readonly dropped: number;
    readonly pendingBytes: number;
  };
  /** Sends all pending messages, then closes the stream. */
  readonly close: () => Promise<void>;
}

interface LinkOptions {
  readonly address: Address;
  /** The other node, for the log. */
  readonly name: string;
  /** The handshake of this node. It changes when the node joins a cluster. */
  readonly hello: () => Hello;
  /** Null: without TLS. */
  readonly certificates: Certificates | null;
  /** Whether it connects without TLS if the other node has none. A certificate that is wrong never causes that. */
  readonly isTlsOptional?: boolean;
  /** Returns what is wrong with the handshake of the other node, or null. */
  readonly check: (theirs: Hello, certificates: Chain) => string | null;
  readonly timeouts: PeerTimeouts;
  readonly log: Logger;
  readonly onUp: (theirs: Hello, ends: Ends) => void;
  /** The other node uses this stream as well if it has none of its own. */
  readonly onItems: (from: NodeId, items: readonly PeerItem[]) => void;
  readonly onDown: () => void;
  /** An attempt has shown whether a cluster is at this address, or that nothing can be reached there. */
  readonly onAsked: (isRejectedByCluster: boolean) => void;
}

/** Why a connection has ended: the code with which it was rejected, or what this node has found. */
type Ending = RejectionCode | "notAccepted" | "unreachable";

export const peerLacksTls =
  "the other node does not use TLS: give it a certificate, or set PEER_TLS_MODE=optional here until it has one";

const redialMs = { min: 50, max: 1_000, afterRejection: 5_000 } as const;
/** A stream that has lasted this long resets the backoff. */
const steadyMs = 5_000;
/** How often a resting link checks whether its address leads to another node by now. */
const restMs = 60_000;

export function openLink(options: LinkOptions): Link {
  const { address, name, certificates, hello, check, timeouts, log, onUp, onItems, onDown, onAsked } = options;
  /** The current attempt to connect, or the connection. Null between two attempts. */
  let socket: Socket | null = null;
  /** When the handshake succeeded, if it has. */
  let upAt: number | null = null;
  const outgoing = newOutgoing(log, name);
  let closed = false;
  let resting = false;
  let redial: NodeJS.Timeout | undefined;
  let failures = 0;
  let lastProblem: string | null = null;
  const nextAddresses = addressesInTurn(address.host);

  function dial(proof: Certificates | null = certificates, addresses = nextAddresses()): void {
    // If a name has several addresses, Node would wait only 250 ms for each. That is too short between distant regions.
    const autoSelectFamilyAttemptTimeout = Math.ceil(timeouts.helloMs / 2);
    const target = { ...address, noDelay: true, lookup: lookupOption(addresses), autoSelectFamilyAttemptTimeout };
    const attempt = openConnection(proof, target, () => attempt.write(encodeHello(hello())));
    socket = attempt;
    let reason = "the peer closed the connection";
    let ending: Ending = "unreachable";
    let lacksTls = false;

    function fail(why: string, how: Ending = "unreachable"): void {
      reason = why;
      ending = how;
      attempt.destroy();
    }

    const late = `no response to the handshake within ${timeouts.helloMs} ms`;
    const warnOfLookup = (): void => log.warn({ peer: name }, "still resolving the name of the peer");
    let handshakeTimer = lastProblem === null ? newSilenceTimer(timeouts.helloMs, warnOfLookup) : undefined;
    // The limit begins after the look-up. If that fails, so does the socket.
    addresses.then(
      () => {
        handshakeTimer?.stop();
        if (!attempt.destroyed) handshakeTimer = newSilenceTimer(timeouts.helloMs, () => fail(late));
      },
      () => undefined,
    );

    let from: NodeId | null = null;

    function onRejection(rejection: Rejection): void {
      // A newer stream is probably another link of this node, which closes this one as soon as it is up. Until then,
      // the other node counts as connected.
      if (rejection.code === "replaced") reason = rejection.reason;
      else fail(rejection.reason, rejection.code);
    }

    function receive(message: Buffer): void {
      if (attempt.destroyed) return;
      if (from !== null) {
        const items = decodeItems(message);
        for (const item of items) if (item.type === "rejection") onRejection(item);
        return onItems(from, items);
      }
      const answer = decodeAnswer(message);
      if (answer.type === "rejection") return onRejection(answer);
      const difference = check(answer.hello, certificatesOf(attempt));
      if (difference !== null) return fail(difference, "notAccepted");
      handshakeTimer?.stop();
      keepAlive(attempt, timeouts);
      from = answer.hello.nodeId;
      outgoing.use(attempt);
      connected(answer.hello, attempt);
    }

    readMessages(attempt, {
      bytesMax: () => (from === null ? helloBytesMax : messageBytesMax),
      onMessage: receive,
      onError: ({ message }) => fail(message, "configurationDiffers"),
    });
    attempt.on("error", (error) => {
      // If a name has several addresses, there is an error for each.
      reason = error instanceof AggregateError ? error.errors.join(", ") : error.message;
      lacksTls = from === null && isClearText(error);
      if (lacksTls) reason = peerLacksTls;
      if (lacksTls || isTlsError(error)) ending = "configurationDiffers";
    });
    attempt.on("end", () => {
      if (proof === null && from === null) reason += ` without a response; if it uses TLS, this node needs TLS too`;
      attempt.destroy();
    });
    attempt.on("close", () => {
      handshakeTimer?.stop();
      // This attempt has not asked the other node anything, so it must not count as an answer.
      if (lacksTls && options.isTlsOptional && !closed) dial(null, addresses);
      else disconnected(reason, ending);
    });
  }

  function connected(theirs: Hello, { localAddress, remoteAddress }: Ends): void {
    resting = false;
    upAt = performance.now();
    lastProblem = null;
    log.info({ peer: name, nodeId: theirs.nodeId }, "peer connected");
    if (certificates !== null && !(socket instanceof TLSSocket))
      log.warn({ peer: name }, "peer has no TLS: the traffic with it is in clear text");
    onUp(theirs, { localAddress, remoteAddress });
    onAsked(false);
  }

  function disconnected(reason: string, ending: Ending): void {
    const isRejected = ending === "configurationDiffers" || ending === "hasCluster";
    const isRejection = isRejected || ending === "notAccepted";
    socket = null;
    outgoing.use(null);
    if (upAt !== null) {
      if (performance.now() - upAt > steadyMs) failures = 0;
      upAt = null;
      onDown();
    }
    if (closed) return;
    // A node that is still starting does not know yet whether it has a cluster.
    if (ending !== "noHandshake") onAsked(ending === "hasCluster");
    if (resting) return dialAfter(restMs);
    // An unreachable peer is logged once, although the reason can differ between attempts.
    const problem = isRejection ? reason : "unreachable";
    if (problem !== lastProblem)
      log.warn({ peer: name, reason }, isRejection ? "peer handshake failed" : "peer unreachable");
    lastProblem = problem;
    const backoffMs = Math.min(redialMs.max, redialMs.min * 2 ** failures++) * (1 + Math.random() / 4);
    // A node that this one does not accept may start again without its data, and must then be called before it grants.
    dialAfter(isRejected ? redialMs.afterRejection : Math.min(redialMs.max, backoffMs));
  }

  function dialAfter(delayMs: number): void {
    clearTimeout(redial);
    redial = setTimeout(dial, delayMs);
  }

  dial();
  return {
    send: outgoing.send,
    rest: () => {
      if (resting || closed) return;
      resting = true;
      if (socket === null) dialAfter(restMs);
      else socket.destroy();
    },
    wake: () => {
      if (!resting || closed) return;
      resting = false;
      if (socket === null) dialAfter(0);
    },
    isUp: () => upAt !== null,
    inspect: () => ({
      up: upAt !== null,
      isClearText: upAt !== null && !(socket instanceof TLSSocket),
      resting,
      ...outgoing.inspect(),
    }),
    close: async () => {
      outgoing.flush();
      closed = true;
      clearTimeout(redial);
      const last = socket;
      if (last === null) return;
      // The other side closes the connection too when it has received everything.
      const late = setTimeout(() => last.destroy(), upAt === null ? 0 : timeouts.closeMs);
      await new Promise((resolve) => last.once("close", resolve).end());
      clearTimeout(late);
    },
  };
}

/** Whether the TLS handshake has failed. Errors of the network have a system call, or this code. */
export const isTlsError = (error: Error & { readonly code?: string; readonly syscall?: string }): boolean =>
  ![undefined, "ECONNRESET"].includes(error.code) && error.syscall === undefined && !(error instanceof AggregateError);
