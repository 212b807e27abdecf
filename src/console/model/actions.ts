// Executes an operator's action, and says what has happened. A result has only what the response says, and what cannot
// change, such as the locks of a grant: any read before or after the action can miss a whole job. The node decides
// whether an action is permitted. Repeating one is safe, because it names the grant, request or lease.

import { type Action, type Grant, locksOfWaiter, readYielding, type Scope } from "./action-scope.ts";
import type { Get } from "./contention.ts";
import { counted, span } from "./format.ts";
import type { Waiter } from "./responses.ts";
import { lockPath } from "./routes.ts";
import { visibleName } from "./text.ts";
import { isSameRequest, keepsDeadline } from "./yields.ts";

/** Why a request has failed. */
export interface Failure {
  /** The HTTP status; 0 if there was no response. */
  readonly status: number;
  /** The API's word for programs; empty if there is none. */
  readonly reason: string;
  readonly message: string;
}

/** Both reject with a `Failure`. */
export interface Api {
  readonly get: Get;
  readonly send: <Body>(method: "POST" | "DELETE", path: string, body?: object) => Promise<Body>;
}

/** What the operator has entered. */
export interface Terms {
  readonly reason: string;
  readonly graceSeconds: number;
  readonly force: boolean;
}

export type Result =
  | {
      /** `surprise`: the action may not have had the effect that the operator expects. */
      readonly type: "done" | "surprise";
      readonly text: string;
      /** The locks on whose pages the next step is. */
      readonly locks?: readonly string[];
    }
  | { readonly type: "failed"; readonly text: string; readonly isForbidden: boolean };

export const verbs: Readonly<Record<Action["type"], string>> = {
  force: "Release by force",
  yield: "Ask to yield",
  cancel: "Cancel request",
  revoke: "Revoke lease",
};

export const queuesAgain =
  "A client library or lockmgr run that is waiting queues again under a new lease. " +
  'To stop it, choose "Cancel request" in the queue of its lock.';

const namedMax = 5;
const quoted = (name: string): string => `"${visibleName(name)}"`;
const listed = (names: readonly string[]): string =>
  names.slice(0, namedMax).map(quoted).join(", ") +
  (names.length > namedMax ? ` and ${names.length - namedMax} more` : "");

/** `scope` is what the dialog has shown; null if it could not be read. Never rejects. */
export const execute = (api: Api, action: Action, terms: Terms, scope: Scope | null): Promise<Result> =>
  perform(api, action, terms, scope).catch((failure: Failure) => failed(action, failure, isUncertain(failure)));

function perform(api: Api, action: Action, terms: Terms, scope: Scope | null): Promise<Result> {
  switch (action.type) {
    case "force":
      return forceRelease(api, action, terms, scope);
    case "yield":
      return askToYield(api, action, terms, scope);
    case "cancel":
      return cancel(api, action.waiter);
    case "revoke":
      return revoke(api, action, scope);
  }
}

/** With these two reasons, the node guarantees that nothing was changed. */
const isUncertain = ({ status, reason }: Failure): boolean =>
  (status === 0 || status >= 500) && reason !== "no-leader" && reason !== "no-quorum";

export function describeAction(action: Action): string {
  const subject =
    action.type === "revoke"
      ? quoted(action.owner)
      : action.type === "cancel"
        ? `${quoted(action.waiter.owner)} on ${listed(locksOfWaiter(action.waiter))}`
        : `${quoted(action.holder.owner)} on ${quoted(action.lock)}`;
  return `${verbs[action.type]} for ${subject}`;
}

function failed(action: Action, { status, message }: Failure, mayHaveEffect: boolean): Result {
  const isForbidden = status === 403;
  const verdict = isForbidden ? "Not permitted" : mayHaveEffect ? "Not confirmed" : "Failed";
  const advice = mayHaveEffect ? " It may have taken effect. Repeating it is safe." : "";
  return { type: "failed", isForbidden, text: `${verdict}: ${describeAction(action)}: ${message}.${advice}` };
}

const hadEnded = ({ lock, holder }: Grant): Result => ({
  type: "surprise",
  text: `The grant of ${quoted(lock)} to ${quoted(holder.owner)} had already ended, so nothing was changed.`,
  locks: [lock],
});

