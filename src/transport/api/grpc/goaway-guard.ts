// In some versions of Node.js, a request that arrives while an HTTP/2 session closes corrupts the memory of the process
// (nodejs/node#64113). Node.js closes a session when the server shuts down, and when the client sends GOAWAY. So any
// client could crash a node, and no option prevents that.
//
// The guard stands between the socket and the session, and keeps the session open as long as the socket. It hides the
// client's GOAWAY from Node.js by changing the type of that frame, and writes the server's GOAWAY itself.

import type { Socket } from "node:net";
import { Duplex } from "node:stream";

/** The first version with the fix, by major version. All after 26 have it, and no others. */
const firstFixed: Readonly<Record<number, readonly [minor: number, patch: number]>> = {
  22: [23, 2],
  24: [18, 1],
  26: [5, 1],
};

export function needsGoawayGuard(nodeVersion: string): boolean {
  const [major = 0, minor = 0, patch = 0] = nodeVersion.split(".").map((part) => Number.parseInt(part, 10));
  const fixed = firstFixed[major];
  if (fixed === undefined) return major < 26;
  return minor === fixed[0] ? patch < fixed[1] : minor < fixed[0];
}

// RFC 9113 §3.4 and §4.1. A frame begins with its length in three bytes and its type, and five more bytes of header.
const prefaceBytes = 24;
const lengthBytes = 3;
const restOfHeaderBytes = 5;
const goawayType = 7;
/** HEADERS and CONTINUATION. */
const headerTypes: readonly number[] = [1, 9];
/** Receivers ignore frames of unknown types (§5.5). */
const unknownType = 0xff;
/** It names the highest possible stream, because requests that are under way are still served (§6.8). */
const goawayFrame = Buffer.from([0, 0, 8, goawayType, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0]);

export class GoawayGuard extends Duplex {
  readonly #socket: Socket;
  readonly #onGoaway: () => void;
  /** What has arrived and has not been passed on. */
  readonly #pieces: Buffer[] = [];
  #isPieceWanted = false;
  #isInHeaders = false;
  /** How many bytes come before the next frame. */
  #skip = prefaceBytes;
  /** The length of the next frame, as far as its bytes have arrived. */
  #length = 0;
  #lengthBytesRead = 0;
  /** The first frame of a server must be its settings. */
  #hasWritten = false;
  #isGoawayDue = false;
  /** The bytes that had been written at the last check, if Node.js was neither reading nor writing then. */
  #stoppedAt: number | null = null;

  /** `onGoaway` is called when the client sends GOAWAY. */
  constructor(socket: Socket, onGoaway: () => void) {
    super({ readableHighWaterMark: 0 });
    this.#socket = socket;
    this.#onGoaway = onGoaway;
    socket.on("data", (chunk: Buffer) => {
      this.#scan(chunk);
      if (this.#isPieceWanted) this.#passOn();
      else socket.pause();
    });
    socket.once("close", () => this.destroy());
  }

  /** Node.js writes whole frames, so this one never lands within another. */
  sendGoaway(): void {
    this.#isGoawayDue = !this.#hasWritten;
    if (this.#hasWritten && this.#socket.writable) this.#socket.write(goawayFrame);
  }

  /** After an error of the protocol, these versions stop reading but keep the calls open. Call it regularly. */
  check(): void {
    const stoppedAt = this.isPaused() && this.writableLength === 0 ? this.#socket.bytesWritten : null;
    if (stoppedAt !== null && stoppedAt === this.#stoppedAt) this.destroy();
    this.#stoppedAt = stoppedAt;
  }

  /**
   * Hides GOAWAY frames, and makes a piece of each frame with headers. Behind a stream like this one, Node.js announces
   * a request only after the whole piece, and grpc-js throws if a later frame has already ended that request.
   */
  #scan(chunk: Buffer): void {
    let start = 0;
    const endPiece = (end: number): void => {
      if (end > start) this.#pieces.push(chunk.subarray(start, end));
      start = end;
    };
    let at = this.#skip;
    for (; at < chunk.length; at += 1) {
      if (this.#isInHeaders) endPiece(at);
      const byte = chunk[at] as number;
      this.#isInHeaders = this.#lengthBytesRead === lengthBytes && headerTypes.includes(byte);
      if (this.#lengthBytesRead < lengthBytes) {
        this.#length = 256 * this.#length + byte;
        this.#lengthBytesRead += 1;
        continue;
      }
      if (this.#isInHeaders) endPiece(at);
      if (byte === goawayType) {
        chunk[at] = unknownType;
        this.#onGoaway();
      }
      at += restOfHeaderBytes + this.#length;
      this.#length = 0;
      this.#lengthBytesRead = 0;
    }
    this.#skip = at - chunk.length;
    endPiece(chunk.length);
  }

  #passOn(): void {
    const piece = this.#pieces.shift();
    this.#isPieceWanted = piece === undefined;
    if (piece === undefined) this.#socket.resume();
    else this.push(piece);
  }

  override _read(): void {
    // After Node.js has announced the request of the last piece.
    process.nextTick(() => this.#passOn());
  }

  override _writev(writes: readonly { readonly chunk: Buffer }[], done: () => void): void {
    if (!this.#socket.writable) return done();
    // An error closes the socket, and with it the guard.
    this.#socket.write(Buffer.concat(writes.map(({ chunk }) => chunk)), () => done());
    this.#hasWritten = true;
    if (this.#isGoawayDue) this.sendGoaway();
  }

  override _final(done: () => void): void {
    this.#socket.end(() => done());
  }

  override _destroy(_error: Error | null, done: () => void): void {
    this.#socket.destroy();
    done();
  }
}
