// A lock as the program sees it. Every read first takes the waiting messages of the keeper, and compares the deadline
// with the clock. A lock that is lost is never held again.

import type { Ended, Lock, LockState } from "../api/interface.ts";
import type { YieldAsked } from "../api/views.ts";
import { optionsIn } from "../arguments/option-checks.ts";
import { metadataIn } from "../arguments/validation.ts";
import { LockError, type LossReason } from "../errors.cts";
import type { Log } from "../telemetry.ts";
import { type AcquireSpec, type Granted, grantGone, unverifiable } from "../threads/messages.ts";
import { nowMs } from "../threads/monotonic.ts";
import type { CallMessage, Link } from "../threads/worker.ts";
import { gettersFor } from "./getters.ts";
import type { HeldLock, HeldLocks } from "./held-locks.ts";
import { Listeners } from "./listeners.ts";
import { checkedSignal } from "./signal.ts";

export interface LockParts {
  readonly link: Link;
  readonly heldLocks: HeldLocks;
  readonly log: Log;
  readonly warn: (message: string) => void;
}

/** Arguments of `release` that no program can pass. */
const unawaited = Symbol();
const unused = Symbol();

/** Resolves at once if the lock is held. A loss that the release reveals is then reported by the lock. */
export const releaseUnawaited = (lock: Lock): Promise<Ended> =>
  (lock.release as (how: symbol) => Promise<Ended>)(unawaited);

/** For a block that never runs. If closing has overtaken it, its grant is cancelled, which ends a minimum hold (E3). */
export const releaseUnused = (lock: Lock): Promise<Ended> => (lock.release as (how: symbol) => Promise<Ended>)(unused);

type Computed = Pick<Lock, "state" | "lossReason" | "remainingMs" | "signal">;
const withGetters = gettersFor<Computed>({
  state: "readonly",
  lossReason: "readonly",
  remainingMs: "readonly",
  signal: "writable",
});

