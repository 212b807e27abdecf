// What `runAsLeader` and `sharePartitions` share: when they end, how their work learns that it must stop, and what
// follows when it fails (S1 to S4 of PROTOCOL.md).

import { inspect } from "node:util";
import type { Held } from "../api/interface.ts";
import { formatDuration } from "../durations.ts";
import { LockError, type LockErrorCode } from "../errors.cts";
import { onAbort } from "../locks/abort.ts";
import { checkedSignal } from "../locks/signal.ts";
import { grantOf } from "../locks/tasks.ts";
import { nowMs } from "../threads/monotonic.ts";

export type Work = (held: Held) => unknown;

/** The pause after a request that has failed in an outage, and the first one after any other failure. */
export const pauseMsMin = 1_000;
const pauseMsMax = 30_000;
/** A failure this long after the last pause starts the count again. */
const recoveryMs = 300_000;

const permanent: readonly LockErrorCode[] = ["FORBIDDEN", "UNAUTHENTICATED", "INVALID", "UNSUPPORTED", "DEADLOCK"];
/** The client reports these itself. */
const ofOutage: readonly LockErrorCode[] = ["UNREACHABLE", "NO_QUORUM", "LOST"];
/** Only a request with a limited wait gets these. */
const ofBusyLock: readonly LockErrorCode[] = ["LOCKED", "LOCK_DELAYED", "WAIT_TIMEOUT"];

export const hasCode = (error: unknown, codes: readonly LockErrorCode[]): boolean =>
  error instanceof LockError && codes.includes(error.code);

export const stopError = (why: string): LockError => new LockError("ABORTED", `the work must stop: ${why}`);

/** A pause that doubles with each failure in a row. */
export class Backoff {
  failures = 0;
  readonly #firstMs: number;
  readonly #msMax: number;
  #resumesAt = 0;

  constructor(firstMs: number = pauseMsMin, msMax: number = pauseMsMax) {
    this.#firstMs = firstMs;
    this.#msMax = msMax;
  }

  /** The failures in a row, unless the work has recovered since. */
  recentFailures(now: number = nowMs()): number {
    return now - this.#resumesAt >= recoveryMs ? 0 : this.failures;
  }

  next(now: number = nowMs()): number {
    this.failures = this.recentFailures(now);
    const pauseMs = Math.min(this.#firstMs * 2 ** this.failures++, this.#msMax);
    this.#resumesAt = now + pauseMs;
    return pauseMs;
  }
}

/** Resolves early when the signal aborts. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      stopListening();
      resolve();
    };
    const timer = setTimeout(end, ms);
    const stopListening = onAbort(signal, end);
  });
}

/** One request for a lock, and the work under it. */
interface Turn {
  readonly name: string;
  /** Requests the lock, and calls `use` in its block. */
  readonly block: (use: Work) => Promise<unknown>;
  readonly work: Work;
  /** Tells the work to stop, besides a loss and a yield request. */
  readonly signal: AbortSignal;
  readonly backoff: Backoff;
}

export type TurnEnd =
  /** The work was told to stop. */
  | { readonly type: "stopped" }
  | { readonly type: "busy"; readonly error: unknown }
  /** `unserved`: the request has failed, so the work has not begun. `failures` is 0 if an outage is the cause. */
  | { readonly type: "failed" | "unserved"; readonly pauseMs: number; readonly failures: number };

export class Loop {
  readonly #ending = new AbortController();
  readonly #warn: (message: string) => void;
  readonly #causes: readonly (AbortSignal | undefined)[];
  #failure: { readonly error: unknown } | null = null;

