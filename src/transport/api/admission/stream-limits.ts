// Limits the HTTP/2 streams of all connections together. A stream takes its memory as soon as its headers are read,
// before any queue can reject its call, and a few dozen connections could fill a small heap in one turn of the event
// loop.
//
// When a thread has too many streams, it lowers the stream limit of each connection that exceeds an equal share. The
// client then keeps its further calls, and repeats those that were under way (RFC 9113 §5.1.2, §8.7).

import type { Instant } from "../../../actors/core/scalars.ts";

export interface LimitedConnection {
  /** Its open streams. */
  streams(): number;
  /** Those that do not end soon. They come on top of its share, so that a renewal always finds a stream. */
  stayingStreams(): number;
  /** Sends the limit to the client. Returns false if that must wait, because earlier ones are not acknowledged. */
  limitStreams(streams: number): boolean;
}

interface Lowered {
  readonly share: number;
  limit: number;
  /** When it has last used all its streams. */
  fullAt: Instant;
}

/** A connection gets its usual limit back when it has not reached the lowered one for this long. */
const calmMs = 10_000;
const shareMin = 2;

export class StreamLimits {
  readonly #usualLimit: number;
  readonly #streamsMax: () => number;
  readonly #now: () => Instant;
  readonly #lowered = new Map<LimitedConnection, Lowered>();
  #streams = 0;
  #connections = 0;

  /** `streamsMax` is how many streams the thread has memory for. */
  constructor(usualLimit: number, streamsMax: () => number, now: () => Instant) {
    this.#usualLimit = usualLimit;
    this.#streamsMax = streamsMax;
    this.#now = now;
  }

  connected(): void {
    this.#connections += 1;
  }

  disconnected(connection: LimitedConnection): void {
    this.#connections -= 1;
    this.#lowered.delete(connection);
  }

  opened(connection: LimitedConnection): void {
    this.#streams += 1;
    const lowered = this.#lowered.get(connection);
    if (lowered !== undefined && connection.streams() >= lowered.limit) lowered.fullAt = this.#now();
    const streamsMax = this.#streamsMax();
    if (this.#streams <= streamsMax) return;
    // All shares together add a quarter to the streams that are open already.
    const share = Math.max(shareMin, Math.floor(streamsMax / this.#connections / 4));
    const limit = connection.stayingStreams() + share;
    // Each change can refuse calls, and clients repeat a call only once. So small changes are left out.
    const isWorthIt = limit + share <= (lowered?.limit ?? this.#usualLimit);
    if (connection.streams() >= limit && isWorthIt && connection.limitStreams(limit))
      this.#lowered.set(connection, { share, limit, fullAt: this.#now() });
  }

  closed(): void {
    this.#streams -= 1;
  }

  /** Raises limits again. Call it regularly. */
  check(): void {
    for (const [connection, lowered] of this.#lowered) {
      const isCalm = this.#now() - lowered.fullAt >= calmMs;
      const limit = isCalm ? this.#usualLimit : Math.min(this.#usualLimit, connection.stayingStreams() + lowered.share);
      if (limit <= lowered.limit || !connection.limitStreams(limit)) continue;
      lowered.limit = limit;
      if (limit === this.#usualLimit) this.#lowered.delete(connection);
    }
  }
}
