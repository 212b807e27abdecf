// The three kinds of gRPC methods: with a stream of requests, with a stream of responses only, and unary. Each gives
// its implementation decoded requests.

import { BinaryReader } from "@bufbuild/protobuf/wire";
import { status } from "@grpc/grpc-js";
import { keepShapeOf } from "../../../host/shapes.ts";
import { SessionRequest } from "../../generated/lockmgr/v1/lock.ts";
import { isNative, type Methods } from "../methods.ts";
import type { Metrics } from "../metrics.ts";
import type { GrpcCall, Service, Services } from "./call.ts";
import { type GrpcError, grpcError, nativeError } from "./errors.ts";

export interface GrpcMethod<Input> extends Omit<Service, "type" | "serve"> {
  /** Returns null if the message is malformed. */
  readonly decode: (bytes: Buffer) => Input | null;
}

/** Receives the requests of a stream. */
export interface Receiver<Input> {
  received(input: Input, bytes: Buffer): void;
  /** The client sends no more requests. */
  halfClosed(): void;
}

/** A method with a stream of requests. */
export const bidiStream = <Input>(method: GrpcMethod<Input>, begin: (call: GrpcCall) => Receiver<Input>): Service => ({
  ...method,
  type: "bidiStream",
  serve: (call) => {
    const receiver = begin(call);
    return {
      message: (bytes) => {
        const input = method.decode(bytes);
        if (input === null) call.abort(malformedRequest(method.path));
        else receiver.received(input, bytes);
      },
      halfClosed: () => receiver.halfClosed(),
    };
  },
});

/** A method with one request. */
export const singleRequest = <Input>(
  type: "unary" | "serverStream",
  method: GrpcMethod<Input>,
  begin: (call: GrpcCall, input: Input, bytes: Buffer) => void,
): Service => ({
  ...method,
  type,
  serve: (call, bytes) => {
    const input = method.decode(bytes);
    if (input === null) call.abort(malformedRequest(method.path));
    else begin(call, input, bytes);
  },
});

/** Serves each row of the table as a unary method. */
export function addUnaryServices(services: Services, methods: Methods, metrics: Metrics): void {
  for (const [name, method] of methods) {
    const path = `/${name}`;
    const toError = isNative(name) ? nativeError : grpcError;
    const served = { path, decode: strictly(method.codec), toError, meter: metrics.meter(name, "grpc") };
    services.set(
      path,
      singleRequest("unary", served, (call, input, bytes) => call.run(method, input, bytes)),
    );
  }
}

/** Half of a surrogate pair, which valid UTF-8 never decodes to. */
const notUtf8 = "\ud800";
const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** A string that is not valid UTF-8 becomes `notUtf8`, so that the check of its field can name the field. */
function decodeUtf8(bytes: Uint8Array): string {
  try {
    return strictUtf8.decode(bytes);
  } catch {
    return notUtf8;
  }
}

// Generated code adds a property to its reader, so only a used one has the right shape.
const usedReader = new BinaryReader(Buffer.of(), decodeUtf8);
SessionRequest.decode(usedReader);
keepShapeOf(usedReader);

/** Returns a function that decodes a message and marks strings that are not valid UTF-8; null if it is malformed. */
export const strictly =
  <Message>(codec: { decode: (reader: BinaryReader) => Message }) =>
  (bytes: Buffer): Message | null => {
    try {
      return codec.decode(new BinaryReader(bytes, decodeUtf8));
    } catch {
      return null;
    }
  };

/** The error for a malformed request. `path` is "/package.Service/Method". */
export const malformedRequest = (path: string): GrpcError => ({
  code: status.INVALID_ARGUMENT,
  details: `malformed request: the protobuf message for ${path.slice(1)} cannot be decoded`,
});