const locksOfGrant = ({ lock }: Grant, scope: Scope | null): string =>
  listed([...new Set([lock, ...(scope?.held ?? [])])]) +
  (scope?.isComplete ? "" : " (and any other locks of that grant)");

const othersStay = (scope: Scope | null): string =>
  scope?.remaining.length
    ? ` Other holders of ${listed(scope.remaining.map(({ lock }) => lock))} are not affected.`
    : "";

async function forceRelease({ send }: Api, grant: Grant, { reason }: Terms, scope: Scope | null): Promise<Result> {
  const { token, owner, lock_delay_ms: delayMs } = grant.holder;
  const { tokens } = await send<{ tokens: number[] }>("POST", `${lockPath(grant.lock)}:forceRelease`, {
    token,
    reason,
  });
  if (tokens.length === 0) return hadEnded(grant);
  const delay = delayMs > 0 ? ` A lock-delay of ${span(delayMs)} has begun.` : "";
  const text = `Released ${locksOfGrant(grant, scope)} from ${quoted(owner)}.${delay}${othersStay(scope)}`;
  return { type: "done", text };
}

/**
 * A request replaces the previous one, and the API has no condition for that. So this sends none over a request that
 * the dialog has not shown. One can still arrive in between, which the result does not rule out.
 */
async function askToYield(
  { get, send }: Api,
  action: Extract<Action, Grant>,
  { reason, graceSeconds, force }: Terms,
  scope: Scope | null,
): Promise<Result> {
  const { lock, holder } = action;
  const shown = scope?.yields.find((pending) => pending.lock === lock);
  try {
    const pending = await readYielding(get, action);
    if (pending !== undefined && !isSameRequest(pending, shown)) {
      const text = `Not sent: ${describeAction(action)}: another yield request has arrived. Read it, and confirm again.`;
      return { type: "failed", isForbidden: false, text };
    }
  } catch (failure) {
    return failed(action, failure as Failure, false);
  }
  // In the API, 0 means that the request names no grace period, and `lockmgr run` then uses its own.
  const body = { token: holder.token, reason, grace_ms: Math.max(1, 1_000 * graceSeconds), force };
  const { tokens } = await send<{ tokens: number[] }>("POST", `${lockPath(lock)}:yield`, body);
  if (tokens.length === 0) return hadEnded(action);
  // The response is the same if the node has ignored a request that may not call off a release by force.
  const next = force
    ? "A release by force follows when the grace period ends."
    : shown?.force
      ? "The release by force is called off, unless you lack the manage permission: then nothing was changed."
      : "This replaces any earlier request for the lock, and with the manage permission also its release by force.";
  const text = `Asked ${quoted(holder.owner)} to yield ${locksOfGrant(action, scope)}. ${next}`;
  if (!scope?.yields.length) return { type: "done", text };
  return { type: "surprise", text: `${text} ${keepsDeadline}`, locks: [lock] };
}

/** The response counts the locks of the lease, but not its waiting requests. */
async function revoke(
  { send }: Api,
  { lease, owner }: Extract<Action, { type: "revoke" }>,
  scope: Scope | null,
): Promise<Result> {
  const revoked = await send<{ locks: number }>("DELETE", `v1/leases/${lease}`).catch((failure: Failure) =>
    failure.reason === "lease-ended" ? null : Promise.reject(failure),
  );
  if (revoked === null) {
    const text = `The lease of ${quoted(owner)} had already ended, so nothing was changed. The client may have a new one.`;
    return { type: "surprise", text };
  }
  const text = `Revoked the lease of ${quoted(owner)}, which held ${counted(revoked.locks, "lock")}.${othersStay(scope)}`;
  return { type: "surprise", text: `${text} ${queuesAgain}`, locks: scope?.awaited.slice(0, namedMax) ?? [] };
}

/** The response is the same whether or not the request was still waiting. */
async function cancel({ send }: Api, waiter: Waiter): Promise<Result> {
  const locks = locksOfWaiter(waiter);
  await send("POST", `v1/requests/${encodeURIComponent(waiter.request)}:cancel`, { listed: true });
  const text =
    `The request of ${quoted(waiter.owner)} for ${listed(locks)} no longer waits. It may have been granted before ` +
    "the cancel arrived, and then its job has run or is running. The lock's events show what happened.";
  return { type: "surprise", text, locks: locks.slice(0, namedMax) };
}
