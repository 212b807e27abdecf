// The three kinds of gRPC methods: with a stream of requests, with a stream of responses only, and unary. Each gives
// its implementation a `Stream` and decoded requests.

import { BinaryReader } from "@bufbuild/protobuf/wire";
import { type MethodDefinition, status } from "@grpc/grpc-js";
import type { CallId } from "../../../actors/core/messages.ts";
import type { Instant } from "../../../actors/core/scalars.ts";
import type { Caller } from "../../security/access.ts";
import type { LongCall } from "../admission/long-calls.ts";
import type { Meter } from "../metrics.ts";
import { type Failure, isFailure } from "../status-codes.ts";
import { Stream, type StreamContext } from "../stream.ts";
import type { GrpcError, Headers, ServerCall, Service, Services } from "./call.ts";

export type GrpcStream = Stream<ServerCall>;

interface GrpcMethod<Request> {
  /** Returns null if the message is malformed. */
  readonly decode: (bytes: Buffer) => Request | null;
  readonly toError: (failure: Failure) => GrpcError;
  /** Null if the calls of the method are not counted as a whole. */
  readonly meter: Meter | null;
}

/** Receives the requests of a stream. */
export interface Receiver<Request> {
  received(request: Request, bytes: Buffer): void;
  /** The client sends no more requests. */
  halfClosed(): void;
}

/** Ends a stream with an error that is no `Failure`. */
export function abort(stream: GrpcStream, error: GrpcError): void {
  if (stream.close(error.code)) stream.wire.fail(error);
}

const openStream = (context: StreamContext, { meter, toError }: GrpcMethod<unknown>, call: ServerCall): GrpcStream =>
  new Stream(context, meter, call, (failure) => call.fail(toError(failure)));

/** A method with a stream of requests. */
export const bidiStream = <Request>(
  context: StreamContext,
  method: GrpcMethod<Request>,
  begin: (stream: GrpcStream) => Receiver<Request>,
): Service => ({
  type: "bidiStream",
  serve: (call) => {
    const stream = openStream(context, method, call);
    stream.endAtStop();
    const receiver = begin(stream);
    return {
      message: (bytes) => {
        const request = method.decode(bytes);
        if (request === null) abort(stream, malformedRequest(call.path));
        else receiver.received(request, bytes);
      },
      halfClosed: () => receiver.halfClosed(),
      cancelled: (code) => void stream.close(code),
    };
  },
});

/** A method with one request. Its stream begins when the request has arrived. */
export const serverStream = <Request>(
  context: StreamContext,
  method: GrpcMethod<Request>,
  begin: (stream: GrpcStream, request: Request, bytes: Buffer, headers: Headers) => void,
): Service => ({
  type: "serverStream",
  serve: (call, headers) => {
    // Dropped when the call begins, because the call may wait for hours.
    let unused: Headers | null = headers;
    let stream: GrpcStream | null = null;
    return {
      message: (bytes) => {
        stream = openStream(context, method, call);
        const request = method.decode(bytes);
        if (request === null) abort(stream, malformedRequest(call.path));
        else begin(stream, request, bytes, unused as Headers);
        unused = null;
      },
      cancelled: (code) => void stream?.close(code),
    };
  },
});

/** A unary call that has arrived. */
export interface ReceivedCall {
  readonly bytes: Buffer;
  readonly headers: Headers;
  readonly caller: Caller;
  readonly receivedAt: Instant;
  /** How long the client still waits, in milliseconds; Infinity if it has given no deadline. */
  readonly left: number;
  /** For a request that may wait: to be called when it is in its queues. */
  readonly onQueued: (() => void) | undefined;
}

/** How a unary call is served. */
export interface UnaryCall<Request, Response> {
  /**
   * Begins it. `done` is called once, now or later, unless the call is cancelled; null if it has been called already.
   */
  readonly begin: (call: ReceivedCall, request: Request, done: (result: Response | Failure) => void) => CallId | null;
  readonly toError: (failure: Failure) => GrpcError;
  /** Whether a request can wait for hours. */
  readonly mayWait?: (request: Request) => boolean;
  /** The LockStatus in the response, for the metrics; 0 if it has none. */
  readonly lockStatus?: (response: Response) => number;
  readonly trailers?: (response: Response) => GrpcError["trailers"];
}

type Definition<Request, Response> = Pick<MethodDefinition<Request, Response>, "path" | "responseSerialize"> &
  Pick<GrpcMethod<Request>, "decode">;

/** Serves a unary call. */
export function addUnary<Request, Response extends object>(
  services: Services,
  context: StreamContext,
  { path, decode, responseSerialize }: Definition<Request, Response>,
  { begin, toError, mayWait, lockStatus, trailers }: UnaryCall<Request, Response>,
  meter: Meter,
): void {
  const { serve } = serverStream(context, { decode, toError, meter }, (stream, request, bytes, headers) => {
    const { wire } = stream;
    const start = (onQueued?: () => void): void => {
      const call = { bytes, headers, caller: wire.caller, left: wire.left(), onQueued, receivedAt: stream.startedAt };
      stream.call = begin(call, request, (result) => {
        if (isFailure(result)) return stream.fail(result);
        stream.close(status.OK, lockStatus?.(result));
        stream.send(responseSerialize(result));
        wire.end(trailers?.(result));
      });
    };
    if (mayWait?.(request)) startWaiting(context, stream, start);
    else start();
  });
  services.set(path, { type: "unary", serve });
}

/** Starts a request that may wait when its connection has a place for it. */
function startWaiting(context: StreamContext, stream: GrpcStream, start: (onQueued: () => void) => void): void {
  const { longCalls } = context.admission.streams;
  const { socket } = stream.wire.caller;
  const onQueued = (): void => {
    stream.queued();
    longCalls.stays(socket, place);
  };
  const place: LongCall = { start: () => start(onQueued), refuse: (failure) => stream.fail(failure) };
  stream.onClose = () => longCalls.delete(socket, place);
  stream.endAtStop();
  longCalls.add(socket, place);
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
const malformedRequest = (path: string): GrpcError => ({
  code: status.INVALID_ARGUMENT,
  details: `malformed request: the protobuf message for ${path.slice(1)} cannot be decoded`,
});
