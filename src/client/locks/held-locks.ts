// The held locks in the program's thread, by lease. This thread compares their deadlines with its own clock, so that
// signals are aborted in time even if the worker thread is slow or has failed.

import { TransientMap } from "../keeper/transient-map.ts";
import type { CallNumber, LeaseView } from "../threads/messages.ts";
import { nowMs, resumeCheckMs, timerMs } from "../threads/monotonic.ts";

/** The side of a lock that this file needs. */
export interface HeldLock {
  readonly call: CallNumber;
  /** Brings the state up to date, and notifies listeners. */
  readonly update: () => void;
  /** Marks the lock as lost, because the client is closing. */
  readonly close: () => void;
}

export interface HeldLease {
  /** What the keeper has reported last. */
  view: LeaseView;
  readonly locks: TransientMap<CallNumber, HeldLock>;
  timer: NodeJS.Timeout | undefined;
}

export class HeldLocks {
  readonly #leases = new Map<number, HeldLease>();

  add(view: LeaseView, lock: HeldLock): HeldLease {
    const lease: HeldLease = this.#leases.get(view.key) ?? { view, locks: new TransientMap(), timer: undefined };
    this.#leases.set(view.key, lease);
    lease.locks.set(lock.call, lock);
    if (lease.locks.size === 1) arm(lease);
    return lease;
  }

  remove(lease: HeldLease, lock: HeldLock): void {
    if (!lease.locks.delete(lock.call) || lease.locks.size > 0) return;
    clearTimeout(lease.timer);
    this.#leases.delete(lease.view.key);
  }

  onLeaseChanged(view: LeaseView): void {
    const lease = this.#leases.get(view.key);
    if (lease === undefined) return;
    const wasAtRisk = lease.view.deadline - nowMs() <= view.atRiskMs;
    lease.view = view;
    if (wasAtRisk) updateAt(lease, nowMs());
    else arm(lease);
  }

  close(): void {
    for (const { locks } of this.#leases.values()) for (const lock of locks.values()) lock.close();
  }
}

/** Sets the timer for the next change of state that happens without a message. */
function arm(lease: HeldLease, now = nowMs()): void {
  const { deadline, atRiskMs } = lease.view;
  updateAt(lease, now < deadline - atRiskMs ? deadline - atRiskMs : deadline);
}

/** Waits in short steps, because a timer stands still while the machine is suspended. */
function updateAt(lease: HeldLease, dueAt: number): void {
  const updateLocks = () => {
    // The next timer comes first, so that an exception does not end the chain.
    wait(lease, updateLocks, resumeCheckMs);
    const now = nowMs();
    if (now < dueAt) return updateAt(lease, dueAt);
    for (const lock of lease.locks.values()) lock.update();
    if (lease.locks.size > 0) arm(lease, now);
  };
  wait(lease, updateLocks, Math.min(dueAt - nowMs(), resumeCheckMs));
}

function wait(lease: HeldLease, then: () => void, delayMs: number): void {
  const former = lease.timer;
  lease.timer = setTimeout(then, timerMs(delayMs)).unref();
  clearTimeout(former);
}
