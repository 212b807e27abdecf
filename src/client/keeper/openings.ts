// The messages that ask for a lease: the hello of a stream, and the call for a further ttl (C1, L1, L11).

import type { Hello, OpenLeaseRequest } from "../../transport/generated/lockmgr/v1/lock.ts";
import { addCall, sendCall } from "./calls.ts";
import { type Call, type Keeper, newRequestId, type Opening, setTimer } from "./state.ts";
import { retryMs, withJitter } from "./timing.ts";

/** The first message of a stream, which resumes the lease of the session or opens a new one. */
export function hello(keeper: Keeper): { hello: Hello; opening: Opening | null } {
  const lease = keeper.leases.get(keeper.config.ttlMs);
  const { clusterUid, now } = keeper;
  if (lease?.phase === "lapsed") {
    lease.namedUntil ??= now + lease.ttlMs;
    if (now >= lease.namedUntil) {
      const open = openRequest(keeper, { ttlMs: lease.ttlMs, requestId: "" });
      return { hello: { leaseId: 0n, open, afterRevision: 0n, clusterUid, withoutLease: true }, opening: null };
    }
  }
  if (lease !== undefined) {
    return { hello: { leaseId: lease.id, open: undefined, afterRevision: lease.revision, clusterUid }, opening: null };
  }
  const { ttlMs, withoutLease } = keeper.config;
  // A retry leaves no unused lease behind. But the response to an old request would have little time left.
  const former = keeper.openings.get(ttlMs);
  const opening = former !== undefined && now - former.startedAt < ttlMs / 2 ? former : begin(keeper, ttlMs);
  return {
    hello: { leaseId: 0n, open: openRequest(keeper, opening), afterRevision: 0n, clusterUid, withoutLease },
    opening,
  };
}

/** Requests a lease with this ttl, unless that is in progress or the next hello does it. */
export function openLease(keeper: Keeper, ttlMs: number): void {
  if (ttlMs === keeper.config.ttlMs || keeper.openings.has(ttlMs)) return;
  sendCall(keeper, addOpening(keeper, ttlMs));
}

/** L8: asks again after a pause. It needs a new request id, because the service stores the refusal. */
export function reopenLease(keeper: Keeper, ttlMs: number): void {
  const call = addOpening(keeper, ttlMs);
  call.hasTimers = true;
  setTimer(keeper, "retry", call.id, ...withJitter(retryMs(keeper, 2, ttlMs)));
}

function addOpening(keeper: Keeper, ttlMs: number): Call {
  const opening = begin(keeper, ttlMs);
  const isEarly = [...keeper.calls.values()].some(({ purpose: { type } }) => type === "inspect" || type === "revoke");
  const purpose = { type: "open", opening, isEarly } as const;
  if (opening.idle) return addCall(keeper, purpose, { $case: "renew", value: { leaseId: opening.idle.id } });
  return addCall(keeper, purpose, { $case: "openLease", value: openRequest(keeper, opening) });
}

function begin(keeper: Keeper, ttlMs: number): Opening {
  const opening = { ttlMs, requestId: newRequestId(keeper), startedAt: keeper.now, idle: keeper.idleLeases.get(ttlMs) };
  keeper.openings.set(ttlMs, opening);
  return opening;
}

function openRequest({ config }: Keeper, { ttlMs, requestId }: Pick<Opening, "ttlMs" | "requestId">): OpenLeaseRequest {
  const { owner, metadata } = config;
  return { owner, ttlMs: BigInt(ttlMs), metadata, requestId };
}
