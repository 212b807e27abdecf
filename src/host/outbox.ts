// Sends messages between threads. Each message is encoded when it is sent. At the end of an event-loop turn, each
// channel posts the bytes of all its messages together. One `postMessage` call costs much more than an additional
// message, and wakes the other thread only once. A batch without an urgent message waits a moment for one.

import type { MessagePort } from "node:worker_threads";
import { Reader, Writer } from "./codec/bytes.ts";
import { type Codec, sequence } from "./codec/schema.ts";
import { keepShapeOf } from "./shapes.ts";

keepShapeOf(new Reader(new Uint8Array()));

/** Adds a message to the batch of one channel. */
export type Post<Message> = (message: Message) => void;

/** The outgoing ends of all channels of a thread. */
interface Outbox {
  readonly open: <Message>(
    port: MessagePort,
    codec: Codec<Message>,
    mayLinger?: (message: Message) => boolean,
  ) => Post<Message>;
  /** Posts the batches that are due immediately instead of at the end of the turn. */
  readonly flush: () => void;
}

interface Batch {
  readonly port: MessagePort;
  readonly writer: Writer;
  /** Whether it is posted at the end of this turn. */
  isDue: boolean;
  lingering: NodeJS.Timeout | undefined;
}

/** How long a batch waits at most for an urgent message, and the size at which it stops waiting. */
const lingerMs = 5;
const lingerBytesMax = 16 * 1024;

/** `atEndOfTurn` runs a function at the end of the current event-loop turn. */
export function openOutbox(atEndOfTurn: (flush: () => void) => void = setImmediate): Outbox {
  let waiting: Batch[] = [];

  const flush = (): void => {
    if (waiting.length === 0) return;
    const batches = waiting;
    waiting = [];
    for (const batch of batches) {
      clearTimeout(batch.lingering);
      batch.lingering = undefined;
      batch.isDue = false;
      // Copied, not transferred: at a thread's first transfer, V8 discards all compiled code that uses a buffer.
      batch.port.postMessage(batch.writer.take());
    }
  };

  const makeDue = (batch: Batch): void => {
    if (batch.isDue) return;
    batch.isDue = true;
    if (waiting.push(batch) === 1) atEndOfTurn(flush);
  };

  const open: Outbox["open"] = (port, codec, mayLinger) => {
    const batch: Batch = { port, writer: new Writer(), isDue: false, lingering: undefined };
    return (message) => {
      batch.writer.append(codec, message);
      if (batch.isDue) return;
      if (batch.writer.length >= lingerBytesMax || !mayLinger?.(message)) makeDue(batch);
      else batch.lingering ??= setTimeout(makeDue, lingerMs, batch);
    };
  };

  return { open, flush };
}

/** The incoming end of a channel. */
interface Incoming<Message> {
  readonly port: MessagePort;
  readonly codec: Codec<Message>;
  /** Whether commands stay encoded, because this thread only passes them on. */
  readonly isSealed?: boolean;
}

/** Receives the messages of one channel in order. The port keeps its thread alive until it is closed. */
export function takeMessages<Message>(
  { port, codec, isSealed = false }: Incoming<Message>,
  take: (messages: readonly Message[]) => void,
): void {
  const all = sequence(codec);
  port.on("message", (bytes: Uint8Array) => {
    take(all.read(new Reader(bytes, isSealed)));
  });
  port.on("messageerror", (error) => {
    throw error;
  });
}
