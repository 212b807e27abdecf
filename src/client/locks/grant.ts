// A grant in the program's thread, which all its entries share (N2, N3). Every read first takes the waiting messages of
// the keeper, and compares the deadline with the clock. A grant that is lost is never held again.

import type { Ended, LockState } from "../api/interface.ts";
import type { Observer } from "../api/observations.ts";
import type { YieldAsked } from "../api/views.ts";
import { LockError, type LossReason } from "../errors.cts";
import type { Log } from "../telemetry.ts";
import { type AcquireSpec, type CallNumber, type Granted, grantGone, unverifiable } from "../threads/messages.ts";
import { nowMs } from "../threads/monotonic.ts";
import type { CallMessage, Link } from "../threads/worker.ts";
import type { HeldLease, HeldLock, HeldLocks } from "./held-locks.ts";
import { observeHold } from "./observer.ts";
import { combined, type WorkResult } from "./results.ts";

export interface LockParts {
  readonly link: Link;
  readonly heldLocks: HeldLocks;
  readonly log: Log;
  readonly warn: (message: string) => void;
  readonly observer?: Observer | undefined;
}

export const isHeld = (state: LockState): boolean => state === "held" || state === "at-risk";

export class Grant implements HeldLock {
  readonly spec: AcquireSpec;
  readonly call: CallNumber;
  readonly token: number;
  readonly leaseId: number;
  /** Each entry has a function here, which is called when one of the next three fields has changed. */
  readonly entries = new Set<() => void>();
  state: LockState = "held";
  loss: { readonly reason: LossReason; readonly error: LockError } | null = null;
  asked: YieldAsked | null = null;
  /** Its request was that of a block, or a block has entered it. */
  hasBlock: boolean;
  /** Goes with the release, unless the grant is lost by then (G7). */
  result: WorkResult = null;
  isResultRecorded = false;
  readonly #parts: LockParts;
  readonly #name: string;
  readonly #lease: HeldLease;
  readonly #holdDeadline: number;
  #isUnawaited = false;
  /** The times of a hold that the observer has yet to learn of. */
  #observed: { readonly beganAt: number; endedAt?: number } | undefined;
  #onEnded!: (ending: Ended) => void;
  /** Resolves when its last entry has released it and the service has responded, or when it is lost. */
  readonly ended: Promise<Ended> = new Promise<Ended>((resolve) => {
    this.#onEnded = resolve;
  });

  constructor(parts: LockParts, spec: AcquireSpec, { call, token, lease, holdDeadline }: Granted) {
    this.spec = spec;
    this.hasBlock = spec.block !== undefined;
    this.call = call;
    this.token = token;
    this.leaseId = lease.id;
    this.#parts = parts;
    this.#name = spec.demands[0]?.lock ?? "";
    this.#holdDeadline = holdDeadline ?? Number.POSITIVE_INFINITY;
    this.#lease = parts.heldLocks.add(lease, this);
    this.#logState("debug");
  }

