// Limits the HTTP/2 streams of all connections together. A stream takes its memory as soon as its headers are read,
// before any queue can reject its call, and a few dozen connections could fill a small heap in one turn of the event
// loop.
//
// When memory is about to run out, a thread lowers the stream limit of each busy connection. The client then keeps its
// further calls. Those under way are refused (RFC 9113 §5.1.2), and not every client or proxy repeats them, so this is
// the last resort. The limits rise again as far as the free memory allows.

import type { Instant } from "../../../actors/core/scalars.ts";
import type { MemoryPressure } from "../../../host/memory-pressure.ts";

export interface LimitedConnection {
  /** Its open streams. */
  streams(): number;
  /** Those that do not end soon. They come on top of its share, so that a renewal always finds a stream. */
  stayingStreams(): number;
  /** Sends the limit to the client. Returns false if that must wait, because earlier ones are not acknowledged. */
  limitStreams(streams: number): boolean;
  hasAcknowledgedLimits(): boolean;
}

interface Lowered {
  /** The streams that it gets when there is no room. */
  readonly share: number;
  limit: number;
  /** When it has last used all its streams, or had yet to acknowledge its limit. */
  busyAt: Instant;
}

/** A connection gets its usual limit back when it has not reached the lowered one for this long. */
const calmMs = 10_000;
/** With fewer streams, lowering their limit would save little. */
const fewStreams = 1_000;
/** A connection with this many is busy even below its share, because a flood can come over many connections. */
const busyStreams = 16;
/** A call with its stream takes 12 kB, and the heap grows by more than that before it is collected. */
const streamBytes = 48_000;
/** Serving a call whose stream has waited leaves this much garbage, which stays until the next full collection. */
const garbageBytes = 3_000;
/** The first limited connection gets 256 streams, the second 128, and so on. A thousand get 3,000 together. */
const shareOf = (rank: number): number => Math.max(2, Math.floor(256 / rank));

export interface StreamsThread {
  readonly usualLimit: number;
  readonly ioThreads: number;
  readonly pressure: Pick<MemoryPressure, "room" | "isCritical">;
  /** The staying streams of all connections. No stream limit would end them. */
  readonly stayingStreams: () => number;
  readonly now: () => Instant;
}

export class StreamLimits {
  readonly #thread: StreamsThread;
  readonly #lowered = new Map<LimitedConnection, Lowered>();
  #streams = 0;

  constructor(thread: StreamsThread) {
    this.#thread = thread;
  }

  opened(connection: LimitedConnection): void {
    const { usualLimit, pressure, stayingStreams, now } = this.#thread;
    this.#streams += 1;
    const lowered = this.#lowered.get(connection);
    if (lowered !== undefined && connection.streams() >= lowered.limit) lowered.busyAt = now();
    if (this.#streams - stayingStreams() <= fewStreams || !pressure.isCritical(this.#garbageToCome())) return;
    const share = lowered?.share ?? shareOf(this.#lowered.size + 1);
    const limit = connection.stayingStreams() + share;
    // Each change can refuse calls, so small changes are left out.
    const isWorthIt = limit + share <= (lowered?.limit ?? usualLimit);
    const isBusy = connection.streams() >= connection.stayingStreams() + Math.min(share, busyStreams);
    if (isBusy && isWorthIt && connection.limitStreams(limit))
      this.#lowered.set(connection, { share, limit, busyAt: now() });
  }

  disconnected(connection: LimitedConnection): void {
    this.#lowered.delete(connection);
  }

  closed(): void {
    this.#streams -= 1;
  }

  /** Raises limits again. Call it regularly. */
  check(): void {
    const { usualLimit, pressure, now } = this.#thread;
    for (const [connection, lowered] of this.#lowered) {
      // A stalled client has yet to repeat its refused calls. If the limit rose and fell again, they would be refused
      // twice, and gRPC repeats a call only once.
      if (!connection.hasAcknowledgedLimits()) lowered.busyAt = now();
      const isCalm = now() - lowered.busyAt >= calmMs;
      const room = connection.hasAcknowledgedLimits() ? pressure.room() - this.#garbageToCome() : 0;
      const affordable = room / streamBytes / this.#lowered.size;
      // Whole shares, so that not every change of the free memory is sent.
      const streams = lowered.share * Math.max(1, Math.floor(affordable / lowered.share));
      const limit = isCalm ? usualLimit : Math.min(usualLimit, connection.stayingStreams() + streams);
      if (limit <= lowered.limit || !connection.limitStreams(limit)) continue;
      lowered.limit = limit;
      if (limit === usualLimit) this.#lowered.delete(connection);
    }
  }

  /** In the whole process, if its other I/O threads have as many open calls. */
  #garbageToCome(): number {
    const { ioThreads, stayingStreams } = this.#thread;
    return (this.#streams - stayingStreams()) * garbageBytes * ioThreads;
  }
}
