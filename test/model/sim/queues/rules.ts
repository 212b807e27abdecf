// Conditions that must hold after every entry. They are checked on the lists of the model, and depend only on the
// holders and the waiters.

import type { Demand } from "../../../../src/actors/formats/operations.ts";
import { check } from "../checkers/observer.ts";
import { type Delay, type Hold, isBefore, type Model, stuck, type Waiting } from "./model-state.ts";

/** Whether two demands exclude each other, regardless of other holders. */
export const clash = (one: Demand, other: Demand): boolean =>
  one.mode === "exclusive" || other.mode === "exclusive" || one.mode !== other.mode;

export interface Change {
  /** The tokens that the last entry has granted. */
  readonly granted: readonly number[];
}

const namesOf = ({ holds, waiting }: Model): Set<string> =>
  new Set([...holds.map(({ lock }) => lock), ...waiting.flatMap(({ demands }) => demands.map(({ lock }) => lock))]);

export function checkTable(model: Model, { granted }: Change): void {
  const seen = (): string => JSON.stringify({ ...model, past: undefined, over: undefined });
  for (const lock of namesOf(model)) checkHolders(model, lock, seen);
  for (const { lease } of [...model.holds, ...model.waiting]) {
    const isLive = model.leases.some(({ id }) => id === lease);
    check(isLive, "holders and waiters have a live lease", () => `${lease}: ${seen()}`);
  }
  for (const waiting of model.waiting) {
    check(isBlocked(model, waiting), "every waiting request has a blocker", () => `${waiting.requestId}: ${seen()}`);
    for (const token of granted) checkOrder(model, waiting, { token, seen });
  }
  check(stuck(model).size === 0, "there is no deadlock", () => `${[...stuck(model)].join(" ")}: ${seen()}`);
}

function checkHolders({ holds }: Model, lock: string, seen: () => string): void {
  const ofLock = holds.filter((hold) => hold.lock === lock);
  for (const one of ofLock) {
    for (const other of ofLock) {
      const fit = one === other || !clash(one, other);
      check(fit, "only compatible modes are held together", () => `${lock}: ${seen()}`);
    }
  }
  const [any] = ofLock;
  if (any?.mode !== "semaphore") return;
  const permits = ofLock.reduce((sum, hold) => sum + hold.permits, 0);
  check(
    ofLock.every(({ limit }) => permits <= limit),
    "permits never exceed the limit",
    () => `${lock}: ${permits}: ${seen()}`,
  );
}

/** Whether a request has a blocker: a holder, a lock-delay, or an earlier waiter. */
function isBlocked({ holds, delays, waiting }: Model, who: Waiting): boolean {
  return who.demands.some((demand) => {
    const taken: (Hold | Delay)[] = [...holds, ...delays].filter(({ lock }) => lock === demand.lock);
    if (taken.some((one) => clash(one, demand))) return true;
    const permits = taken.reduce((sum, one) => sum + one.permits, demand.permits);
    if (demand.mode === "semaphore" && [demand, ...taken].some(({ limit }) => permits > limit)) return true;
    return waiting.some((other) => isBefore(other, who) && wantsBefore(other, demand));
  });
}

/** Only shared requests may overtake each other. */
const wantsBefore = ({ demands }: Waiting, demand: Demand): boolean =>
  demands.some(({ lock, mode }) => lock === demand.lock && (mode !== "shared" || demand.mode !== "shared"));

/** No waiter is overtaken by a grant from its own queue. */
function checkOrder({ holds }: Model, waiting: Waiting, { token, seen }: { token: number; seen: () => string }): void {
  const rank = holds.find((hold) => hold.token === token)?.place ?? null;
  if (rank === null || !isBefore(waiting, rank)) return;
  const isOvertaken = holds.some((hold) => hold.token === token && wantsBefore(waiting, hold));
  check(!isOvertaken, "waiters are not overtaken in their queue", () => `${waiting.requestId} by ${token}: ${seen()}`);
}
