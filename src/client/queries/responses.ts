// Converts objects of the wire format into those of the SDK: numbers for 64-bit integers, strings for enums, Dates for
// times.

import type * as wire from "../../transport/generated/lockmgr/v1/types.ts";
import type {
  Blocker,
  BlockingDelay,
  Delay,
  Demand,
  Holder,
  LeaseInfo,
  LockEvent,
  LockInfo,
  Mode,
  Wait,
  WaiterInfo,
} from "../api/views.ts";
import { eventKinds, modes } from "../enums.ts";

const modeFrom = (mode: wire.Mode): Mode => modes[mode] ?? "exclusive";

const demandFrom = ({ lock, mode, permits, limit }: wire.Demand): Demand => ({
  lock,
  mode: modeFrom(mode),
  permits: Math.max(1, permits),
  limit,
});

const principalFrom = ({ principal }: { readonly principal?: string | undefined }) => (principal ? { principal } : {});

/** The service fills in only these fields of a holder that blocks a request. */
export const blockerFrom = (holder: wire.Holder): Blocker => ({
  owner: holder.owner,
  leaseId: Number(holder.leaseId),
  token: Number(holder.token),
  grantedAt: new Date(Number(holder.grantedAtMs)),
  remainingMs: Number(holder.remainingMs),
  ttlMs: Number(holder.ttlMs),
  metadata: holder.metadata,
});

export const holderFrom = (holder: wire.Holder): Holder => ({
  ...blockerFrom(holder),
  ...principalFrom(holder),
  ...(holder.detached === true && { detached: true }),
  mode: modeFrom(holder.mode),
  permits: Math.max(1, holder.permits),
  context: holder.context,
  lockDelayMs: Number(holder.lockDelayMs),
  yielding:
    holder.yielding === undefined
      ? null
      : {
          reason: holder.yielding.reason,
          graceMs: Number(holder.yielding.graceMs),
          force: holder.yielding.force,
        },
});

/** The service fills in only these fields of a lock delay that blocks a request. */
export const blockingDelayFrom = ({ token, remainingMs }: wire.Delay): BlockingDelay => ({
  token: Number(token),
  remainingMs: Number(remainingMs),
});

const delayFrom = ({ token, owner, remainingMs, lockDelayMs }: wire.Delay): Delay => ({
  token: Number(token),
  owner,
  remainingMs: Number(remainingMs),
  lockDelayMs: Number(lockDelayMs),
});

export const lockFrom = ({ name, holders, delays, queueLength, limit }: wire.Lock): LockInfo => ({
  name,
  holders: holders.map(holderFrom),
  delays: delays.map(delayFrom),
  queueLength,
  limit,
});

export const waiterFrom = (waiter: wire.Waiter): WaiterInfo => ({
  request: waiter.request,
  owner: waiter.owner,
  ...principalFrom(waiter),
  leaseId: Number(waiter.leaseId),
  context: waiter.context,
  demands: waiter.demands.map(demandFrom),
  priority: waiter.priority,
  metadata: waiter.metadata,
  askedAt: new Date(Number(waiter.askedAtMs)),
  position: waiter.position,
  estimateMs: waiter.estimateMs === undefined ? null : Number(waiter.estimateMs),
});

export const leaseFrom = (lease: wire.Lease): LeaseInfo => ({
  leaseId: Number(lease.leaseId),
  owner: lease.owner,
  ...principalFrom(lease),
  ttlMs: Number(lease.ttlMs),
  remainingMs: Number(lease.remainingMs),
  metadata: lease.metadata,
  locks: lease.locks,
  waiting: lease.waiting,
});

const partyFrom = (party: wire.Party | undefined) => ({
  leaseId: Number(party?.leaseId ?? 0n),
  context: party?.context ?? "",
  owner: party?.owner ?? "",
});

export const waitFrom = ({ waiter, lock, blocker, blockerHolds }: wire.Wait): Wait => ({
  waiter: partyFrom(waiter),
  lock,
  blocker: partyFrom(blocker),
  blockerHolds,
});

/**
 * The events of one message. All events up to `received` had arrived before; with this message, all up to `revision`
 * have.
 */
export function eventsFrom(events: readonly wire.Event[], received: number, revision: number): LockEvent[] {
  let complete = received;
  return events.map((event, index) => {
    const next = events[index + 1];
    if (next === undefined) complete = Math.max(complete, revision);
    // `received` is 0 until the initial grants are complete. A watch that resumed among them would miss the rest.
    else if (received !== 0 && next.revision !== event.revision) complete = Number(event.revision);
    return {
      kind: eventKinds[event.kind] ?? "unknown",
      lock: event.lock,
      owner: event.owner,
      leaseId: Number(event.leaseId),
      token: Number(event.token),
      text: event.text,
      spanMs: Number(event.spanMs),
      queueLength: event.queueLength,
      principal: event.principal,
      at: new Date(Number(event.atMs)),
      revision: Number(event.revision),
      resumeAfter: complete,
    };
  });
}