  /** It ends when one of `causes` aborts. */
  constructor(warn: (message: string) => void, ...causes: readonly (AbortSignal | undefined)[]) {
    this.#warn = warn;
    this.#causes = causes;
  }

  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  /** Waits for all tasks, which must end with `signal`. Throws the error that has ended the loop, if one has. */
  async run(...tasks: readonly (() => Promise<void>)[]): Promise<void> {
    const end = (): void => this.#ending.abort(stopError("the call was aborted, or the client was closed"));
    if (this.#causes.some((cause) => cause?.aborted)) end();
    const removers = this.#causes.map((cause) => onAbort(cause, end));
    await Promise.all(tasks.map((task) => task().catch((error: unknown) => this.fail(error))));
    for (const remove of removers) remove();
    if (this.#failure !== null) throw this.#failure.error;
  }

  fail(error: unknown): void {
    if (this.signal.aborted) return;
    this.#failure = { error };
    this.#ending.abort(stopError(String(error)));
  }

  /** S3: returns the pause before the next attempt of a failed request, or ends the loop. */
  afterError(name: string, error: unknown, backoff: Backoff): number {
    if (!(error instanceof LockError) || hasCode(error, permanent)) this.fail(error);
    if (this.signal.aborted || hasCode(error, ofOutage)) return pauseMsMin;
    const pauseMs = backoff.next();
    this.#warn(`a request for ${JSON.stringify(name)} failed, and is repeated in ${formatDuration(pauseMs)}: ${error}`);
    return pauseMs;
  }

  /** Ends when the grant has ended, which its re-entrant holders can delay. Never rejects. */
  async take({ name, block, work, signal, backoff }: Turn): Promise<TurnEnd> {
    let begun: ReturnType<typeof withStop> | undefined;
    let thrown: { readonly error: unknown } | undefined;
    try {
      await block((held) => {
        begun = withStop(held, signal);
        return begun.held.signal.aborted ? undefined : work(begun.held);
      });
    } catch (error) {
      thrown = { error };
    }
    if (begun === undefined) {
      const error = thrown?.error;
      if (hasCode(error, ofBusyLock)) return { type: "busy", error };
      const pauseMs = signal.aborted ? 0 : this.afterError(name, error, backoff);
      return { type: "unserved", pauseMs, failures: hasCode(error, ofOutage) ? 0 : backoff.failures };
    }
    const { aborted, reason } = begun.held.signal;
    begun.end();
    const subject = `the work for ${JSON.stringify(name)}`;
    // The release can reveal a loss.
    const isStopped = aborted || (thrown !== undefined && isLossOf(name, thrown.error));
    const pauseMs = isStopped ? 0 : backoff.next();
    const again = `and starts again in ${formatDuration(pauseMs)}`;
    if (!isStopped && thrown === undefined) this.#warn(`${subject} returned before it was told to stop, ${again}`);
    else if (!isStopped) this.#warn(`${subject} failed, ${again}: ${inspect(thrown?.error)}`);
    else if (thrown !== undefined && !isLossOf(name, thrown.error) && !isCausedBy(reason, thrown.error))
      this.#warn(`${subject} failed while it stopped: ${inspect(thrown.error)}`);
    await grantOf(begun.held.lock).ended;
    return isStopped ? { type: "stopped" } : { type: "failed", pauseMs, failures: backoff.failures };
  }
}

const isLossOf = (name: string, error: unknown): boolean =>
  error instanceof LockError && error.code === "LOST" && error.details.lock === name;

/** `fetch` throws the reason of its signal, and the timers of Node.js wrap it. */
const isCausedBy = (reason: unknown, error: unknown): boolean =>
  error === reason || (error instanceof Error && error.cause === reason);

/** S1: unlike a signal of `AbortSignal.any`, this one checks the lock whenever it is read. */
function withStop({ token, lock }: Held, outer: AbortSignal): { held: Held; end: () => void } {
  const grant = grantOf(lock);
  const check = (): void => {
    if (lock.signal.aborted) stop.abort(lock.signal.reason);
    else if (outer.aborted) stop.abort(outer.reason);
    else if (grant.asked !== null) stop.abort(stopError(`it was asked to yield (${grant.asked.reason})`));
  };
  const stop = checkedSignal(check);
  const removers = [onAbort(lock.signal, check), onAbort(outer, check), lock.on("yield", check)];
  const end = (): void => {
    for (const remove of removers) remove();
    // Other parts of the program may have the signal, to learn whether they act for the holder.
    stop.abort(stopError("it has ended"));
  };
  return { held: { token, lock, signal: stop.signal() }, end };
}