  /** The program gets this grant, so it counts as a hold. */
  observe(): void {
    if (this.#parts.observer !== undefined) this.#observed = { beganAt: nowMs() };
  }

  /** G7: the block of this request has ended. That of an entry only counts after the block that has made the grant. */
  noteResult(request: AcquireSpec, result: WorkResult): void {
    if (request === this.spec) this.result = result;
    else if (this.result !== null) this.result = combined(this.result, result);
  }

  proclaim(lock: string, metadata: string, signal?: AbortSignal): Promise<unknown> {
    const value = { lock, leaseId: BigInt(this.leaseId), token: BigInt(this.token), metadata, requestId: "" };
    return this.#parts.link.query({ $case: "proclaim", value }, "proclaimed", signal);
  }

  /** For `lockmgr run`. Ends this grant and returns the ticket of its successor. The caller still calls `release`. */
  async detach(forMs: number, requestId: string): Promise<string> {
    const grant = { lock: this.#name, leaseId: BigInt(this.leaseId), token: BigInt(this.token) };
    const value = { ...grant, ttlMs: BigInt(forMs), requestId };
    return (await this.#parts.link.query({ $case: "detach", value }, "detached")).ticket;
  }

  /** Undoes a `detach` that has returned no ticket. */
  cancel(requestId: string): Promise<unknown> {
    const under = { $case: "leaseId", value: BigInt(this.leaseId) } as const;
    return this.#parts.link.query({ $case: "cancel", value: { requestId, under } }, "cancelled");
  }

  /** Returns the remaining time. */
  update(): number {
    const { link } = this.#parts;
    while (isHeld(this.state)) {
      const before = nowMs();
      link.drain();
      if (!isHeld(this.state)) break;
      const { key, deadline, atRiskMs, expectedLoss } = this.#lease.view;
      const now = nowMs();
      if (this.#holdDeadline <= Math.min(now, deadline)) {
        this.#setOverdue();
        break;
      }
      const leftMs = deadline - now;
      if (leftMs > 0) {
        this.#setState(leftMs <= atRiskMs ? "at-risk" : "held");
        return Math.min(leftMs, this.#holdDeadline - now);
      }
      // This thread may have paused after it took the messages, and a later deadline may wait.
      if (deadline > before) continue;
      link.post({ type: "expired", lease: key });
      this.#setLost(expectedLoss);
    }
    return 0;
  }

  close(): void {
    this.update();
    if (!this.hasBlock) this.#setLost("closed");
    else if (isHeld(this.state)) this.#signalLoss("closed", lostError(this.#name, "closed"));
  }

  onMessage(message: CallMessage): void {
    if (message.type === "lost") this.#setLost(message.reason, message.why);
    else if (message.type === "overdue") this.#setOverdue();
    else if (message.type === "yieldAsked") {
      this.asked = message.request;
      for (const follow of this.entries) follow();
    } else if (message.type === "ended") {
      this.isResultRecorded = message.isResultRecorded === true;
      if (this.#isUnawaited && message.ending !== "released") this.#setLost(message.ending);
      else this.#finish(message.ending);
    }
    // The worker thread has ended.
    else if (message.type === "failed") this.#setLost("closed");
  }

  release(waits = true): Promise<Ended> {
    const returnsAtOnce = !waits && isHeld(this.state);
    this.#isUnawaited ||= returnsAtOnce;
    const message = { type: "release", call: this.call, isUnawaited: returnsAtOnce } as const;
    const outcome = isHeld(this.state) ? this.result : null;
    if (this.#observed !== undefined) this.#observed.endedAt ??= nowMs();
    if (isHeld(this.state)) this.#setState("released");
    this.#parts.link.post(outcome === null ? message : { ...message, result: { outcome } });
    return returnsAtOnce ? Promise.resolve("released") : this.ended;
  }

  #logState(level: "debug" | "warn"): void {
    const { state, loss, token } = this;
    const text = () => `${JSON.stringify(this.#name)} is ${state}${loss ? `: ${loss.reason}` : ""} (token ${token})`;
    this.#parts.log(level, text);
  }

  #setState(next: LockState): void {
    if (next === this.state) return;
    this.state = next;
    try {
      if (!isHeld(next)) this.#parts.heldLocks.remove(this.#lease, this);
      this.#logState(next === "released" ? "debug" : "warn");
    } finally {
      for (const follow of this.entries) follow();
    }
  }

  #setLost(reason: LossReason, why = ""): void {
    this.#finish(reason);
    // Closing has its own warning.
    const isLate = this.#isUnawaited && reason !== "closed";
    if (!isHeld(this.state) && !isLate) return;
    const isRejected = reason === "unreachable" && this.#lease.view.isRejected;
    const error = lostError(this.#name, reason, isRejected ? rejected : why);
    if (isLate) this.#parts.warn(`${error.message}; withLock has already returned`);
    this.#signalLoss(reason, error);
  }

  /** Unless the call is finished, too, `release` still waits for the service. */
  #signalLoss(reason: LossReason, error: LockError): void {
    this.loss = { reason, error };
    this.#reportHold(reason);
    this.#setState("lost");
  }

  #setOverdue(): void {
    if (!isHeld(this.state)) return;
    const [lock, { holdAtMostMs }] = [this.#name, this.spec];
    const message = `${JSON.stringify(lock)} was lost: it was held for longer than holdAtMostMs (${holdAtMostMs})`;
    this.#signalLoss("expired", new LockError("LOST", message, { details: { lock, reason: "expired" } }));
  }

  #reportHold(ending: Ended): void {
    const { observer } = this.#parts;
    if (observer === undefined || this.#observed === undefined) return;
    const { beganAt, endedAt = nowMs() } = this.#observed;
    this.#observed = undefined;
    observeHold(observer, this.spec, endedAt - beganAt, ending);
  }

  #finish(ending: Ended): void {
    // A lease that only ends during the release has cost the holder nothing.
    this.#reportHold(isHeld(this.state) || ending === "forced" || ending === "revoked" ? ending : "released");
    this.#parts.link.endCall(this.call);
    this.#onEnded(this.loss?.reason ?? ending);
  }
}

const lossTexts: Readonly<Record<LossReason, string>> = {
  expired: "its lease was not renewed in time",
  revoked: "its lease was revoked, or the service no longer has it",
  forced: "it was force-released",
  closed: "the client was closed",
  unreachable: "its lease could not be renewed, because the service did not respond",
};

const rejected = "the service rejected the credentials of this client";

/** For the causes that the client has found itself. */
const ownTexts: ReadonlyMap<string, string> = new Map([
  [grantGone, `${grantGone}; it was force-released, or lost with data`],
  [unverifiable, unverifiable],
  [rejected, `its lease could not be renewed, because ${rejected}`],
]);

export function lostError(name: string, reason: LossReason, why = ""): LockError {
  const [explanation, more] = why === "" ? ["", {}] : [` (${why})`, { why }];
  const cause = ownTexts.get(why) ?? lossTexts[reason] + explanation;
  return new LockError("LOST", `${JSON.stringify(name)} was lost: ${cause}`, {
    details: { lock: name, reason, ...more },
  });
}
