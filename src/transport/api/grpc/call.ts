// gRPC on HTTP/2 streams: turns the bytes of a stream into the messages of a call, and its status into trailers. Checks
// each request before its service receives it.

import { status } from "@grpc/grpc-js";
import { errorCodes } from "../../http2/frames.ts";
import { encodeHeaders, type Headers } from "../../http2/hpack.ts";
import type { ServerStream, StreamHandler } from "../../http2/stream.ts";
import type { Access, Caller } from "../../security/access.ts";
import type { Audit } from "../../security/audit.ts";
import { type Admission, receiveMsMax } from "../admission/admission.ts";
import type { Transfer } from "../admission/transfers.ts";
import { unauthenticated } from "../authorization.ts";
import { nativeError } from "./errors.ts";
import { frameOf, type GrpcError, MessageReader } from "./message-reader.ts";

/** A call as its service sees it. Everything that is sent after its end is dropped. */
export interface ServerCall {
  /** "/package.Service/Method" */
  readonly path: string;
  readonly caller: Caller;
  /** How long the client still waits, in milliseconds; Infinity if it has given no deadline. */
  left(): number;
  /** Sends a message. `taken` is called once: when the socket has taken it, or when it has been dropped. */
  send(message: Uint8Array, taken?: () => void): void;
  /** Ends the call successfully, after all messages. */
  end(trailers?: GrpcError["trailers"]): void;
  /** Ends the call with an error, after all messages. */
  fail(error: GrpcError): void;
  /** Ends the call at once, without a status: its client does not read. */
  cut(): void;
  /** Stops reading requests. */
  pause(): void;
  resume(): void;
}

/** Receives the requests of a call. Nothing is called after the end of the call. */
export interface CallHandler {
  /** The buffer must not be kept, unless it is the only message: it is a part of a larger one. */
  readonly message: (bytes: Buffer) => void;
  /** The client sends no more messages. Only called for a stream of requests. */
  readonly halfClosed?: () => void;
  /** The call has ended, but not by its service: its client has cancelled it, or made an error. */
  readonly cancelled: (code: status) => void;
}

export interface Service {
  /** A call with a single request message gets it when the request has ended. Only `unary` has a single response. */
  readonly type: "unary" | "serverStream" | "bidiStream";
  readonly serve: (call: ServerCall, headers: Headers) => CallHandler;
  /** Also for clients that prove no identity, such as health checks. */
  readonly isPublic?: boolean;
}

/** The methods of a node, by path. */
export type Services = Map<string, Service>;

interface Context {
  readonly services: Services;
  readonly access: Pick<Access, "identify">;
  readonly audit: Audit;
  readonly admission: Admission;
  readonly requestBytesMax: number;
}

/** Node's timers hold no longer span. A later deadline is ignored. */
const timerMsMax = 2 ** 31 - 1;
const pathShown = 256;

const notGrpc = encodeHeaders([[":status", 415]]);
const fixedHeaders = [
  [":status", 200],
  ["content-type", "application/grpc+proto"],
  ["grpc-accept-encoding", "identity,deflate,gzip"],
] as const;
const responseHeaders = encodeHeaders(fixedHeaders);
const successTrailers = encodeHeaders([["grpc-status", status.OK]]);

/** Serves the calls of all connections. */
export function newCallServer(context: Context): (stream: ServerStream, headers: Headers) => StreamHandler {
  return (stream, headers) => {
    if (!headers.get("content-type")?.startsWith("application/grpc")) {
      stream.headers(notGrpc, true);
      return ignored;
    }
    const path = headers.get(":path") ?? "";
    const call = new Http2Call(stream, path, headers, context);
    const service = context.services.get(path);
    const { caller } = call;
    const timeout = headers.get("grpc-timeout");
    if (service === undefined) {
      call.fail({ code: status.UNIMPLEMENTED, details: `unknown method: ${path.slice(0, pathShown)}` });
    } else if (caller.problem !== null && !service.isPublic) {
      call.fail(nativeError(unauthenticated(context.audit, caller, path)));
    } else if (timeout !== undefined && Number.isNaN(msOf(timeout))) {
      call.fail({ code: status.INTERNAL, details: `invalid grpc-timeout: "${timeout.slice(0, pathShown)}"` });
    } else {
      call.begin(service, headers);
      return call;
    }
    return ignored;
  };
}

