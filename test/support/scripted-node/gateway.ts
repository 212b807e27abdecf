// A proxy that rejects every call, as a gateway does for a host name without a route.

import { once } from "node:events";
import { createServer, type ServerHttp2Stream } from "node:http2";
import { freePort } from "../nodes/ports.ts";

type Rejection = (stream: ServerHttp2Stream) => void;

const unimplemented = { "content-type": "application/grpc", "grpc-status": "12" };

/** The responses to an unknown host: that of Envoy, and those of proxies that know nothing of gRPC. */
export const unknownHost: readonly Rejection[] = [
  (stream) => stream.respond(unimplemented, { endStream: true }),
  (stream) => stream.respond({ ":status": 404 }, { endStream: true }),
  (stream) => {
    stream.respond({ ":status": 404, "content-type": "text/plain" });
    stream.end("404 page not found");
  },
];

export const unknownMethod: Rejection = (stream) =>
  stream.respond({ ...unimplemented, "grpc-message": "unknown method" }, { endStream: true });

export async function withGateway(reject: Rejection, use: (endpoint: string) => Promise<void>): Promise<void> {
  const port = await freePort();
  const server = createServer().on("stream", (stream: ServerHttp2Stream) => {
    // A client may reset its stream when it has read the headers.
    reject(stream.on("error", () => undefined).resume());
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  await use(`127.0.0.1:${port}`).finally(() => server.close());
}
