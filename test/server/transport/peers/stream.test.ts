import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { readMessages } from "../../../../src/transport/peers/stream.ts";
import { framed } from "../streams.ts";

const test = suite("transport/peers stream");

/** The messages that arrive if `bytes` are received in chunks of this size. */
function received(bytes: Uint8Array, chunkBytes: number): Buffer[] {
  const messages: Buffer[] = [];
  const source = new EventEmitter();
  readMessages(source as Socket, {
    bytesMax: () => bytes.length,
    onMessage: (message) => messages.push(Buffer.from(message)),
    onError: (error) => {
      throw error;
    },
  });
  // All chunks use the same memory. So a reader that kept one instead of copying it would return wrong bytes.
  const chunk = Buffer.alloc(chunkBytes);
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    const part = bytes.subarray(at, at + chunkBytes);
    chunk.set(part);
    source.emit("data", chunk.subarray(0, part.length));
  }
  return messages;
}

test("messages are the same in chunks of any size, and keepalives between them are skipped", () => {
  const messages = [5, 1, 0, 0, 300, 4, 0].map((size) =>
    Buffer.from(Array.from({ length: size }, (_, at) => at + size)),
  );
  const bytes = Buffer.concat(messages.map((message, at) => framed(message, at === 0)));
  const expected = messages.filter(({ length }) => length > 0);
  for (let size = 1; size <= bytes.length; size++) assert.equal(received(bytes, size), expected, `chunks of ${size}`);
});

test("a large message in many small chunks is copied once", () => {
  const message = Buffer.alloc(16 << 20, 7);
  // If each chunk were appended to a copy of the previous ones, this would take minutes.
  const start = performance.now();
  const [only] = received(framed(message, true), 64);
  assert.ok(only?.equals(message));
  assert.ok(performance.now() - start < 20_000);
});

test.run();
