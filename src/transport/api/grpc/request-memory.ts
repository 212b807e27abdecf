// A client can make a node keep far more memory than it has sent. A single byte of an unfinished message keeps a whole
// buffer of the socket alive. And grpc-js expands compressed messages as they arrive, so 16 kB can become 10 MB. The
// public APIs of Node.js and grpc-js limit the size of one message, but neither show nor limit this memory.
//
// So this file copies each frame out of a larger buffer, expands a message only when its service reads it, and
// counts what one call still keeps. That needs private members of grpc-js, so package.json pins its version.
// docs/internals/WORKAROUNDS.md has the steps for an update.

import type { ServerHttp2Stream } from "node:http2";
import { gunzipSync, inflateSync } from "node:zlib";
import { type ServerInterceptingCallInterface, status } from "@grpc/grpc-js";
import { dropOldest, emptyFifo, fifoSize, oldest, pushLast } from "../../../actors/collections/fifo.ts";

interface PrivateMembers {
  readonly stream: ServerHttp2Stream;
  decoder: object;
  decompressMessage: (framed: Buffer, encoding: string) => Message;
}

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

export class RequestMemory {
  /** Called by `check` while a part of a message has arrived, and no whole message waits. */
  onPartial: (() => void) | null = null;
  /** Called when bytes arrive, unless they are one small message, which its service is about to read. */
  onBytes: (() => void) | null = null;
  readonly #call: PrivateMembers;
  readonly #bytesMax: number;
  /** Where the frames end that are still kept. These and the next three fields are offsets in the stream. */
  readonly #frameEnds = emptyFifo<number>();
  #arrived: number;
  #received = 0;
  #dropped = 0;
  /** The whole messages that grpc-js has not delivered. */
  #messages = 0;
  #isDiscarding = false;

  /** `closed` is called when nothing is kept any more. */
  constructor(call: ServerInterceptingCallInterface, bytesMax: number, closed: () => void) {
    this.#call = call as unknown as PrivateMembers;
    this.#bytesMax = bytesMax;
    const { stream } = this.#call;
    this.#arrived = stream.readableLength;
    const { push } = stream;
    stream.push = (frame: Buffer | null): boolean => {
      if (frame === null) return push.call(stream, null);
      return this.#isDiscarding || frame.length === 0 || push.call(stream, this.#keep(frame));
    };
    stream.once("close", closed);
    this.#call.decompressMessage = (framed, encoding) => {
      this.#messages += 1;
      const bytes = framed.subarray(prefixBytes);
      if (encoding === "identity") return bytes;
      return { length: bytes.length, expand: () => decompress(bytes, encoding, bytesMax) };
    };
  }

  /** grpc-js has delivered this message. */
  received({ length }: Message): void {
    const before = this.#bytes();
    this.#messages -= 1;
    this.#received += prefixBytes + length;
    for (let end = oldest(this.#frameEnds); end !== undefined && end <= this.#received; end = oldest(this.#frameEnds)) {
      this.#dropped = end;
      dropOldest(this.#frameEnds);
    }
    if (this.#received === this.#arrived && before > leftoverBytesMax) {
      this.#call.decoder = Reflect.construct(this.#call.decoder.constructor, [this.#bytesMax]);
    }
  }

  /** The call has ended. What has arrived stays in memory until the client closes the stream. */
  discard(): void {
    this.#isDiscarding = true;
  }

  /** Returns the bytes that are kept. */
  check(): number {
    if (this.#messages === 0 && this.#received < this.#arrived) this.onPartial?.();
    return this.#bytes();
  }

  #bytes(): number {
    return this.#arrived - this.#dropped + entryBytes * (fifoSize(this.#frameEnds) + this.#messages);
  }

  #keep(frame: Buffer): Buffer {
    const isWholeMessage = this.#received === this.#arrived && frame.length === framedLength(frame);
    if (!isWholeMessage || frame.length > entryBytes) this.onBytes?.();
    this.#arrived += frame.length;
    pushLast(this.#frameEnds, this.#arrived);
    // A frame that has arrived alone keeps little else alive.
    if (frame.buffer.byteLength <= frame.length + slackBytes) return frame;
    const copy = Buffer.allocUnsafeSlow(frame.length);
    copy.set(frame);
    return copy;
  }
}

const framedLength = (frame: Buffer): number => (frame.length < prefixBytes ? 0 : prefixBytes + frame.readUInt32BE(1));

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
