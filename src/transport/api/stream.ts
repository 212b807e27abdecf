// The response to a call over gRPC or HTTP, whether it has one message or many. A stream counts the bytes that its socket
// has not taken, cuts a slow consumer, ends when the node stops or the rights of its client change, and is counted in
// the metrics. It ends once, whatever ends it first. It knows nothing of what its messages mean.

import { status } from "@grpc/grpc-js";
import type { CallId } from "../../actors/core/messages.ts";
import { type Instant, millis } from "../../actors/core/scalars.ts";
import type { Caller } from "../security/access.ts";
import type { Admission } from "./admission/admission.ts";
import type { Transfer } from "./admission/transfers.ts";
import type { Meter } from "./metrics.ts";
import type { Calls } from "./requests/calls.ts";
import { type Failure, grpcStatus, type Reason } from "./status-codes.ts";

export interface StreamContext {
  readonly now: () => Instant;
  readonly calls: Calls;
  readonly admission: Admission;
  readonly streams: OpenStreams;
}

/** A stream whose client also sends many messages. */
export interface DuplexStream extends Stream {
  /** How long the client still waits, in milliseconds; Infinity if it has given no deadline. */
  left(): number;
  /** Stops reading from the client. */
  pause(): void;
  resume(): void;
}

export abstract class Stream<Context extends StreamContext = StreamContext> {
  abstract readonly caller: Caller;
  startedAt: Instant;
  /** The call at the gateway for which the stream waits. It is cancelled when the stream ends. */
  call: CallId | null = null;
  /** Called when the stream ends, before its status is sent. */
  onClose: ((code: status) => void) | null = null;
  /** When a session's lease was last renewed. */
  renewedAt: Instant;
  protected readonly context: Context;
  protected meter: Meter | null;
  #queuedAt: Instant | null = null;
  #isOpen = true;
  #endsAtStop = false;

  constructor(context: Context, meter: Meter | null) {
    this.context = context;
    this.meter = meter;
    this.startedAt = context.now();
    this.renewedAt = this.startedAt;
  }

  /** Sends bytes without counting them. `taken` is called once the socket has them, or they have been dropped. */
  abstract write(bytes: Uint8Array, taken?: () => void): void;
  /** Ends the response successfully, after all messages. */
  protected abstract writeEnd(): void;
  /** Ends the response with an error, in the format of its interface. */
  protected abstract writeFailure(failure: Failure): void;
  /** Ends the response at once, without a status: its client would not read it. */
  protected abstract cut(): void;

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** For a stream that can last for hours. It then ends at once at a stop, while others have a moment to complete. */
  endAtStop(): void {
    if (!this.#isOpen) return;
    this.#endsAtStop = true;
    this.context.streams.add(this);
  }

  /** The request begins to wait for a lock, which is no part of its latency. */
  queued(): void {
    this.#queuedAt ??= this.context.now();
  }

  /** Sends a message. The stream is cut if the socket does not take it in time, even after the end of the stream. */
  send(message: Uint8Array, taken?: () => void): void {
    this.#send(message, message.length, taken);
  }

  /**
   * Sends messages that no request has reserved memory for. So the stream is also cut if its connection has more than
   * its share of unsent bytes.
   */
  push(messages: readonly Uint8Array[], taken: () => void): void {
    const last = messages.at(-1);
    if (last === undefined) return taken();
    for (const message of messages.slice(0, -1)) this.write(message);
    const bytes = messages.reduce((sum, { length }) => sum + length, 0);
    // Only the bytes by which a transfer grows are compared with the share.
    this.context.admission.memory.responses.grow(this.#send(last, 0, taken), bytes);
  }

  #send(message: Uint8Array, countedBytes: number, taken: (() => void) | undefined): Transfer {
    const { responses } = this.context.admission.memory;
    const transfer = responses.begin<Stream>(this.caller.socket, countedBytes, Stream.#cutUnread, this);
    this.write(message, () => {
      responses.end(transfer);
      taken?.();
    });
    return transfer;
  }

  static #cutUnread(_reason: unknown, stream: Stream): void {
    stream.close(grpcStatus.unread);
    stream.cut();
  }

  end(): void {
    if (this.close(status.OK)) this.writeEnd();
  }

  /** `countedAs` is the reason for the metrics. */
  fail(failure: Failure, countedAs: Reason = failure.reason): void {
    if (this.close(grpcStatus[countedAs], 0, countedAs)) this.writeFailure(failure);
  }

  /** Ends the stream, but sends no status. Returns whether it was still open. The arguments are as in `Meter`. */
  close(code: status, lockStatus = 0, reason?: Reason): boolean {
    if (!this.#isOpen) return false;
    this.#isOpen = false;
    const { streams, calls, now } = this.context;
    if (this.#endsAtStop) streams.delete(this);
    if (this.call !== null) calls.cancel(this.call);
    this.onClose?.(code);
    this.meter?.count(code, lockStatus, millis((this.#queuedAt ?? now()) - this.startedAt), this.caller, reason);
    return true;
  }
}

/** The streams that would not end by themselves when the node stops, or when the rights of a client change. */
export class OpenStreams extends Set<Stream> {
  /** Ends the streams of all clients for which `isEnded` returns true. */
  end(failure: Failure, isEnded: (caller: Caller) => boolean = () => true): void {
    for (const stream of this) if (isEnded(stream.caller)) stream.fail(failure);
  }
}