const ignored: StreamHandler = { data: () => undefined, ended: () => undefined, closed: () => undefined };

class Http2Call implements ServerCall, StreamHandler {
  readonly path: string;
  readonly caller: Caller;
  readonly #stream: ServerStream;
  readonly #admission: Admission;
  readonly #reader: MessageReader;
  /** In milliseconds since 1970. */
  readonly #deadline: number;
  #timer: NodeJS.Timeout | null = null;
  #handler: CallHandler | null = null;
  /** The request, or the message of a stream, that has not arrived in full. */
  #unfinished: Transfer | null = null;
  #isSingle = false;
  /** The single message of the request. */
  #message: Buffer | null = null;
  #isPaused = false;
  #hasHeaders = false;
  #mustHalfClose = false;
  #isOver = false;

  constructor(stream: ServerStream, path: string, headers: Headers, context: Context) {
    const { access, admission, requestBytesMax } = context;
    this.path = path;
    this.caller = access.identify(stream.connection, headers.get("authorization"));
    this.#stream = stream;
    this.#admission = admission;
    const timeout = headers.get("grpc-timeout");
    this.#deadline = timeout === undefined ? Number.POSITIVE_INFINITY : Date.now() + msOf(timeout);
    this.#reader = new MessageReader({
      bytesMax: requestBytesMax,
      encoding: headers.get("grpc-encoding"),
      onMessage: (message) => this.#receive(message),
      onStored: (bytes) => this.#count(bytes),
      onError: (error) => this.#abort(error),
    });
  }

  begin({ type, serve }: Service, headers: Headers): void {
    this.#isSingle = type !== "bidiStream";
    if (this.#isSingle) this.#count(sizeOf(headers));
    // Unary calls get their response before the deadline.
    if (type !== "unary" && this.left() <= timerMsMax) {
      this.#timer = setTimeout(() => this.#abort(deadlineExceeded), this.left());
    }
    this.#handler = serve(this, headers);
  }

  // The service.

  left(): number {
    return this.#deadline === Number.POSITIVE_INFINITY ? this.#deadline : this.#deadline - Date.now();
  }

  send(message: Uint8Array, taken?: () => void): void {
    if (this.#isOver) return taken?.();
    if (!this.#hasHeaders) this.#stream.headers(responseHeaders, false);
    this.#hasHeaders = true;
    this.#stream.data(frameOf(message), taken);
  }

  end(trailers?: GrpcError["trailers"]): void {
    if (trailers === undefined && this.#hasHeaders) this.#finish(successTrailers);
    else this.#finish(this.#trailers(status.OK, trailers));
  }

  fail({ code, details, trailers }: GrpcError): void {
    // encodeURI rejects text that UTF-8 cannot encode, such as a shortened name that ends within a character.
    this.#finish(this.#trailers(code, { "grpc-message": encodeURI(Buffer.from(details).toString()), ...trailers }));
  }

  cut(): void {
    this.#close();
    this.#stream.reset(errorCodes.enhanceYourCalm);
  }

  pause(): void {
    this.#isPaused = true;
    this.#reader.pause();
    this.#stream.pause();
    if (this.#unfinished !== null) this.#admission.requests.suspend(this.#unfinished);
  }

  resume(): void {
    if (this.#isOver) return;
    this.#isPaused = false;
    if (this.#unfinished !== null) this.#admission.requests.restart(this.#unfinished);
    this.#stream.resume();
    this.#reader.resume();
    this.#halfClose();
  }

  #trailers(code: status, others: GrpcError["trailers"]): Buffer {
    const trailers = [["grpc-status", code] as const, ...Object.entries(others ?? {})];
    // A response without messages has all its headers in one frame.
    return encodeHeaders(this.#hasHeaders ? trailers : [...fixedHeaders, ...trailers]);
  }

  #finish(trailers: Buffer): void {
    if (this.#isOver) return;
    this.#close();
    this.#stream.headers(trailers, true);
  }

  /** Nothing more is received. */
  #close(): void {
    this.#isOver = true;
    this.#message = null;
    this.#reader.close();
    this.#arrived();
  }

  // The stream.

  data(chunk: Buffer): void {
    if (!this.#isOver) this.#reader.receive(chunk);
  }

  /** The client has ended the request. */
  ended(): void {
    this.#mustHalfClose = true;
    this.#halfClose();
  }

  closed(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    if (this.#isOver) return;
    this.#close();
    this.#handler?.cancelled(this.left() <= 0 ? status.DEADLINE_EXCEEDED : status.CANCELLED);
  }

  #receive(message: Buffer): void {
    if (this.#isOver) return;
    if (!this.#isSingle) {
      this.#arrived();
      this.#handler?.message(message);
    } else if (this.#message === null) {
      this.#message = Buffer.from(message);
      this.#count(message.length);
    } else this.#abort(tooMany);
  }

  /** Tells the service that the request has ended, once it has received all messages. */
  #halfClose(): void {
    if (!this.#mustHalfClose || this.#isOver) return;
    if (this.#reader.isIncomplete) return this.#abort(incomplete);
    if (!this.#reader.isEmpty) return;
    this.#mustHalfClose = false;
    this.#arrived();
    if (!this.#isSingle) return this.#handler?.halfClosed?.();
    const message = this.#message;
    this.#message = null;
    if (message === null) this.#abort(missing);
    else this.#handler?.message(message);
  }

  /** Counts bytes that are stored until the rest of the request arrives, or until the call is resumed. */
  #count(bytes: number): void {
    if (this.#isOver) return;
    const { requests } = this.#admission;
    this.#unfinished ??= requests.begin(this.caller.socket, 0, (reason) =>
      this.#abort(reason === "overdue" ? overdue : overShare),
    );
    if (this.#isPaused) requests.suspend(this.#unfinished);
    requests.grow(this.#unfinished, bytes);
  }

  #arrived(): void {
    if (this.#unfinished !== null) this.#admission.requests.end(this.#unfinished);
    this.#unfinished = null;
  }

  /** Ends the call because of an error that its service does not know. */
  #abort(error: GrpcError): void {
    if (this.#isOver) return;
    this.fail(error);
    this.#handler?.cancelled(error.code);
  }
}

const deadlineExceeded: GrpcError = { code: status.DEADLINE_EXCEEDED, details: "the deadline has passed" };
const missing: GrpcError = { code: status.UNIMPLEMENTED, details: "the request message is missing" };
const tooMany: GrpcError = { code: status.UNIMPLEMENTED, details: "this call has only one request message" };
const incomplete: GrpcError = { code: status.INTERNAL, details: "the request message is incomplete" };
const overdue: GrpcError = {
  code: status.DEADLINE_EXCEEDED,
  details: `the request did not arrive within ${receiveMsMax} ms`,
};
const overShare: GrpcError = {
  code: status.RESOURCE_EXHAUSTED,
  details: "too many bytes of unfinished requests on this connection (INFLIGHT_BYTES_MAX)",
};

/** The size of headers as HTTP/2 counts it. */
function sizeOf(headers: Headers): number {
  let bytes = 0;
  for (const [name, value] of headers) bytes += name.length + value.length + 32;
  return bytes;
}

const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };

/** The time that the header `grpc-timeout` allows, in milliseconds; NaN if it is invalid. */
const msOf = (timeout: string): number =>
  /^\d{1,8}[HMSmun]$/.test(timeout) ? Number.parseInt(timeout, 10) * (unitMs[timeout.at(-1) ?? ""] ?? 0) : Number.NaN;
