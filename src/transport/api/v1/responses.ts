// Converts outcomes to responses of the native interface for calls with many outcomes: acquire, release, verify and
// check. Null: the outcome is an error.

import type { Outcome } from "../../../actors/operations.ts";
import type { Millis } from "../../../actors/scalars.ts";
import * as lock from "../../generated/lockmgr/v1/lock.ts";
import * as messages from "./messages.ts";

/** How a ttl is written in a response. */
export interface TtlFormat {
  readonly usable: (ttl: Millis) => { readonly ttlMs: bigint; readonly usableMs: bigint };
}

export function acquired(
  outcome: Outcome,
  request: lock.AcquireRequest,
  { usable }: TtlFormat,
): lock.AcquireResponse | null {
  switch (outcome.type) {
    case "granted": {
      const value = { token: BigInt(outcome.token), leaseId: BigInt(outcome.lease), ...usable(outcome.ttl) };
      return { result: { $case: "granted", value } };
    }
    case "busy":
      return { result: { $case: "held", value: messages.toBlocker(outcome.blocker) } };
    case "held": {
      const holder = messages.toHolder(outcome.holder, "");
      const value = { lock: request.demands[0]?.lock ?? "", holder, delay: undefined, queueLength: 0 };
      return { result: { $case: "held", value } };
    }
    case "waitTimedOut":
      return waitEnded(lock.WaitEnd.WAIT_END_TIMEOUT);
    case "requestCancelled":
      return waitEnded(lock.WaitEnd.WAIT_END_CANCELLED);
    case "leaseEnded":
      return request.waitMs > 0n ? waitEnded(lock.WaitEnd.WAIT_END_LEASE_ENDED) : null;
    case "deadlock":
      return { result: { $case: "deadlock", value: { cycle: outcome.cycle.map(messages.toWait) } } };
    case "grantEnded": {
      const value = { token: BigInt(outcome.token), how: messages.endings[outcome.how] };
      return { result: { $case: "grantEnded", value } };
    }
    default:
      return null;
  }
}

const waitEnded = (reason: lock.WaitEnd): lock.AcquireResponse => ({
  result: { $case: "waitEnded", value: { reason } },
});

/** A grant that has already ended counts as released. */
export function released(outcome: Outcome): lock.ReleaseResponse | null {
  switch (outcome.type) {
    case "released":
      return { how: messages.endings.released };
    case "grantEnded":
      return { how: messages.endings[outcome.how], ...(outcome.how === "released" && { alreadyReleased: true }) };
    case "grantExpired":
      return { how: messages.endings.expired };
    default:
      return null;
  }
}

export function verified(outcome: Outcome, request: lock.VerifyRequest): lock.VerifyResponse | null {
  const { lock: view } = checked(outcome) ?? {};
  if (view === undefined) return null;
  const holder = view.holders.find(({ token }) => token === request.token);
  return { current: holder !== undefined, holder };
}

export const checked = (outcome: Outcome): lock.CheckResponse | null =>
  outcome.type === "lockView" ? { lock: messages.toLock(outcome.lock) } : null;
