// A node must check a caller's credentials before it reads the request, and must write many responses without waiting
// for each. A handler of grpc-js can do neither. The node also limits and closes each connection by itself, but the
// public API of grpc-js tells only the addresses of a call, and hides its stream and its HTTP/2 session.
//
// So each thread has one grpc-js server, which speaks HTTP/2 and gRPC on all its connections, and an interceptor takes
// over every call. This file finds the HTTP/2 server in a private member of grpc-js, and so sees each stream first.

import type { Http2Server, Http2Session, IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import type { Duplex } from "node:stream";
import { Server, ServerCredentials, ServerInterceptingCall, type ServerInterceptor } from "@grpc/grpc-js";
import { streamsFor } from "../admission/long-calls.ts";
import type { RequestContext } from "../request-context.ts";
import { GrpcCall, type Incoming, type Service, type Services } from "./call.ts";
import type { Connection } from "./counted-call.ts";
import { takeHeaders } from "./headers.ts";

export type Context = RequestContext & { readonly services: Services };

/** Serves the calls that arrive on `stream`. */
export type Serve = (connection: Connection, stream: Duplex) => Http2Session;

/**
 * TCP and HTTP/2 each probe the client after `probeMs`. TCP finds a lost machine within ten more seconds. A ping waits
 * behind all unread responses, which can be megabytes of a backup, so its answer may take long.
 */
export const probeMs = 30_000;
const pingMsMax = 600_000;

export function newProtocol(context: Context): Serve {
  const { services, settings } = context;
  const { streamsPerConnectionMax, requestBytesMax } = settings;
  const connections = new WeakMap<Http2Session, Connection>();
  /** The stream about which grpc-js asks the interceptor next. */
  let next: Omit<Incoming, "transport"> | null = null;
  const arrived = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void => {
    next = { stream, headers: takeHeaders(headers) };
  };
  // A handler would see a unary call only when it has arrived in full, and would write one message at a time.
  const takeOver: ServerInterceptor = ({ path }, transport) => {
    const { stream, headers } = next as NonNullable<typeof next>;
    next = null;
    const connection = stream.session && connections.get(stream.session);
    // The stream is destroyed already.
    if (connection === undefined) return new ServerInterceptingCall(transport, { start: unused });
    const call = new GrpcCall(context, connection, services.get(path) as Service, { transport, stream, headers });
    connection.streamOpened(call);
    // No handler ever starts, so grpc-js calls only `start`.
    return call as unknown as ServerInterceptingCall;
  };
  const server = new Server({
    interceptors: [takeOver],
    "grpc.enable_channelz": 0,
    "grpc.max_concurrent_streams": streamsFor(streamsPerConnectionMax),
    "grpc.max_receive_message_length": requestBytesMax,
    "grpc.keepalive_time_ms": probeMs,
    "grpc.keepalive_timeout_ms": pingMsMax,
  });
  for (const path of services.keys()) server.register(path, unused, unchanged, unchanged, "bidi");
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const { http2Servers } = server as unknown as { readonly http2Servers: Map<Http2Server, unknown> };
  const announced: Http2Session[] = [];
  for (const http2 of http2Servers.keys()) {
    http2.on("session", (session) => announced.push(session));
    http2.prependListener("stream", arrived);
    allowRefusedStreams(http2);
  }
  return (connection, stream) => {
    // Node.js announces the session during this call.
    injector.injectConnection(stream);
    const session = announced.pop() as Http2Session;
    connections.set(session, connection);
    return session;
  };
}

/**
 * Node.js counts a stream that exceeds a lowered limit as an invalid frame, and closes the connection after 1,000 of
 * them. grpc-js does not pass on the option that changes this.
 */
function allowRefusedStreams(http2: Http2Server): void {
  const key = Object.getOwnPropertySymbols(http2).find(({ description }) => description === "options");
  Object.assign(Reflect.get(http2, key as symbol), { maxSessionInvalidFrames: 100_000 });
}

const unused = (): void => undefined;
const unchanged = (bytes: Buffer): Buffer => bytes;
