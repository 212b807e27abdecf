import { EventEmitter, once } from "node:events";
import type { Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { defaultTimeouts, keepAlive, readMessages } from "../../../../src/transport/peers/stream.ts";
import { framed, pauseThread } from "../streams.ts";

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

/** A connection that may be silent for 300 ms. Timers fire in the order in which they are due, however late they are. */
function keptAlive() {
  const errors: string[] = [];
  const socket = new EventEmitter();
  const destroy = ({ message }: Error): void => {
    errors.push(message);
    socket.emit("close");
  };
  keepAlive(Object.assign(socket, { destroy }) as Socket, { ...defaultTimeouts, idleMs: 100, responseMs: 200 });
  return { socket, errors };
}

test("a connection is not closed for its silence during a pause of this node, however often that happens", async () => {
  const { socket, errors } = keptAlive();
  for (let round = 0; round < 2; round += 1) {
    const overdue = pause(350);
    pauseThread(400);
    await overdue;
    socket.emit("data");
  }
  socket.emit("close");
  await pause(350);
  assert.equal(errors, []);
});

for (const isPaused of [false, true]) {
  test(`a silent connection is closed if this node ${isPaused ? "is paused again and again" : "runs"}`, async () => {
    const startedAt = performance.now();
    const { socket, errors } = keptAlive();
    const pauses = setInterval(() => isPaused && pauseThread(400), 10);
    await once(socket, "close");
    clearInterval(pauses);
    assert.equal(errors, ["received nothing for 300 ms"]);
    // Node.js rounds the start of a timer down.
    assert.ok(performance.now() - startedAt > 295);
  });
}

test.run();
