// A lock as the program sees it: one entry of a grant. It shows the state of that grant until it leaves it to the other
// entries. The last entry releases the grant (N2).

import type { Ended, Lock, LockState } from "../api/interface.ts";
import type { YieldAsked } from "../api/views.ts";
import { optionsIn } from "../arguments/option-checks.ts";
import { metadataIn } from "../arguments/validation.ts";
import { LockError, type LossReason } from "../errors.cts";
import type { AcquireSpec } from "../threads/messages.ts";
import { type Link, withCallerStack } from "../threads/worker.ts";
import { gettersFor } from "./getters.ts";
import { type Grant, isHeld, lostError } from "./grant.ts";
import { Listeners } from "./listeners.ts";
import { checkedSignal } from "./signal.ts";

/** Arguments of `release` that no program can pass. */
const unawaited = Symbol();
const unused = Symbol();

/** Resolves at once if the lock is held. A loss that the release reveals is then reported by the lock. */
export const releaseUnawaited = (lock: Lock): Promise<Ended> =>
  (lock.release as (how: symbol) => Promise<Ended>)(unawaited);

/** For a block that never runs. If closing has overtaken it, its grant is cancelled, which ends a minimum hold (E3). */
export const releaseUnused = (lock: Lock): Promise<Ended> => (lock.release as (how: symbol) => Promise<Ended>)(unused);

/**
 * Throws `LOST` if the lock was lost before its work ended. `wasHeld` is its state before the release. A lease that only
 * expires during the release does no harm, because the work has already ended.
 */
export function throwIfEndedEarly(lock: Lock, wasHeld: boolean, ending: Ended): void {
  if (ending === "released" || (wasHeld && ending !== "forced" && ending !== "revoked")) return;
  throw withCallerStack(lock.signal.aborted ? lock.signal.reason : lostError(lock.name, ending));
}

type Computed = Pick<Lock, "state" | "lossReason" | "remainingMs" | "signal">;
const withGetters = gettersFor<Computed>({
  state: "readonly",
  lossReason: "readonly",
  remainingMs: "readonly",
  signal: "writable",
});

export function newLock(link: Link, grant: Grant, spec: AcquireSpec, onRelease: () => void): Lock {
  const { call, token, leaseId, entries } = grant;
  const { block } = spec;
  const isFirst = entries.size === 0;
  const names = spec.demands.map((demand) => demand.lock);
  const name = names[0] ?? "";
  const listeners = new Listeners<{ state: [LockState, LossReason | null]; yield: [YieldAsked] }>("state", "yield");
  let state: LockState = "held";
  let reason: LossReason | null = null;
  let asked: YieldAsked | null = null;
  /** The program has released the lock, or `throwIfLost` has thrown, so the end of its scope has nothing to report. */
  let isEndKnown = false;

  const setState = (next: LockState) => {
    if (next === state) return;
    state = next;
    listeners.emit("state", next, reason);
  };
  const follow = () => {
    const { loss } = grant;
    reason = loss?.reason ?? null;
    try {
      setState(grant.state);
    } finally {
      if (loss !== null) aborting.abort(loss.error);
    }
    if (grant.asked === asked) return;
    asked = grant.asked;
    listeners.emitAndKeep("yield", asked as YieldAsked);
  };
  /** Returns the remaining time. */
  const update = (): number => {
    const remainingMs = grant.update();
    if (!entries.has(follow)) return 0;
    // The listener of another entry can read this one before the grant has told it.
    follow();
    return remainingMs;
  };
  const aborting = checkedSignal(update);
  entries.add(follow);
  follow();
  grant.hasBlock ||= block !== undefined;
  if (!isFirst && block !== undefined) link.post({ type: "entered", call, block });

  const release = (how?: unknown): Promise<Ended> => {
    isEndKnown = true;
    onRelease();
    update();
    if (entries.size === 1 && entries.has(follow)) {
      if (how === unused && isFirst && reason === "closed") link.post({ type: "abandon", call });
      return grant.release(how !== unawaited);
    }
    if (entries.delete(follow) && block !== undefined) link.post({ type: "left", call, block });
    if (isHeld(state)) setState("released");
    return Promise.resolve(reason ?? "released");
  };

  const throwUnlessHeld = (): void => {
    aborting.throwIfAborted();
    if (state === "released")
      throw new LockError("NOT_HELD", `${JSON.stringify(name)} has already been released`, { details: { lock: name } });
  };

  const members: Omit<Lock, keyof Computed> = {
    name,
    names,
    leaseId,
    token,
    throwIfLost: () => {
      try {
        throwUnlessHeld();
      } catch (error) {
        isEndKnown = true;
        throw error;
      }
    },
    release,
    proclaim: async (metadata, options) => {
      const text = metadataIn(metadata);
      throwUnlessHeld();
      const { signal } = optionsIn(options);
      await Promise.all(names.map((each) => grant.proclaim(each, text, signal)));
    },
    on: listeners.on,
    [Symbol.asyncDispose]: async () => {
      if (isEndKnown) return void (await release());
      const wasHeld = lock.state !== "lost";
      throwIfEndedEarly(lock, wasHeld, await release());
    },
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
  return lock;
}
