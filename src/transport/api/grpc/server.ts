// The gRPC server: its socket, its connections and its shutdown. grpc-js speaks HTTP/2 and gRPC on each connection.
//
// The node accepts connections itself, for TLS, reloaded certificates and IO_THREADS. grpc-js cannot reset a single
// stream, so a slow consumer loses its whole connection.

import type { Http2Session } from "node:http2";
import type { Socket } from "node:net";
import { logVerbosity, setLogVerbosity } from "@grpc/grpc-js";
import type { Logger } from "pino";
import { listen, trackConnections } from "../../../host/listen.ts";
import { limitLines } from "../../../host/logger.ts";
import { limitConnections } from "../../../host/open-files.ts";
import { remoteHostOf } from "../../../system/hosts.ts";
import type { Certificates } from "../../security/certificates.ts";
import { forClients, newServer } from "../../security/tls.ts";
import type { Admission } from "../admission/admission.ts";
import type { LimitedConnection } from "../admission/stream-limits.ts";
import type { Transfer, Transfers } from "../admission/transfers.ts";
import type { CountedCall } from "./counted-call.ts";
import { type Context, newProtocol, probeMs, type Serve } from "./protocol.ts";

interface GrpcServer {
  readonly port: number;
  readonly connections: () => number;
  /** Refuses new connections, and keeps serving the open ones. */
  readonly stopListening: () => void;
  /** Accepts no more calls. Resolves when all have ended, at the latest when `deadline` resolves. */
  readonly stop: (deadline: Promise<void>) => Promise<void>;
}

/** Connections are checked this often, instead of having timers of their own. */
const checkMs = 100;
/** So many bytes of unfinished requests are free for each connection, even if others have taken all the rest. */
const bytesIgnored = 1_024;
/** A client must send the preface of HTTP/2 and its settings, at least 33 bytes, within this time. */
const startMsMax = 20_000;
const startBytes = 33;
/** A connection without calls is closed after this time, and destroyed if its client ignores that. */
const idleMsMax = 600_000;
const closeMsMax = 30_000;
/** Node.js closes a connection with ten unacknowledged settings. */
const unacknowledgedLimitsMax = 4;

