// A node must check a caller's credentials before it reads the request, and must write many responses without waiting
// for each. A handler of grpc-js can do neither. The node also limits and closes each connection by itself, but the
// public API of grpc-js tells only the addresses of a call, and hides its stream and its HTTP/2 session.
//
// So each thread has one grpc-js server, which speaks HTTP/2 and gRPC on all its connections, and an interceptor takes
// over every call. This file finds the stream and the session in private members of grpc-js. It also replaces methods
// of the call, because grpc-js sends some statuses itself, without asking the interceptor.

import type { Http2Server, Http2Session, IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import type { Duplex } from "node:stream";
import {
  Server,
  ServerCredentials,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  type status,
} from "@grpc/grpc-js";
import { streamsFor } from "../admission/long-calls.ts";
import type { RequestContext } from "../request-context.ts";
import { type Connection, type Service, type Services, serveCall } from "./call.ts";
import { RequestMemory } from "./request-memory.ts";

export type Context = RequestContext & { readonly services: Services };
interface Served extends Connection {
  readonly watch: () => void;
  streamOpened(memory: RequestMemory): void;
  streamClosed(memory: RequestMemory): void;
}

/** Serves the calls that arrive on `stream`. */
export type Serve = (connection: Served, stream: Duplex) => Http2Session;

/**
 * TCP and HTTP/2 each probe the client after `probeMs`. TCP finds a lost machine within ten more seconds. A ping waits
 * behind all unread responses, which can be megabytes of a backup, so its answer may take long.
 */
export const probeMs = 30_000;
const pingMsMax = 600_000;

export function newProtocol(context: Context): Serve {
  const { services, settings, admission } = context;
  const { streamsPerConnectionMax, requestBytesMax } = settings;
  const connections = new WeakMap<Http2Session, Served>();
  // A handler would see a unary call only when it has arrived in full, and would write one message at a time.
  const takeOver: ServerInterceptor = ({ path }, call) => {
    const { session } = (call as unknown as { readonly stream: ServerHttp2Stream }).stream;
    const connection = session && connections.get(session);
    // The stream is destroyed already.
    if (connection === undefined) return new ServerInterceptingCall(call, { start: unused });
    const sentCode = endOnce(call);
    const memory: RequestMemory = new RequestMemory(call, requestBytesMax, () => connection.streamClosed(memory));
    connection.streamOpened(memory);
    memory.onBytes = connection.watch;
    connection.watch();
    const incoming = { path, service: services.get(path) as Service, transport: call, memory, sentCode };
    const start = (): void =>
      admission.eventLoop.callSlicer.run(connection.socket, () => serveCall(incoming, connection, context));
    return new ServerInterceptingCall(call, { start: () => admission.eventLoop.acceptPriority.run(start) });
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
    http2.prependListener("stream", dropLongTimeout);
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

/**
 * Drops what is sent after the first status, which grpc-js may have sent itself. At a second status, grpc-js would
 * report the end of the call while Node.js still holds its unread messages, and nothing would count them any more.
 * The result tells which status has been sent.
 */
function endOnce(call: ServerInterceptingCallInterface): () => status | null {
  const { sendStatus } = call;
  let code: status | null = null;
  call.sendStatus = (sent) => {
    code = sent.code;
    call.sendStatus = unused;
    call.sendMessage = unused;
    sendStatus.call(call, sent);
  };
  return () => code;
}

/** With its eight digits, a timeout in a smaller unit cannot be too long. */
const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000 };

/** grpc-js keeps a timeout in 32 bits, so it would end a call with one of more than 24 days too early. */
function dropLongTimeout(_stream: unknown, headers: IncomingHttpHeaders): void {
  const timeout = headers["grpc-timeout"];
  if (typeof timeout !== "string") return;
  if (Number(timeout.slice(0, -1)) * (unitMs[timeout.slice(-1)] ?? 0) >= 2 ** 31) delete headers["grpc-timeout"];
}

const unused = (): void => undefined;
const unchanged = (bytes: Buffer): Buffer => bytes;
