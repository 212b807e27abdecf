// Renewals of leases. The deadline is reset when the renewal arrives. The response follows after a confirmation round
// that started later, provided that the lease is still live and no expiry is proposed. So any later leader was elected
// after the client sent its renewal, and counts the ttl from then on. Negative responses are confirmed in the same way.
//
// Only the renewal of a silent lease needs a log entry, because later leaders would count its silence against it.

import { type Effect, send } from "../core/actor.ts";
import { invariant } from "../core/invariant.ts";
import type { Command, LockToLease, Query, Renewal, RequestResult } from "../core/messages.ts";
import type { Instant, LeaseId } from "../core/scalars.ts";
import { mayUse } from "../formats/principals.ts";
import { silenceOf } from "../rules/leader-time.ts";
import { resetDeadline } from "./expiry.ts";
import { isExpiring, type LeaseState, type TimedLease } from "./state.ts";

type Effects = Effect<"lease">[];
type LeaseResults = Extract<LockToLease, { type: "leases" }>["results"];

/** The maximum number of leases in one `renew` entry. */
const leasesPerEntryMax = 256;

/** Before the timers run, renewals wait: the table may not be complete, and there are no deadlines to reset. */
export function onRenew(state: LeaseState, renewals: readonly Renewal[], now: Instant): Effects {
  if (state.timing === null) {
    for (const renewal of renewals) state.early.push(renewal);
    return [];
  }
  const queries: Query[] = [];
  const silent: LeaseId[] = [];
  for (const renewal of renewals) {
    const lease = state.leases.get(renewal.lease);
    const { requestId, by } = renewal;
    if (lease === undefined || (lease.principal === undefined && by?.holds !== undefined)) {
      // Only the lock table knows whether the lease has just been opened, and who may use one without a principal.
      state.queries.set(requestId, renewal);
      queries.push({ type: "lease", requestId, lease: renewal.lease, ...(by?.holds && { by }) });
      continue;
    }
    if (!isExpiring(state, lease) && mayUse(renewal.by, lease)) {
      resetDeadline(state, lease, now);
      if (isSilent(state, lease)) silent.push(lease.id);
    }
    state.waiting.push(renewal);
  }
  const reads: Effects = queries.length === 0 ? [] : [send("raft", { type: "read", queries })];
  return [...renewThroughLog(silent), ...reads, ...beginRound(state)];
}

const isSilent = (state: LeaseState, lease: TimedLease): boolean => silenceOf(state, lease.id) !== null;

/** Raft drops a proposal only when the leadership changes, and then every renewal is processed again. */
function renewThroughLog(leases: readonly LeaseId[]): Effects {
  const commands: Command[] = [];
  for (let from = 0; from < leases.length; from += leasesPerEntryMax) {
    commands.push({ type: "renew", leases: leases.slice(from, from + leasesPerEntryMax) });
  }
  return commands.length === 0 ? [] : [send("raft", { type: "propose", commands })];
}

const unknown = ({ requestId, lease }: Pick<Renewal, "requestId" | "lease">): RequestResult => ({
  requestId,
  result: { type: "leaseUnknown", lease },
});

/** One confirmation round at a time. Renewals that arrive during a round share the next one. */
function beginRound(state: LeaseState): Effects {
  if (state.round !== null || state.waiting.length === 0) return [];
  state.ticket += 1;
  state.round = { ticket: state.ticket, renewals: state.waiting };
  state.waiting = [];
  const confirmation: Query = { type: "confirm", ticket: state.ticket };
  return [send("raft", { type: "read", queries: [confirmation] })];
}

/** A ticket from an earlier leadership differs from that of the current round, and is ignored. */
export function onConfirmed(state: LeaseState, ticket: number): Effects {
  const { round } = state;
  if (round === null || round.ticket !== ticket) return [];
  state.round = null;
  const results: RequestResult[] = [];
  for (const renewal of round.renewals) {
    const { requestId, lease: id, by } = renewal;
    const lease = state.leases.get(id);
    // The lease was live when the renewal arrived, so it has ended in the meantime.
    if (lease === undefined) results.push({ requestId, result: { type: "leaseEnded", lease: id } });
    else if (!mayUse(by, lease)) results.push(unknown(renewal));
    else if (isExpiring(state, lease)) hold(state, id, requestId);
    else if (isSilent(state, lease)) hold(state, id, requestId);
    else results.push(renewed(lease, requestId));
  }
  return [...respond(results), ...beginRound(state)];
}

/**
 * The lock table's response about leases that this actor did not know. Raft sent the query after a confirmation round,
 * so the response is confirmed.
 */
export function onLeases(state: LeaseState, results: LeaseResults, now: Instant): Effects {
  const responses: RequestResult[] = [];
  const silent: LeaseId[] = [];
  for (const { requestId, lease: id, outcome } of results) {
    const renewal = state.queries.get(requestId);
    if (renewal === undefined) continue;
    state.queries.delete(requestId);
    switch (outcome) {
      case "unknown":
        responses.push(unknown(renewal));
        break;
      case "ended":
        responses.push({ requestId, result: { type: "leaseEnded", lease: id } });
        break;
      case "live": {
        const lease = state.leases.get(id);
        invariant(lease !== undefined, "the lock actor reports a lease before it confirms it as live");
        if (!mayUse(renewal.by, lease)) {
          responses.push(unknown(renewal));
          break;
        }
        if (isExpiring(state, lease)) {
          hold(state, id, requestId);
          break;
        }
        resetDeadline(state, lease, now);
        if (isSilent(state, lease)) {
          silent.push(id);
          hold(state, id, requestId);
        } else responses.push(renewed(lease, requestId));
      }
    }
  }
  return [...renewThroughLog(silent), ...respond(responses)];
}

/** While an expiry or a renewal is proposed, the response depends on the log, so the renewal waits. */
function hold(state: LeaseState, lease: LeaseId, requestId: Renewal["requestId"]): void {
  const held = state.held.get(lease);
  if (held === undefined) state.held.set(lease, [requestId]);
  else held.push(requestId);
}

/** Responds to the renewals that waited for the log: renewed if the lease is live, otherwise ended. */
export function releaseHeld(state: LeaseState, id: LeaseId, results: RequestResult[]): void {
  const held = state.held.get(id);
  if (held === undefined) return;
  state.held.delete(id);
  const lease = state.leases.get(id);
  for (const requestId of held) {
    const ended = { requestId, result: { type: "leaseEnded", lease: id } } as const;
    results.push(lease === undefined ? ended : renewed(lease, requestId));
  }
}

/**
 * Removes and returns all renewals without a response, oldest first. Queries that raft received in one leadership are
 * void in the next.
 */
export function takeUnacknowledged(state: LeaseState): Renewal[] {
  const unanswered = [...state.early];
  for (const [lease, requestIds] of state.held) {
    for (const requestId of requestIds) unanswered.push({ requestId, lease });
  }
  const all = unanswered.concat(state.queries.values(), state.round?.renewals ?? [], state.waiting);
  state.early = [];
  state.held.clear();
  state.queries.clear();
  state.round = null;
  state.waiting = [];
  return all;
}

const renewed = ({ id, ttl }: TimedLease, requestId: Renewal["requestId"]): RequestResult => ({
  requestId,
  result: { type: "leaseRenewed", lease: id, ttl },
});

export const respond = (results: readonly RequestResult[]): Effects =>
  results.length === 0 ? [] : [send("gateway", { type: "results", results })];