/** Starts to listen. */
export async function openGrpcServer(
  context: Context,
  certificates: Certificates | null,
  log: Logger,
): Promise<GrpcServer> {
  const { connectionsMax, grpcAddress, ioThreads } = context.settings;
  // grpc-js would print every invalid header of a client, tokens included.
  setLogVerbosity(logVerbosity.NONE);
  const serve = newProtocol(context);
  const { limits } = context.admission.streams;
  const logCut = limitLines(log);
  const connections = new Set<Connection>();
  /** The connections that need a check. One that waits in a stream needs none until bytes arrive. */
  const watched = new Set<Connection>();
  /** Runs only while there are connections. */
  let checking: NodeJS.Timeout | undefined;
  const check = (): void => {
    for (const connection of watched) if (!connection.check()) watched.delete(connection);
    limits.check();
  };
  const open = (socket: Socket): void => {
    if (socket.destroyed) return;
    const watch = (): void => void (socket.destroyed || watched.add(connection));
    const connection = new Connection(socket, context, { serve, log: logCut, watch });
    watch();
    if (connections.size === 0) checking = setInterval(check, checkMs).unref();
    connections.add(connection);
    socket.once("close", () => {
      connections.delete(connection);
      limits.disconnected(connection);
      watched.delete(connection);
      if (connections.size === 0) clearInterval(checking);
    });
  };
  const server = newServer(certificates, forClients("h2"), open);
  server.on("connection", () => context.admission.eventLoop.acceptPriority.accepted());
  const sockets = trackConnections(server);
  limitConnections(server, "grpc", Math.ceil(connectionsMax / ioThreads), log);
  // After a failover, all clients of a node come at once. Beyond the backlog, TCP lets them try again after seconds.
  const port = await listen(server, { ...grpcAddress, reusePort: ioThreads > 1, backlog: connectionsMax }, "GRPC_PORT");
  // For instance, too many open files. Clients try again.
  server.on("error", ({ message }) => log.warn({ reason: message }, "cannot accept a gRPC connection"));
  const closed = new Promise<void>((resolve) => server.once("close", resolve));
  const stopListening = (): void => void (server.listening && server.close());
  return {
    port,
    stopListening,
    connections: () => connections.size,
    stop: async (deadline) => {
      stopListening();
      for (const connection of connections) connection.close();
      await Promise.race([closed, deadline]);
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}

interface Host {
  readonly serve: Serve;
  readonly log: ReturnType<typeof limitLines>;
  /** Asks for regular checks. */
  readonly watch: () => void;
}

class Connection implements LimitedConnection {
  readonly watch: () => void;
  readonly socket: Socket;
  /** Those whose streams are open. A `Set` would keep ended ones alive; see `LargeMap`. */
  readonly #open: CountedCall[] = [];
  readonly #streams: Admission["streams"];
  readonly #requests: Transfers;
  /** The memory of `#open` at the last check. */
  readonly #unfinished: Transfer;
  readonly #session: Http2Session;
  readonly #log: ReturnType<typeof limitLines>;
  #calls = 0;
  #idleMs = 0;
  #unacknowledgedLimits = 0;
  #isClosing = false;

  constructor(socket: Socket, context: Context, { serve, log, watch }: Host) {
    this.watch = watch;
    this.socket = socket;
    this.#log = log;
    this.#streams = context.admission.streams;
    this.#requests = context.admission.memory.requests;
    this.#unfinished = this.#requests.begin(socket, 0, () =>
      this.cut("too many bytes of unfinished requests (INFLIGHT_BYTES_MAX)"),
    );
    this.#requests.suspend(this.#unfinished);
    socket.once("close", () => this.#requests.end(this.#unfinished));
    socket.setKeepAlive(true, probeMs).on("error", () => undefined);
    // Node.js would reject a TLS client that has not named its protocol, as some proxies do not.
    Object.assign(socket, { alpnProtocol: "h2" });
    this.#session = serve(this, socket);
  }

  streamOpened(call: CountedCall): void {
    call.index = this.#open.push(call) - 1;
    this.watch();
    this.#streams.limits.opened(this);
  }

  streamClosed(call: CountedCall): void {
    const last = this.#open.pop() as CountedCall;
    if (last !== call) this.#open[call.index] = last;
    last.index = call.index;
    this.#streams.limits.closed();
  }

  streams(): number {
    return this.#open.length;
  }

  stayingStreams(): number {
    return this.#streams.longCalls.staying(this.socket);
  }

  /** Node.js refuses streams beyond the limit from now on, even those whose bytes it has already read. */
  limitStreams(maxConcurrentStreams: number): boolean {
    if (this.#session.destroyed || this.#unacknowledgedLimits >= unacknowledgedLimitsMax) return false;
    this.#unacknowledgedLimits += 1;
    this.#session.settings({ maxConcurrentStreams }, () => {
      this.#unacknowledgedLimits -= 1;
    });
    return true;
  }

  hasAcknowledgedLimits(): boolean {
    return this.#unacknowledgedLimits === 0;
  }

  callBegan(): void {
    this.#calls += 1;
    this.#idleMs = 0;
  }

  callEnded(): void {
    this.#calls -= 1;
    this.watch();
  }

  /** Asks the client to send no more requests, and closes the connection when its calls have ended. */
  close(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#idleMs = 0;
    this.#session.close();
  }

  /** Closes the connection at once, with all its calls. */
  cut(reason: string): void {
    if (this.socket.destroyed) return;
    this.#log({ from: remoteHostOf(this.socket), reason }, "gRPC connection closed");
    this.socket.destroy();
  }

  /** Returns whether it needs another check. */
  check(): boolean {
    const { socket } = this;
    let bytes = -bytesIgnored;
    for (const call of this.#open) bytes += call.checkMemory();
    const growth = Math.max(0, bytes) - this.#unfinished.bytes;
    if (growth !== 0) this.#requests.grow(this.#unfinished, growth);
    if (this.#calls > 0) return bytes > -bytesIgnored;
    this.#idleMs += checkMs;
    if (!this.#isClosing) {
      if (this.#idleMs >= idleMsMax) this.close();
      else if (this.#idleMs >= startMsMax && socket.bytesRead < startBytes) socket.destroy();
    } else if (this.#idleMs >= closeMsMax) socket.destroy();
    // The last trailers have had the time of a whole check to reach the socket.
    else if (this.#idleMs > checkMs && socket.writableLength === 0) socket.end();
    return true;
  }
}
