// Opens servers and connections with or without TLS, so that the rest of the code need not know which it is.

import { connect, createServer, isIP, type Server, type Socket, type TcpNetConnectOpts } from "node:net";
import { createServer as createTlsServer, type TLSSocket, type TlsOptions, connect as tlsConnect } from "node:tls";
import { newSilenceTimer } from "../../host/silence-timer.ts";
import type { Certificates } from "./certificates.ts";

/** Who must have a certificate, the protocols above TLS, and how long a handshake may take. */
type ServerOptions = Pick<TlsOptions, "rejectUnauthorized" | "ALPNProtocols" | "handshakeTimeout">;

/** The options of a server for clients. Their certificates are optional here: each request needs its own rights. */
export const forClients = (protocol: "h2" | "http/1.1"): ServerOptions => ({
  rejectUnauthorized: false,
  ALPNProtocols: [protocol],
  handshakeTimeout: 10_000,
});

export const tlsOptions = (certificates: Certificates, options: ServerOptions): TlsOptions => ({
  ...certificates.options(),
  ...options,
  requestCert: true,
});

/** A server without TLS if `certificates` is null. */
export function newServer(
  certificates: Certificates | null,
  options: ServerOptions,
  onConnection: (socket: Socket) => void,
): Server {
  if (certificates === null) return createServer({ noDelay: true }, onConnection);
  const server = createTlsServer({ noDelay: true, ...tlsOptions(certificates, options) } as TlsOptions, onConnection);
  certificates.maintain(server);
  return server;
}

/** The first byte of every TLS connection (RFC 8446 §5.1). */
export const tlsHandshakeByte = 22;

/** A server for connections with and without TLS. It tells them apart by their first byte. */
export function newMixedServer(
  certificates: Certificates,
  options: ServerOptions & { readonly handshakeTimeout: number },
  onConnection: (socket: Socket) => void,
): Server {
  const secure = newServer(certificates, options, onConnection);
  const server = createServer({ noDelay: true }, (socket) => {
    const timer = newSilenceTimer(options.handshakeTimeout, () => socket.destroy());
    // An error is followed by `close`.
    socket.on("error", () => undefined).once("close", timer.stop);
    socket.once("data", (bytes: Buffer) => {
      timer.stop();
      socket.pause().unshift(bytes);
      if (bytes[0] === tlsHandshakeByte) return void secure.emit("connection", socket);
      onConnection(socket);
      socket.resume();
    });
  });
  return server.once("close", () => secure.close());
}

/** Connects without TLS if `certificates` is null. Call `onReady` when the other side has proved its host. */
export function openConnection(
  certificates: Pick<Certificates, "options" | "guard"> | null,
  options: TcpNetConnectOpts & { readonly host: string },
  onReady: () => void,
): Socket {
  if (certificates === null) return connect(options, onReady);
  const servername = isIP(options.host) === 0 ? options.host : "";
  // Explicitly, because an environment variable of Node.js changes the default.
  const verified = { ...options, ...certificates.options(), servername, rejectUnauthorized: true };
  const socket: TLSSocket = tlsConnect(verified, () => {
    certificates.guard(socket);
    onReady();
  });
  return socket;
}
