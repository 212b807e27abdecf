// Serves unary calls. Also keeps the list of streams that must be ended when the node stops.

import { type MethodDefinition, status } from "@grpc/grpc-js";
import type { CallId } from "../../../actors/messages.ts";
import { type Instant, millis } from "../../../actors/scalars.ts";
import type { Headers } from "../../http2/hpack.ts";
import type { Caller } from "../../security/access.ts";
import type { Meter } from "../metrics.ts";
import type { RequestContext } from "../request-context.ts";
import { type Failure, isFailure } from "../status-codes.ts";
import type { CallHandler, ServerCall, Services } from "./call.ts";
import { malformedRequest } from "./decode-request.ts";
import type { GrpcError } from "./message-reader.ts";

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
  /** For requests that can wait for hours. They end when the node stops, or when the rights of their client change. */
  readonly waiting?: { readonly streams: OpenStreams; readonly mayWait: (request: Request) => boolean };
  /** The LockStatus in the response, for the metrics; 0 if it has none. */
  readonly lockStatus?: (response: Response) => number;
  readonly trailers?: (response: Response) => GrpcError["trailers"];
}

type Definition<Request, Response> = Pick<MethodDefinition<Request, Response>, "path" | "responseSerialize"> & {
  /** Returns null if the message is malformed. */
  readonly decode: (bytes: Buffer) => Request | null;
};

/** Serves a unary call. */
export function addUnary<Request, Response extends object>(
  services: Services,
  { now, calls, admission: { responses } }: Pick<RequestContext, "now" | "calls" | "admission">,
  { path, decode, responseSerialize }: Definition<Request, Response>,
  { begin, toError, waiting, lockStatus, trailers }: UnaryCall<Request, Response>,
  meter: Meter,
): void {
  const serve = (call: ServerCall, headers: Headers): CallHandler => {
    // Dropped when the call begins, because the call may wait for hours.
    let unused: Headers | null = headers;
    let startedAt = now();
    /** The latency of a request ends when it begins to wait for a lock. */
    let queuedAt: Instant | null = null;
    let id: CallId | null = null;
    const fail = (error: GrpcError): void => {
      meter.count(error.code, 0, millis((queuedAt ?? now()) - startedAt));
      call.fail(error);
    };
    const end = (failure: Failure): void => {
      if (id !== null && calls.cancel(id)) respond(failure);
    };
    const respond = (result: Response | Failure): void => {
      waiting?.streams.delete(end);
      if (isFailure(result)) return fail(toError(result));
      meter.count(status.OK, lockStatus?.(result) ?? 0, millis((queuedAt ?? now()) - startedAt));
      const message = responseSerialize(result);
      const response = responses.begin(call.caller.socket, message.length, () => call.cut());
      call.send(message, () => responses.end(response));
      call.end(trailers?.(result));
    };
    return {
      message: (bytes) => {
        const headers = unused as Headers;
        unused = null;
        startedAt = now();
        const request = decode(bytes);
        if (request === null) return fail(malformedRequest(path));
        const mayWait = waiting?.mayWait(request);
        const onQueued = mayWait
          ? (): void => {
              queuedAt ??= now();
            }
          : undefined;
        id = begin(
          { bytes, headers, caller: call.caller, left: call.left(), onQueued, receivedAt: startedAt },
          request,
          respond,
        );
        if (id !== null && mayWait) waiting?.streams.add(end, call.caller);
      },
      cancelled: (code) => {
        waiting?.streams.delete(end);
        if (id !== null && calls.cancel(id)) meter.count(code, 0, millis((queuedAt ?? now()) - startedAt));
      },
    };
  };
  services.set(path, { type: "unary", serve });
}

/** The open streams, which would not end by themselves when the node stops, or when the rights of a client change. */
export interface OpenStreams {
  readonly add: (end: End, caller: Caller) => void;
  readonly delete: (end: End) => void;
  readonly size: () => number;
  /** Ends the streams of all clients for which `isEnded` returns true. */
  readonly end: (failure: Failure, isEnded?: (caller: Caller) => boolean) => void;
}

type End = (failure: Failure) => void;

export function newOpenStreams(): OpenStreams {
  const ends = new Map<End, Caller>();
  return {
    add: (end, caller) => void ends.set(end, caller),
    delete: (end) => void ends.delete(end),
    size: () => ends.size,
    end: (failure, isEnded = () => true) => {
      for (const [end, caller] of ends) if (isEnded(caller)) end(failure);
    },
  };
}
