// Decides which operations a principal may execute. Every request is judged once, by the node that its client has sent
// it to. What depends on the state of the lock table is decided there: see src/actors/formats/principals.ts.
//
// No limit blocks a renewal, release, revocation, cancellation or force-release that has an effect. One without an
// effect counts against `per_second`, and so does a forbidden request.

import {
  type LockEvent,
  type Operation,
  type Outcome,
  rowOf,
  type WaitEdge,
  type WatchOptions,
} from "../../actors/formats/operations.ts";
import { isWithin, type Right } from "../../actors/formats/principals.ts";
import type { Identity } from "./access-file.ts";

/** The right that is missing. */
export interface Missing {
  readonly right: Right;
  /** "" if the right is needed for all locks. */
  readonly lock: string;
}

export const isMissing = (judged: object): judged is Missing => "right" in judged;

/** The right that an operation needs; null if any right is enough. */
function rightFor(operation: Operation): Right | null {
  const { right } = rowOf(operation);
  return typeof right === "function" ? right(operation) : right;
}

/** The locks that an operation names. */
export const locksOf = (operation: Operation): readonly string[] =>
  "demands" in operation
    ? operation.demands.map(({ lock }) => lock)
    : "lock" in operation
      ? [operation.lock ?? ""]
      : [];

/** Whether the operation affects what belongs to others. A principal that manages all locks can end every lease. */
export const isManagement = (operation: Operation): boolean =>
  rightFor(operation) === "manage" ||
  (operation.type === "cancel" && operation.onlyWaiting === true) ||
  ((operation.type === "endLease" || operation.type === "endUnusedLease") && isWithin("", operation.by?.manages ?? []));

/** Returns the operation as the principal may execute it, or the right that it lacks. */
export function permit(identity: Identity, operation: Operation): Operation | Missing {
  // A client without any right cannot even open a lease.
  if (identity.may.see.length === 0) return { right: "see", lock: "" };
  const { fields, needsManages } = rowOf(operation);
  const right = rightFor(operation);
  if (right !== null) {
    const locks = "lock" in fields || "demands" in fields ? locksOf(operation) : [""];
    const lock = locks.find((each) => !isWithin(each, identity.may[right]));
    if (lock !== undefined) return { right, lock };
  }
  // The lock table enforces the rest, through the fields that the row has for it.
  let permitted = operation;
  if ("visible" in fields) {
    const prefix = "prefix" in operation ? operation.prefix : "";
    const visible = visibleWithin(prefix, identity);
    if (visible.length === 0) return { right: "see", lock: prefix };
    permitted = { ...permitted, visible } as Operation;
  }
  if ("principal" in fields && !isWithin("", identity.may.see)) {
    if ("principal" in operation && operation.principal !== identity.name) return { right: "see", lock: "" };
    permitted = { ...permitted, principal: identity.name } as Operation;
  }
  if (!("by" in fields)) return permitted;
  const by = needsManages ? { ...identity.principal, manages: identity.may.manage } : identity.principal;
  return { ...permitted, by } as Operation;
}

/** As `permit`, for a watch. */
export function permitWatch({ may }: Identity, options: WatchOptions): WatchOptions | Missing {
  const { what } = options;
  if ("lock" in what) return isWithin(what.lock, may.see) ? options : { right: "see", lock: what.lock };
  const prefix = "prefix" in what ? what.prefix : "";
  const visible = visibleWithin(prefix, { may });
  return visible.length === 0 ? { right: "see", lock: prefix } : { ...options, visible };
}

/** The prefixes of all visible locks that begin with `prefix`, in order. None begins with another one. */
function visibleWithin(prefix: string, { may }: Pick<Identity, "may">): readonly string[] {
  if (isWithin(prefix, may.see)) return [prefix];
  const inside = [...new Set(may.see)].filter((each) => each.startsWith(prefix)).sort();
  return inside.filter((each) => !inside.some((other) => other !== each && each.startsWith(other)));
}

/** Removes what the principal may not see from the outcome of a permitted operation, which can name other locks. */
export function redact({ may }: Identity, outcome: Outcome): Outcome {
  switch (outcome.type) {
    case "deadlock":
      return { ...outcome, cycle: redactCycle(may.see, outcome.cycle) };
    case "deadlockList":
      return { ...outcome, events: outcome.events.map((event) => redactEvent({ may }, event)) };
    case "waiterList":
      return {
        ...outcome,
        waiters: outcome.waiters.map((waiter) => ({
          ...waiter,
          demands: waiter.demands.filter(({ lock }) => isWithin(lock, may.see)),
        })),
      };
    case "forbidden":
      return isWithin(outcome.lock, may.see) || outcome.lock === "" ? outcome : { ...outcome, lock: hiddenText };
    default:
      return outcome;
  }
}

/** As `redact`, for an event. Only the watch of a session's lease has events of locks that are not visible. */
export function redactEvent({ may }: Pick<Identity, "may">, event: LockEvent): LockEvent {
  if (event.cycle !== undefined) return { ...event, cycle: redactCycle(may.see, event.cycle) };
  if (isWithin(event.lock, may.see)) return event;
  const { by: _, ...anonymous } = event;
  return { ...anonymous, lock: hiddenText, owner: hiddenText, text: "" };
}

const redactCycle = (visible: readonly string[], cycle: readonly WaitEdge[]): readonly WaitEdge[] =>
  cycle.map((edge) => (isWithin(edge.lock, visible) ? edge : hidden(edge)));

const hiddenText = "(hidden)";

const hidden = ({ waiter, blocker, isHolder }: WaitEdge): WaitEdge => ({
  waiter: { lease: waiter.lease, context: "", owner: hiddenText },
  lock: hiddenText,
  blocker: { lease: blocker.lease, context: "", owner: hiddenText },
  isHolder,
});
