// The data of the client view: the leases and grants that clients rely on, what the log says about them, and what was
// known when each request was sent.

import type { Retention } from "../../../../src/actors/core/config.ts";
import type { FencingToken, LeaseId, RequestId } from "../../../../src/actors/core/scalars.ts";
import type { Demand, Operation } from "../../../../src/actors/formats/operations.ts";
import { check } from "../checkers/observer.ts";
import type { Moment, Schedule } from "../machines/schedule.ts";
import type { Attempt, Request } from "./clients.ts";

/** A lease as its client sees it. */
export interface Belief {
  readonly lease: LeaseId;
  readonly ttl: number;
  /** The client relies on the lease until this moment. */
  until: Moment;
  /** What the service has promised: the same, but including responses that arrived too late for the client. */
  promised: Moment;
}

/** Locks as their client sees them: held from `from` until the lease ends or the release is sent. */
export interface Grant {
  readonly demands: readonly Demand[];
  readonly token: FencingToken;
  readonly requestId: RequestId | null;
  readonly belief: Belief;
  readonly from: Moment;
  releaseSentAt: Moment | null;
  releasedAt: Moment | null;
}

/** What the log says about grants, by token; undefined for those that are not in it. */
export interface Known {
  readonly grantedAt: (token: FencingToken) => Moment | undefined;
  readonly demandsOf: (token: FencingToken) => readonly Demand[] | undefined;
  /** When the grant was force-released, or its lease revoked. */
  readonly takenAt: (token: FencingToken) => Moment | undefined;
}

export interface Beliefs {
  readonly timetable: Schedule;
  /** What the log says about grants; null if there is no reference. */
  known: Known | null;
  /** ρ and ε, as the clients assume them. */
  readonly rateError: number;
  readonly allowance: number;
  readonly leases: Map<LeaseId, Belief>;
  readonly grants: Map<FencingToken, Grant>;
  /** By lock, the newest last. Old ones are dropped. */
  readonly byLock: Map<string, Grant[]>;
  /** When a replica first applied the end of a lease. */
  readonly ended: Map<LeaseId, Moment>;
  /** When a client first requested the end of a lease. */
  readonly revoked: Map<LeaseId, Moment>;
  /** When a client first requested the cancellation of its request. */
  readonly cancelled: Map<RequestId, Moment>;
  /** How long the result of a write is stored. */
  readonly retention: Retention;
  /** Clocks are so wrong that only the rules about tokens apply. */
  readonly tokensOnly: boolean;
  /** Backups are restored, so the service may report locks as they were before. It issues no token and no id again. */
  readonly goesBack: boolean;
  /**
   * When the entries of a write were first known to be committed, the newest last. If its result has been dropped, any
   * of them may have executed it.
   */
  readonly committed: Map<RequestId, { readonly index: number; readonly times: readonly Moment[] }>;
  /** The highest token in any response so far, and by lock. */
  tokenSeen: number;
  readonly tokenSeenOf: Map<string, number>;
  /** The highest tokens that were known when a request was first sent. */
  readonly floors: Map<number, { readonly any: number; readonly lock: number }>;
}

export const createBeliefs = (
  parts: Pick<Beliefs, "timetable" | "rateError" | "allowance" | "retention" | "tokensOnly" | "goesBack">,
): Beliefs => ({
  ...parts,
  known: null,
  leases: new Map(),
  grants: new Map(),
  byLock: new Map(),
  ended: new Map(),
  revoked: new Map(),
  cancelled: new Map(),
  committed: new Map(),
  tokenSeen: 0,
  tokenSeenOf: new Map(),
  floors: new Map(),
});

/** Checks a rule that holds only while clocks are within their bounds. */
export function checkTimely({ tokensOnly }: Beliefs, holds: boolean, rule: string, seen: () => string): void {
  check(tokensOnly || holds, rule, seen);
}

export const lockOf = (operation: Operation): string => ("lock" in operation ? operation.lock : "");

/** The locks that a request is for. A detach names only one of them, so it needs `beliefs`. */
export function demandsOf(operation: Operation, beliefs?: Beliefs): readonly Demand[] {
  if (operation.type === "acquireAll") return operation.demands;
  const detached = operation.type === "detach" ? beliefs?.grants.get(operation.token) : undefined;
  return detached?.demands ?? [{ lock: lockOf(operation), mode: "exclusive", permits: 1, limit: 0 }];
}

export const holdsLock = ({ demands }: Grant, name: string): boolean => demands.some(({ lock }) => lock === name);

export const demandOf = ({ demands }: Grant, name: string): Demand | undefined =>
  demands.find(({ lock }) => lock === name);

/** Until when a client may rely on a grant, as far as is known. */
export function endOf({ known }: Beliefs, { token, belief, releaseSentAt }: Grant): Moment {
  const taken = known?.takenAt(token) ?? Number.POSITIVE_INFINITY;
  return Math.min(belief.until, releaseSentAt ?? Number.POSITIVE_INFINITY, taken);
}

export const isOpen = (beliefs: Beliefs, grant: Grant): boolean => beliefs.timetable.now < endOf(beliefs, grant);

/** When a client stops relying on a lease that was acknowledged in response to `attempt`. */
export const validUntil = (beliefs: Beliefs, request: Request, attempt: Attempt, ttl: number): Moment =>
  attempt.sentAt +
  (ttl * (1 - beliefs.rateError) - beliefs.allowance + (request.client.clockLag ?? 0)) / request.client.clockRate;

export type Acknowledged = { lease: LeaseId; ttl: number; attempt: Attempt };