export function newLock(
  { link, heldLocks, log, warn }: LockParts,
  spec: AcquireSpec,
  { call, token, lease: view, holdDeadline = Number.POSITIVE_INFINITY }: Granted,
): { readonly lock: Lock; readonly onMessage: (message: CallMessage) => void } {
  const names = spec.demands.map((demand) => demand.lock);
  const name = names[0] ?? "";
  const listeners = new Listeners<{ state: [LockState, LossReason | null]; yield: [YieldAsked] }>("state", "yield");
  let state: LockState = "held";
  let reason: LossReason | null = null;
  let isUnawaited = false;
  let onEnded: (ending: Ended) => void;
  const ended = new Promise<Ended>((resolve) => {
    onEnded = resolve;
  });

  const isHeld = () => state === "held" || state === "at-risk";
  const logState = (shown: LockState, level: "debug" | "warn") =>
    log(level, () => `${JSON.stringify(name)} is ${shown}${shown === "lost" ? `: ${reason}` : ""} (token ${token})`);
  const setState = (next: LockState) => {
    if (next === state) return;
    state = next;
    if (!isHeld()) heldLocks.remove(lease, heldLock);
    logState(next, next === "released" ? "debug" : "warn");
    listeners.emit("state", next, reason);
  };
  const setLost = (lossReason: LossReason, why = "") => {
    finish(lossReason);
    // Closing has its own warning.
    const isLate = isUnawaited && lossReason !== "closed";
    if (!isHeld() && !isLate) return;
    const error = lostError(name, lossReason, why);
    if (isLate) warn(`${error.message}; withLock has already returned`);
    signalLoss(lossReason, error);
  };
  /** Unless the call is finished, too, `release` still waits for the service. */
  const signalLoss = (lossReason: LossReason, error: LockError) => {
    reason = lossReason;
    try {
      setState("lost");
    } finally {
      aborting.abort(error);
    }
  };
  const setOverdue = () => {
    if (!isHeld()) return;
    const message = `${JSON.stringify(name)} was lost: it was held for longer than holdAtMostMs (${spec.holdAtMostMs})`;
    signalLoss("expired", new LockError("LOST", message, { details: { lock: name, reason: "expired" } }));
  };
  const finish = (ending: Ended) => {
    link.endCall(call);
    onEnded(reason ?? ending);
  };
  /** Returns the remaining time. */
  const update = (): number => {
    while (isHeld()) {
      const before = nowMs();
      link.drain();
      if (!isHeld()) break;
      const { key, deadline, atRiskMs, expectedLoss } = lease.view;
      const now = nowMs();
      if (holdDeadline <= Math.min(now, deadline)) {
        setOverdue();
        break;
      }
      const leftMs = deadline - now;
      if (leftMs > 0) {
        setState(leftMs <= atRiskMs ? "at-risk" : "held");
        return Math.min(leftMs, holdDeadline - now);
      }
      // This thread may have paused after it took the messages, and a later deadline may wait.
      if (deadline > before) continue;
      link.post({ type: "expired", lease: key });
      setLost(expectedLoss);
    }
    return 0;
  };
  const aborting = checkedSignal(update);
  const heldLock: HeldLock = {
    call,
    update,
    close: () => {
      update();
      if (spec.block === undefined) setLost("closed");
      else if (isHeld()) signalLoss("closed", lostError(name, "closed"));
    },
  };
  const lease = heldLocks.add(view, heldLock);
  logState("held", "debug");

  const onMessage = (message: CallMessage) => {
    if (message.type === "lost") setLost(message.reason, message.why);
    else if (message.type === "overdue") setOverdue();
    else if (message.type === "yieldAsked") listeners.emitAndKeep("yield", message.request);
    else if (message.type === "ended") {
      if (isUnawaited && message.ending !== "released") setLost(message.ending);
      else finish(message.ending);
    }
    // The worker thread has ended.
    else if (message.type === "failed") setLost("closed");
  };

  const release = (how?: unknown): Promise<Ended> => {
    update();
    const returnsAtOnce = how === unawaited && isHeld();
    isUnawaited ||= returnsAtOnce;
    if (isHeld()) setState("released");
    if (how === unused && reason === "closed") link.post({ type: "abandon", call });
    link.post({ type: "release", call, isUnawaited: returnsAtOnce });
    return returnsAtOnce ? Promise.resolve("released") : ended;
  };

  const members: Omit<Lock, keyof Computed> = {
    name,
    names,
    leaseId: view.id,
    token,
    throwIfLost: () => {
      aborting.throwIfAborted();
      if (state === "released")
        throw new LockError("NOT_HELD", `${JSON.stringify(name)} has already been released`, {
          details: { lock: name },
        });
    },
    release,
    proclaim: async (metadata, options) => {
      const text = metadataIn(metadata);
      lock.throwIfLost();
      const { signal } = optionsIn(options);
      const value = { leaseId: BigInt(view.id), token: BigInt(token), metadata: text, requestId: "" };
      await Promise.all(
        names.map((each) => link.query({ $case: "proclaim", value: { ...value, lock: each } }, "proclaimed", signal)),
      );
    },
    on: listeners.on,
    [Symbol.asyncDispose]: async () => void (await release()),
  };
  const lock: Lock = withGetters(members, {
    state: () => {
      update();
      return state;
    },
    lossReason: () => {
      update();
      return reason;
    },
    remainingMs: update,
    signal: aborting.signal,
  });
  return { lock, onMessage };
}

const lossTexts: Readonly<Record<LossReason, string>> = {
  expired: "its lease was not renewed in time",
  revoked: "its lease was revoked, or the service no longer has it",
  forced: "it was force-released",
  closed: "the client was closed",
  unreachable: "its lease could not be renewed, because the service did not respond",
};

/** For the losses with the reason `forced` that the client has found itself. */
const ownTexts: ReadonlyMap<string, string> = new Map([
  [grantGone, `${grantGone}; it was force-released, or lost with data`],
  [unverifiable, unverifiable],
]);

export function lostError(name: string, reason: LossReason, why = ""): LockError {
  const [explanation, more] = why === "" ? ["", {}] : [` (${why})`, { why }];
  const cause = ownTexts.get(why) ?? lossTexts[reason] + explanation;
  return new LockError("LOST", `${JSON.stringify(name)} was lost: ${cause}`, {
    details: { lock: name, reason, ...more },
  });
}
