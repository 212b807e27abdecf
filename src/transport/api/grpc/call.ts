// A gRPC call, as one object: the interceptor returns it to grpc-js, it listens to grpc-js, it counts its memory, and
// its request answers to it. It checks the caller before it reads a message.

import type { IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import { Metadata, type ServerInterceptingCallInterface, status } from "@grpc/grpc-js";
import {
  dropOldest,
  emptyFifo,
  type Fifo,
  fifoSize,
  oldest,
  pushLast,
  takeAll,
} from "../../../actors/collections/fifo.ts";
import { escapeControls } from "../../../host/logger.ts";
import { keepShapeOf } from "../../../host/shapes.ts";
import type { Caller } from "../../security/access.ts";
import { headerBytesMax, receiveMsMax } from "../admission/admission.ts";
import type { LongCall } from "../admission/long-calls.ts";
import type { Transfer } from "../admission/transfers.ts";
import { unauthenticated } from "../authorization.ts";
import { memoryShort } from "../error-messages.ts";
import { countFailure, type Meter } from "../metrics.ts";
import type { RequestContext } from "../request-context.ts";
import type { ApiMethod } from "../requests/method.ts";
import { Request, type Responder } from "../requests/request.ts";
import { type Failure, isFailure } from "../status-codes.ts";
import type { DuplexStream } from "../stream.ts";
import { type Connection, CountedCall, type Message } from "./counted-call.ts";
import { type GrpcError, nativeError } from "./errors.ts";
import type { TakenHeaders } from "./headers.ts";

/** Receives the messages of a stream of requests. Nothing is called after the end of the call. */
export interface Receiver {
  message(bytes: Buffer): void;
  /** The client sends no more messages. */
  halfClosed(): void;
}

/** How a method is served. Only `unary` has a single response. */
export type Service = {
  /** "/package.Service/Method" */
  readonly path: string;
  /** Null if its calls are not counted as a whole. */
  readonly meter: Meter | null;
  readonly toError: (failure: Failure) => GrpcError;
  /** Also for clients that prove no identity, such as health checks. */
  readonly isPublic?: boolean;
  /** It can last for hours and keeps no lease alive, so it is rejected while memory is short. */
  readonly isWatch?: boolean;
} & (
  | {
      readonly type: "unary" | "serverStream";
      /** Called when the single request message has arrived, and the request has ended. */
      readonly serve: (call: GrpcCall, bytes: Buffer) => void;
    }
  | { readonly type: "bidiStream"; readonly serve: (call: GrpcCall) => Receiver }
);

/** The methods of a node, by path. */
export type Services = Map<string, Service>;

/** What grpc-js has made of the headers of a call. */
export interface Incoming {
  readonly transport: ServerInterceptingCallInterface;
  readonly stream: ServerHttp2Stream;
  readonly headers: TakenHeaders;
}

export class GrpcCall extends CountedCall implements DuplexStream, Responder<object>, LongCall {
  /** Known before anything is read or sent. */
  caller!: Caller;
  /** Those that the node uses. */
  readonly headers: IncomingHttpHeaders | undefined;
  readonly #headerBytes: number;
  readonly #service: Service;
  #state: "starting" | "reading" | "over" = "starting";
  #receiver: Receiver | null = null;
  /** A request with a single message, until it has arrived in full. Its bytes count, and it has a time limit. */
  #single: Transfer | null = null;
  #message: Buffer | null = null;
  /** The time limit of a message in a stream of requests, of which a part has arrived. */
  #partial: Transfer | null = null;
  /** A request that may wait for a lock, until its connection admits another long call. */
  #held: Request | null = null;
  /** What grpc-js has delivered and the service has not received, or whether grpc-js has been asked for it. */
  #next: Message | "end" | "requested" | "none" = "none";
  /** The callbacks of the messages that the socket has not taken. It takes them in order. */
  #unsent: Fifo<(() => void) | undefined> | null = null;
  #isLong = false;
  #isPaused = false;
  #isInReadLoop = false;

  constructor(context: RequestContext, connection: Connection, service: Service, incoming: Incoming) {
    super(context, connection, incoming.transport, incoming.stream);
    this.headers = incoming.headers.kept;
    this.#headerBytes = incoming.headers.bytes;
    this.#service = service;
  }

  // grpc-js calls these five.

  /** If the client cancels the call while it waits for its turn, grpc-js calls nothing more. */
  start(): void {
    const { acceptPriority, callSlicer } = this.context.admission.eventLoop;
    const listen = (): void => this.transport.start(this);
    if (acceptPriority.isAccepting) acceptPriority.run(() => callSlicer.run(this.connection.socket, listen));
    else callSlicer.run(this.connection.socket, listen);
  }

  onReceiveMetadata(): void {
    const isTooLarge = this.#headerBytes > headerBytesMax;
    const { connection, context } = this;
    const caller = context.access.identify(connection.socket, isTooLarge ? undefined : this.headers?.authorization);
    this.caller = caller;
    connection.callBegan();
    if (isTooLarge) this.abort(headersTooLarge(this.#headerBytes));
    else if (caller.withNewKeys === undefined || this.#service.isPublic) this.#authenticated(caller);
    else void caller.withNewKeys().then((again) => this.#authenticated(again));
  }

  onReceiveMessage(message: Message): void {
    this.delivered(message);
    this.#receive(message);
  }

  onReceiveHalfClose(): void {
    // Node.js also ends the request of a stream that was reset. Another read lets grpc-js report the reset first.
    this.transport.startRead();
    process.nextTick(GrpcCall.#receiveEnd, this);
  }

  /** The status has been sent, or the client has cancelled the call, or grpc-js has ended it. */
  onCancel(): void {
    this.discard();
    this.#stop();
    // First, because what is dropped counts as taken, and must not let the call continue.
    if (this.isOpen) {
      // The timer of grpc-js can fire before the wall clock has reached the deadline.
      const isLate = this.sentCode === status.DEADLINE_EXCEEDED || this.left() <= 0;
      this.close(isLate ? status.DEADLINE_EXCEEDED : status.CANCELLED);
    }
    if (this.#unsent !== null && fifoSize(this.#unsent) > 0) for (const taken of takeAll(this.#unsent)) taken?.();
    this.connection.callEnded();
  }

  // Beginning.

  #authenticated(caller: Caller): void {
    const { admission, audit, meter, settings } = this.context;
    const { path, type, isPublic, isWatch } = this.#service;
    this.caller = caller;
    const isAllowed = caller.problem === null || isPublic;
    if (!isAllowed || (isWatch === true && admission.memory.pressure.room() === 0)) {
      const failure = isAllowed ? memoryShort(settings.memory, "new watches") : unauthenticated(audit, caller, path);
      countFailure(meter(path.slice(1), "grpc"), caller, failure.reason);
      return this.abort(nativeError(failure));
    }
    // The call can end while the key of its token is fetched.
    if (this.#state === "over") return;
    if (type === "unary") this.#beginReading();
    else this.#beginLong();
  }

  /** Sessions and heartbeats renew leases, so they are never refused. */
  get mayBeRefused(): boolean {
    return this.#service.type !== "bidiStream";
  }

  #beginLong(): void {
    this.#isLong = true;
    this.context.admission.streams.longCalls.add(this.connection.socket, this);
  }

  admitted(): void {
    const request = this.#held;
    this.#held = null;
    if (request !== null) return request.begin();
    this.#beginReading();
    this.context.admission.streams.longCalls.stays(this.connection.socket, this);
  }

  #beginReading(): void {
    const service = this.#service;
    if (service.type === "bidiStream") {
      this.#beginMetering();
      this.endAtStop();
      const receiver = service.serve(this);
      if (this.#state === "over") return;
      this.#receiver = receiver;
      this.#state = "reading";
    } else {
      this.#state = "reading";
      this.#single = this.#beginTransfer();
      this.context.admission.memory.requests.grow(this.#single, this.#headerBytes);
    }
    this.#read();
  }

  /** A call counts from the moment at which its service gets it. */
  #beginMetering(): void {
    this.meter = this.#service.meter;
    this.startedAt = this.context.now();
    this.renewedAt = this.startedAt;
  }

  // Reading.

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#read();
  }

  #beginTransfer(): Transfer {
    return this.context.admission.memory.requests.begin(this.connection.socket, 0, abortUnfinished, this);
  }

  protected hasPartialMessage(): void {
    if (this.#receiver !== null && this.#next === "requested") this.#partial ??= this.#beginTransfer();
  }

  #endPartial(): void {
    if (this.#partial !== null) this.context.admission.memory.requests.end(this.#partial);
    this.#partial = null;
  }

  #endSingle(): void {
    if (this.#single !== null) this.context.admission.memory.requests.end(this.#single);
    this.#single = null;
    this.#message = null;
  }

  static #receiveEnd(call: GrpcCall): void {
    call.#receive("end");
  }

  #receive(next: Message | "end"): void {
    this.#endPartial();
    this.#next = next;
    this.#read();
  }

  /** A loop, because grpc-js delivers stored messages synchronously, and there can be thousands. */
  #read(): void {
    if (this.#isInReadLoop) return;
    this.#isInReadLoop = true;
    while (this.#state === "reading" && !this.#isPaused && this.#next !== "requested") {
      const next = this.#next;
      this.#next = typeof next === "string" ? "requested" : "none";
      if (next === "none") this.transport.startRead();
      else this.#deliver(next !== "end" && "expand" in next ? next.expand() : next);
    }
    this.#isInReadLoop = false;
  }

  #deliver(next: Buffer | GrpcError | "end"): void {
    if (next !== "end" && "code" in next) this.abort(next);
    else if (this.#single !== null) this.#collect(this.#single, next);
    else if (next === "end") this.#receiver?.halfClosed();
    else this.#receiver?.message(next);
  }

  /** The service gets a single message when the request has ended. */
  #collect(single: Transfer, next: Buffer | "end"): void {
    const message = this.#message;
    if (next === "end") {
      if (message === null) return this.abort(missing);
      this.#endSingle();
      this.#beginMetering();
      return void this.#service.serve(this, message);
    }
    if (message !== null) return this.abort(tooMany);
    this.#message = next;
    this.context.admission.memory.requests.grow(single, next.length);
  }

  // The request of a unary call.

  run(method: ApiMethod, input: object, encoded: Buffer): void {
    const arrival = { input, size: encoded.length, receivedAt: this.startedAt, headers: this.headers, encoded };
    const request = new Request(this.context, method, this, arrival);
    this.call = request.call;
    if (method.wait(input) <= 0) return request.begin();
    this.#held = request;
    this.endAtStop();
    this.#beginLong();
  }

  left(): number {
    return Number(this.transport.getDeadline()) - Date.now();
  }

  onQueued(): void {
    this.queued();
    this.context.admission.streams.longCalls.stays(this.connection.socket, this);
  }

  onResponse(response: object | Failure, request: Request): void {
    this.call = null;
    if (isFailure(response)) return this.fail(response);
    const method = request.method as ApiMethod;
    this.close(status.OK, method.lockStatus?.(response));
    this.send(method.serialize(response));
    this.#finish(status.OK, "", method.trailers?.(response));
    // It also keeps its objects of grpc-js and Node.js.
    keepShapeOf(this);
  }

  // Writing. Everything that is written after the end is dropped.

  write(message: Uint8Array, taken?: () => void): void {
    if (this.#state === "over") return taken?.();
    this.#unsent ??= emptyFifo();
    const unsent = this.#unsent;
    pushLast(unsent, taken);
    // The next message need not wait for the callback: Node.js queues them, and writes them together.
    if (this.sentCode === null) this.transport.sendMessage(asBuffer(message), () => takeOldest(unsent));
  }

  /** Ends the call with an error that is no `Failure`. */
  abort(error: GrpcError): void {
    this.close(error.code);
    this.#writeError(error);
  }

  protected writeEnd(): void {
    this.#finish(status.OK, "", undefined);
  }

  protected writeFailure(failure: Failure): void {
    this.#writeError(this.#service.toError(failure));
  }

  /** grpc-js cannot reset a single stream. */
  protected cut(): void {
    this.#stop();
    this.connection.cut("slow consumer: the client does not read its responses");
  }

  #writeError({ code, details, trailers }: GrpcError): void {
    // grpc-js throws for text that UTF-8 cannot encode, such as a shortened name that ends within a character.
    this.#finish(code, escapeControls(Buffer.from(details).toString()), trailers);
  }

  #finish(code: status, details: string, trailers: GrpcError["trailers"]): void {
    if (this.#state === "over") return;
    this.#stop();
    this.transport.sendStatus({ code, details, metadata: trailers === undefined ? null : metadataOf(trailers) });
  }

  /** Nothing more is received or sent. */
  #stop(): void {
    this.#state = "over";
    this.#receiver = null;
    this.#held = null;
    this.#endSingle();
    this.#endPartial();
    if (!this.#isLong) return;
    this.#isLong = false;
    this.context.admission.streams.longCalls.delete(this.connection.socket, this);
  }
}

const abortUnfinished = (reason: "overdue" | "share", call: GrpcCall): void =>
  call.abort(reason === "overdue" ? overdue : overShare);

function takeOldest(unsent: Fifo<(() => void) | undefined>): void {
  if (fifoSize(unsent) === 0) return;
  const taken = oldest(unsent);
  dropOldest(unsent);
  taken?.();
}

function metadataOf(trailers: Readonly<Record<string, string>>): Metadata {
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(trailers)) metadata.set(name, value);
  return metadata;
}

const asBuffer = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

const missing: GrpcError = { code: status.UNIMPLEMENTED, details: "the request message is missing or incomplete" };
const tooMany: GrpcError = { code: status.UNIMPLEMENTED, details: "this call has only one request message" };
const overdue: GrpcError = {
  code: status.DEADLINE_EXCEEDED,
  details: `the request did not arrive within ${receiveMsMax} ms`,
};
const overShare: GrpcError = {
  code: status.RESOURCE_EXHAUSTED,
  details: "too many bytes of unfinished requests on this connection (INFLIGHT_BYTES_MAX)",
};
const headersTooLarge = (bytes: number): GrpcError => ({
  code: status.RESOURCE_EXHAUSTED,
  details: `the headers (metadata and token) are too large: ${bytes} bytes (maximum ${headerBytesMax})`,
});
