// Collects the renewals of a thread's sessions while many arrive. Alone, each would wake every thread of the leader, and
// start its own confirmation round. A renewal waits before it is sent to the gateway, so its round still begins after it
// has arrived. A thread with few renewals delays none.
//
// After a failover, every client also lists what its lease holds. Each batch takes only a few of these lists, so that they
// leave the CPU to renewals and reconnections. The others wait for a later batch, or for the next message of their session.

import type { Instant } from "../../../actors/core/scalars.ts";

/** With room for a late timer, a renewal waits for at most 2 % of its TTL. */
const ttlShare = 0.015;
export const batchMsMax = 150;
/**
 * Renewals are collected while more than this many arrive within `busyMs`, which is about one from each client. Fewer
 * cost little, and a client that has seen a slow renewal is slow to leave a silent node (C4).
 */
export const singleRenewalsMax = 150;
const busyMs = 3_000;
export const listsPerBatch = 4;

export class RenewalBatches {
  readonly #now: () => Instant;
  readonly #callIn: (delayMs: number, run: () => void) => () => void;
  /** When the latest renewals have arrived, oldest first. */
  readonly #arrivals: number[];
  readonly #renewals = new Set<() => void>();
  readonly #lists = new Set<() => void>();
  #timer: { readonly dueAt: number; readonly cancel: () => void } | null = null;

  /** `callIn` returns a function that cancels the call. */
  constructor(now: () => Instant, callIn = withTimeout, singleMax = singleRenewalsMax) {
    this.#arrivals = Array(singleMax).fill(Number.NEGATIVE_INFINITY);
    this.#now = now;
    this.#callIn = callIn;
  }

  /** Returns whether the renewal must wait. In that case, `send` is called together with those of its batch. */
  holdsRenewal(ttlMs: number, send: () => void): boolean {
    const isBusy = this.#isBusy();
    this.#arrivals.shift();
    this.#arrivals.push(this.#now());
    if (!isBusy) return false;
    this.#renewals.add(send);
    this.#flushWithin(Math.min(Math.floor(ttlMs * ttlShare), batchMsMax));
    return true;
  }

  /** The same for a list of the session's lease. */
  holdsList(send: () => void): boolean {
    if (!this.#isBusy() && this.#lists.size === 0) return false;
    this.#lists.add(send);
    this.#flushWithin(batchMsMax);
    return true;
  }

  /** The session has handled its messages, or has ended. */
  forget(send: () => void): void {
    this.#renewals.delete(send);
    this.#lists.delete(send);
  }

  #isBusy(): boolean {
    return this.#now() - (this.#arrivals[0] as number) <= busyMs;
  }

  #flushWithin(delayMs: number): void {
    const dueAt = this.#now() + delayMs;
    if (this.#timer !== null && this.#timer.dueAt <= dueAt) return;
    this.#timer?.cancel();
    this.#timer = { dueAt, cancel: this.#callIn(delayMs, () => this.#flush()) };
  }

  #flush(): void {
    this.#timer = null;
    for (const send of [...this.#renewals, ...[...this.#lists].slice(0, listsPerBatch)]) {
      this.forget(send);
      send();
    }
    if (this.#lists.size > 0) this.#flushWithin(batchMsMax);
  }
}

export function withTimeout(delayMs: number, run: () => void): () => void {
  const timer = setTimeout(run, delayMs);
  return () => clearTimeout(timer);
}
