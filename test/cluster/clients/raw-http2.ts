// A minimal HTTP/2 client for gRPC. Tests use it for thousands of connections, and for requests that no correct gRPC
// client sends.

import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from "node:http2";
import { connect as connectTcp, type Socket } from "node:net";

/** A message with the gRPC prefix: an uncompressed flag and the length. */
export function frame(message: Uint8Array): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

/** Opens a new connection. Rejects if the connection is refused. */
export const openSession = (address: string): Promise<ClientHttp2Session> =>
  new Promise((resolve, reject) => {
    const session = connect(`http://${address}`);
    session.once("connect", () => {
      session.on("error", () => undefined);
      resolve(session);
    });
    session.once("error", reject);
  });

export const openStream = (session: ClientHttp2Session, path: string): ClientHttp2Stream => {
  const stream = session.request({
    [constants.HTTP2_HEADER_METHOD]: "POST",
    [constants.HTTP2_HEADER_PATH]: path,
    [constants.HTTP2_HEADER_CONTENT_TYPE]: "application/grpc",
    te: "trailers",
  });
  stream.on("error", () => undefined);
  return stream;
};

/** The gRPC status of one unary call; -1 if the stream ended without one. */
export const callRaw = (session: ClientHttp2Session, path: string, message: Uint8Array): Promise<number> =>
  new Promise((resolve) => {
    let grpcStatus = -1;
    let stream: ClientHttp2Stream;
    try {
      stream = openStream(session, path);
    } catch {
      resolve(-1);
      return;
    }
    const readStatus = (headers: { readonly "grpc-status"?: unknown }) => {
      if (headers["grpc-status"] !== undefined) grpcStatus = Number(headers["grpc-status"]);
    };
    stream.on("response", readStatus).on("trailers", readStatus);
    stream.on("close", () => resolve(grpcStatus));
    stream.resume();
    stream.end(frame(message));
  });

/** RFC 9113 §6. */
export const frameTypes = { data: 0, headers: 1, resetStream: 3, settings: 4, ping: 6, goaway: 7 } as const;
export const flags = { endStream: 1, endHeaders: 4 } as const;

export function http2Frame(type: number, frameFlags: number, id: number, payload: Uint8Array = Buffer.of()): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = type;
  head[4] = frameFlags;
  head.writeUInt32BE(id, 5);
  return Buffer.concat([head, payload]);
}

/** The headers of a gRPC request, each as a literal without indexing (RFC 7541 §6.2.2). */
export function requestHeaders(path: string): Buffer {
  const pseudo = { ":method": "POST", ":scheme": "http", ":path": path, ":authority": "localhost" };
  const text = (value: string): Buffer => Buffer.concat([Buffer.of(value.length), Buffer.from(value)]);
  const headers = Object.entries({ ...pseudo, "content-type": "application/grpc" });
  return Buffer.concat(headers.flatMap(([name, value]) => [Buffer.of(0), text(name), text(value)]));
}

/** Connects, and sends the preface and empty settings. The caller writes all other frames. */
export function openRawConnection(port: number): Socket {
  const socket = connectTcp(port, "127.0.0.1").on("error", () => undefined);
  socket.write(Buffer.concat([Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), http2Frame(frameTypes.settings, 0, 0)]));
  return socket.resume();
}

/** Collects the types of the frames that arrive. */
export function receivedFrameTypes(socket: Socket): readonly number[] {
  const types: number[] = [];
  let rest = Buffer.of();
  socket.on("data", (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    for (
      ;
      rest.length >= 9 && rest.length >= 9 + rest.readUIntBE(0, 3);
      rest = rest.subarray(9 + rest.readUIntBE(0, 3))
    ) {
      types.push(rest[3] as number);
    }
  });
  return types;
}
