// When grpc-js connects by itself, it sends loopback traffic through a proxy, and hides why a proxy fails. It also uses
// an IP address as the TLS server name, which RFC 6066 §3 and Node.js 25 forbid.
//
// So this file opens a gRPC channel to one IP address, and does the proxy and TLS handshakes itself. grpc-js has no
// public hook for that, so `Handshakes` implements the internal methods of its channel credentials.

import { once } from "node:events";
import { isIP, type Socket } from "node:net";
import { checkServerIdentity, connect, type SecureContext } from "node:tls";
import { CallCredentials, ChannelCredentials, Client, type ClientOptions, type experimental } from "@grpc/grpc-js";
import { authorityOf, familyOf, type HostAndPort } from "./hosts.ts";
import { type HttpProxy, openTunnel } from "./proxy.ts";

export interface ChannelPath {
  /** Its certificate must be valid for this host. */
  readonly server: HostAndPort;
  readonly proxy: HttpProxy | null;
  /** An IP address of the proxy if there is one, and otherwise of the server. */
  readonly address: string;
  /** Null: without TLS. */
  readonly secureContext: SecureContext | null;
}

/** `abandoned` resets the connection, which discards the bytes that TCP has not delivered yet. */
export function openChannel(path: ChannelPath, options: ClientOptions = {}, abandoned?: AbortSignal): Client {
  const { server, proxy, address } = path;
  const target = `${familyOf(address)}:${authorityOf({ host: address, port: (proxy ?? server).port })}`;
  return new Client(target, new Handshakes(path, abandoned), {
    ...options,
    "grpc.default_authority": authorityOf(server),
    "grpc.enable_http_proxy": 0,
    "grpc.use_local_subchannel_pool": 1,
  });
}

/** All that happens on a new socket before HTTP/2 begins. */
class Handshakes extends ChannelCredentials {
  readonly #path: ChannelPath;
  readonly #abandoned: AbortSignal | undefined;

  constructor(path: ChannelPath, abandoned: AbortSignal | undefined) {
    super();
    this.#path = path;
    this.#abandoned = abandoned;
  }

  _isSecure(): boolean {
    return this.#path.secureContext !== null;
  }

  _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  _createSecureConnector(): experimental.SecureConnector {
    // The library would leave a socket open whose handshake gets no response, also that of HTTP/2.
    const closers = new Set<() => void>();
    let isDestroyed = false;
    return {
      connect: async (plain) => {
        if (isDestroyed) throw new Error("the channel is closed");
        let isUnanswered = () => true;
        const close = () => isUnanswered() && plain.destroy();
        closers.add(close);
        plain.once("close", () => closers.delete(close));
        const socket = await shakeHands(plain, this.#path);
        this.#abandoned?.addEventListener("abort", () => reset(plain, socket));
        const { bytesRead } = socket;
        isUnanswered = () => socket.bytesRead === bytesRead;
        return { socket, secure: this._isSecure() };
      },
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => {
        isDestroyed = true;
        for (const close of closers) close();
      },
    };
  }
}

/** `socket` is `plain` itself, or the TLS socket above it. */
function reset(plain: Socket, socket: Socket): void {
  // Deno 2.8 panics if the socket below TLS is reset. The channel closes it, and the node rejects late copies.
  if (socket !== plain && "deno" in process.versions) return;
  // Node.js cannot reset a socket that is shutting down.
  if (socket.destroyed || socket.writableEnded) return void socket.destroy();
  plain.resetAndDestroy();
}

async function shakeHands(socket: Socket, { server, proxy, secureContext }: ChannelPath): Promise<Socket> {
  // An error is followed by `close`, which the library notices.
  socket.on("error", () => undefined);
  if (proxy !== null) await openTunnel(socket, server, proxy);
  if (secureContext === null) return socket;
  const { host } = server;
  // Deno takes an empty server name for the host.
  const name = isIP(host) === 0 ? { servername: host } : {};
  const secure = connect({ socket, host, ...name, secureContext, ALPNProtocols: ["h2"], rejectUnauthorized: true });
  await once(
    secure.on("error", () => undefined),
    "secureConnect",
  );
  // On an existing socket, Bun checks who has signed the certificate, but not for which host.
  const mismatch = checkServerIdentity(host, secure.getPeerCertificate());
  if (mismatch === undefined) return secure;
  secure.destroy();
  throw mismatch;
}
