// The events for the observer of the program: how a request or a hold has ended.

import type { HoldEnded, Observation, Observer, RequestOutcome } from "../api/observations.ts";
import { LockError, type LockErrorCode } from "../errors.cts";
import type { AcquireSpec } from "../threads/messages.ts";
import { nowMs } from "../threads/monotonic.ts";

const outcomes: Readonly<Partial<Record<LockErrorCode, RequestOutcome>>> = {
  LOCKED: "busy",
  LOCK_DELAYED: "busy",
  WAIT_TIMEOUT: "timed-out",
  ABORTED: "cancelled",
  CLOSED: "cancelled",
  DEADLOCK: "deadlock",
};

export const outcomeOf = (error: unknown): RequestOutcome =>
  (error instanceof LockError ? outcomes[error.code] : undefined) ?? "error";

const modeOf = ({ demands }: AcquireSpec): Observation["mode"] =>
  demands.map(({ mode }): Observation["mode"] => mode).reduce((all, mode) => (all === mode ? all : "mixed"));

export const namesOf = ({ demands }: AcquireSpec): string[] => demands.map(({ lock }) => lock);

/** Reports the end of a request that has just begun. */
export function observeRequest(observer: Observer, spec: AcquireSpec, result: Promise<unknown>): void {
  const beganAt = nowMs();
  const report = (outcome: RequestOutcome) =>
    observer({ kind: "request", names: namesOf(spec), mode: modeOf(spec), durationMs: nowMs() - beganAt, outcome });
  result.then(
    () => report("granted"),
    (error: unknown) => report(outcomeOf(error)),
  );
}

/** The observer is called later, because the grant is in the middle of a change. */
export function observeHold(
  observer: Observer,
  spec: AcquireSpec,
  durationMs: number,
  ending: HoldEnded["ending"],
): void {
  queueMicrotask(() => observer({ kind: "hold", names: namesOf(spec), mode: modeOf(spec), durationMs, ending }));
}
