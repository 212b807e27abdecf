// A collector of OpenTelemetry for tests. It decodes OTLP as JSON, and keeps the bytes of the other protocols.

import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { Server, ServerCredentials, type ServerUnaryCall, type sendUnaryData } from "@grpc/grpc-js";

export interface CollectedSpan {
  readonly name: string;
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly status: { readonly code: number };
  readonly startTimeUnixNano: string;
  readonly endTimeUnixNano: string;
  /** Those of its resource, too. */
  readonly texts: Readonly<Record<string, string | undefined>>;
}

export interface Collector {
  readonly url: string;
  readonly grpcUrl: string;
  readonly spans: CollectedSpan[];
  readonly exports: { readonly type: string; readonly body: Buffer }[];
  /** While this is true, exports over HTTP get no response. */
  isStalled: boolean;
  readonly close: () => void;
}

type Attributed = { readonly attributes: readonly { key: string; value: { stringValue?: string } }[] };
type Export = { resourceSpans: { resource: Attributed; scopeSpans: { spans: (CollectedSpan & Attributed)[] }[] }[] };

const textsOf = (...owners: readonly Attributed[]) =>
  Object.fromEntries(owners.flatMap(({ attributes }) => attributes.map(({ key, value }) => [key, value.stringValue])));

const spansIn = ({ resourceSpans }: Export): CollectedSpan[] =>
  resourceSpans.flatMap(({ resource, scopeSpans }) =>
    scopeSpans.flatMap(({ spans }) => spans.map((span) => ({ ...span, texts: textsOf(resource, span) }))),
  );

export async function openCollector(): Promise<Collector> {
  const http = createServer(async (request, response) => {
    // A node may be killed during an export.
    const body = await buffer(request).catch(() => null);
    if (body === null) return;
    const type = request.headers["content-type"] ?? "";
    collector.exports.push({ type, body });
    if (collector.isStalled) return;
    const isJson = type === "application/json";
    if (isJson) collector.spans.push(...spansIn(JSON.parse(body.toString())));
    response.end(isJson ? "{}" : "");
  });
  await new Promise<void>((resolve) => http.listen(0, "127.0.0.1", resolve));
  const grpc = new Server();
  const same = (bytes: Buffer): Buffer => bytes;
  const onExport = ({ request }: ServerUnaryCall<Buffer, Buffer>, done: sendUnaryData<Buffer>): void => {
    collector.exports.push({ type: "application/grpc", body: request });
    done(null, Buffer.alloc(0));
  };
  grpc.register("/opentelemetry.proto.collector.trace.v1.TraceService/Export", onExport, same, same, "unary");
  const grpcPort = await new Promise<number>((resolve, reject) =>
    grpc.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(port) : reject(error),
    ),
  );
  const collector: Collector = {
    url: `http://127.0.0.1:${(http.address() as AddressInfo).port}`,
    grpcUrl: `http://127.0.0.1:${grpcPort}`,
    spans: [],
    exports: [],
    isStalled: false,
    close: () => {
      http.close().closeAllConnections();
      grpc.forceShutdown();
    },
  };
  return collector;
}
