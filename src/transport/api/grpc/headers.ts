// The headers of a gRPC call. grpc-js would copy all of them into metadata, and keep that while the call lasts.

import type { IncomingHttpHeaders } from "node:http2";
import { levelMetadata } from "../../../storage/backup/format.ts";

export interface TakenHeaders {
  /** Only those that the node uses. */
  readonly kept: IncomingHttpHeaders | undefined;
  /** The size of the metadata, as HTTP/2 counts it. */
  readonly bytes: number;
}

const used: ReadonlySet<string> = new Set([
  ...["authorization", "idempotency-key", "x-request-id", "traceparent", "tracestate"],
  levelMetadata.name,
]);

/** Removes all headers that grpc-js does not need. */
export function takeHeaders(headers: IncomingHttpHeaders): TakenHeaders {
  let kept: IncomingHttpHeaders | undefined;
  let bytes = 0;
  for (const name in headers) {
    if (name[0] === ":" || name === "content-type" || name === "grpc-encoding") continue;
    const value = String(headers[name]);
    if (name === "grpc-timeout" && !isTooLong(value)) continue;
    delete headers[name];
    bytes += name.length + value.length + 32;
    if (!used.has(name)) continue;
    kept ??= {};
    kept[name] = value;
  }
  return { kept, bytes };
}

/** With its eight digits, a timeout in a smaller unit cannot be too long. */
const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000 };

/** grpc-js keeps a timeout in 32 bits, so it would end a call with one of more than 24 days too early. */
const isTooLong = (timeout: string): boolean =>
  Number(timeout.slice(0, -1)) * (unitMs[timeout.slice(-1)] ?? 0) >= 2 ** 31;
