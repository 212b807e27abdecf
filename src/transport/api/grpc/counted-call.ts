// The part of a gRPC call that counts its memory. A client can make a node keep far more memory than it has sent. A
// single byte of an unfinished message keeps a whole buffer of the socket alive. And grpc-js expands compressed messages
// as they arrive, so 16 kB can become 10 MB. The public APIs of Node.js and grpc-js limit the size of one message, but
// neither show nor limit this memory.
//
// So this file copies each frame out of a larger buffer, expands a message only when its service reads it, and
// counts what one call still keeps. That needs private members of grpc-js, so package.json pins its version.
// docs/internals/WORKAROUNDS.md has the steps for an update.

import type { ServerHttp2Stream } from "node:http2";
import type { Socket } from "node:net";
import { Readable } from "node:stream";
import { gunzipSync, inflateSync } from "node:zlib";
import { type ServerInterceptingCallInterface, status } from "@grpc/grpc-js";
import { dropOldest, emptyFifo, fifoSize, oldest, pushLast } from "../../../actors/collections/fifo.ts";
import type { RequestContext } from "../request-context.ts";
import { Stream } from "../stream.ts";

/** A connection as its calls see it. */
export interface Connection {
  readonly socket: Socket;
  /** Asks for checks of its memory. */
  readonly watch: () => void;
  streamOpened(call: CountedCall): void;
  /** Nothing of the call is kept any more. */
  streamClosed(call: CountedCall): void;
  callBegan(): void;
  callEnded(): void;
  cut(reason: string): void;
}

/** The replaced methods are shared by all calls, and find theirs under this key. */
const owner = Symbol("call");
type Owned<Part> = Part & { [owner]: CountedCall };
type SentStatus = Parameters<ServerInterceptingCallInterface["sendStatus"]>[0];

/** A call of grpc-js, with its private members. */
type Transport = Owned<ServerInterceptingCallInterface> & {
  decoder: object;
  decompressMessage: (framed: Buffer, encoding: string) => Message;
};

/** A request message as it has arrived: its bytes, or `length` compressed ones. */
export type Message = Buffer | { readonly length: number; readonly expand: () => Buffer | Undecodable };
type Undecodable = { readonly code: status; readonly details: string };

/** A message begins with a flag for compression and its length. */
const prefixBytes = 5;
/** What a frame or a message takes besides its bytes. A single packet can hold thousands of both. */
const entryBytes = 200;
/** A few headers of frames, which `entryBytes` covers. */
const slackBytes = 64;
/** The decoder keeps the frames of its last message. It is replaced if they take more than this. */
const leftoverBytesMax = 1_024;

export abstract class CountedCall extends Stream<RequestContext> {
  /** Its index among the calls of its connection. */
  index = 0;
  protected readonly transport: Transport;
  protected readonly connection: Connection;
  /** The status that has been sent, which grpc-js may have done itself. */
  protected sentCode: status | null = null;
  readonly #sendStatus: Transport["sendStatus"];
  /** Where the frames end that are still kept. These and the next three fields are offsets in the stream. */
  readonly #frameEnds = emptyFifo<number>();
  #arrived: number;
  #received = 0;
  #dropped = 0;
  /** The whole messages that grpc-js has not delivered. */
  #messages = 0;
  #isDiscarding = false;

  constructor(
    context: RequestContext,
    connection: Connection,
    call: ServerInterceptingCallInterface,
    http2: ServerHttp2Stream,
  ) {
    super(context, null);
    const transport = call as Transport;
    const stream = http2 as Owned<ServerHttp2Stream>;
    this.transport = transport;
    this.connection = connection;
    this.#sendStatus = transport.sendStatus;
    this.#arrived = stream.readableLength;
    transport[owner] = this;
    transport.sendStatus = CountedCall.#sendFirstStatus;
    transport.decompressMessage = CountedCall.#postponeExpansion;
    stream[owner] = this;
    stream.push = CountedCall.#pushFrame;
    stream.on("close", CountedCall.#streamClosed);
  }

  /** Called by `checkMemory` while a part of a message has arrived, and no whole message waits. */
  protected abstract hasPartialMessage(): void;

  /**
   * At a second status, grpc-js would report the end of the call while Node.js still holds its unread messages, and
   * nothing would count them any more.
   */
  static readonly #sendFirstStatus = function (this: Transport, sent: SentStatus): void {
    const call = this[owner];
    if (call.sentCode !== null) return;
    call.sentCode = sent.code;
    call.#sendStatus.call(this, sent);
  };

  static readonly #postponeExpansion = function (this: Transport, framed: Buffer, encoding: string): Message {
    const call = this[owner];
    call.#messages += 1;
    const bytes = framed.subarray(prefixBytes);
    return encoding === "identity" ? bytes : compressed(bytes, encoding, call.context.settings.requestBytesMax);
  };

  static readonly #pushFrame = function (this: Owned<ServerHttp2Stream>, frame: Buffer | null): boolean {
    if (frame === null) return push.call(this, null);
    const call = this[owner];
    return call.#isDiscarding || frame.length === 0 || push.call(this, call.#keep(frame));
  };

  static readonly #streamClosed = function (this: Owned<ServerHttp2Stream>): void {
    const call = this[owner];
    call.connection.streamClosed(call);
  };

  /** grpc-js has delivered this message. */
  protected delivered({ length }: Message): void {
    const before = this.#bytes();
    this.#messages -= 1;
    this.#received += prefixBytes + length;
    for (let end = oldest(this.#frameEnds); end !== undefined && end <= this.#received; end = oldest(this.#frameEnds)) {
      this.#dropped = end;
      dropOldest(this.#frameEnds);
    }
    if (this.#received === this.#arrived && before > leftoverBytesMax) {
      const { transport, context } = this;
      transport.decoder = Reflect.construct(transport.decoder.constructor, [context.settings.requestBytesMax]);
    }
  }

  /** The call has ended. What has arrived stays in memory until the client closes the stream. */
  protected discard(): void {
    this.#isDiscarding = true;
  }

  /** Returns the bytes that are kept. */
  checkMemory(): number {
    if (this.#messages === 0 && this.#received < this.#arrived) this.hasPartialMessage();
    return this.#bytes();
  }

  #bytes(): number {
    return this.#arrived - this.#dropped + entryBytes * (fifoSize(this.#frameEnds) + this.#messages);
  }

  #keep(frame: Buffer): Buffer {
    const isWholeMessage = this.#received === this.#arrived && frame.length === framedLength(frame);
    // A service is about to read a single small message.
    if (!isWholeMessage || frame.length > entryBytes) this.connection.watch();
    this.#arrived += frame.length;
    pushLast(this.#frameEnds, this.#arrived);
    // A frame that has arrived alone keeps little else alive.
    if (frame.buffer.byteLength <= frame.length + slackBytes) return frame;
    const copy = Buffer.allocUnsafeSlow(frame.length);
    copy.set(frame);
    return copy;
  }
}

const { push } = Readable.prototype;

const framedLength = (frame: Buffer): number => (frame.length < prefixBytes ? 0 : prefixBytes + frame.readUInt32BE(1));

const compressed = (bytes: Buffer, encoding: string, bytesMax: number): Message => ({
  length: bytes.length,
  expand: () => decompress(bytes, encoding, bytesMax),
});

const decompressors = new Map([
  ["gzip", gunzipSync],
  ["deflate", inflateSync],
]);

function decompress(bytes: Buffer, encoding: string, maxOutputLength: number): Buffer | Undecodable {
  const run = decompressors.get(encoding);
  if (run === undefined) return { code: status.UNIMPLEMENTED, details: `unsupported grpc-encoding "${encoding}"` };
  try {
    // A copy, because a small result is part of a buffer of 16 kB.
    return Buffer.from(run(bytes, { maxOutputLength }));
  } catch (error) {
    return error instanceof RangeError
      ? { code: status.RESOURCE_EXHAUSTED, details: `the request message is larger than ${maxOutputLength} bytes` }
      : { code: status.INTERNAL, details: "cannot decompress the request message" };
  }
}
