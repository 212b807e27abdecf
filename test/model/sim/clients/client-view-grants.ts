// Checks the clients' view of grants: no two clients hold a lock in conflicting modes, tokens rise, and no grant is
// lost or denied.

import type { FencingToken } from "../../../../src/actors/core/scalars.ts";
import { implicitLeaseToken } from "../../../../src/actors/core/scalars.ts";
import type { Demand } from "../../../../src/actors/formats/operations.ts";
import { check } from "../checkers/observer.ts";
import type { Moment } from "../machines/schedule.ts";
import { clash } from "../queues/rules.ts";
import { believe } from "./client-view-leases.ts";
import {
  type Acknowledged,
  type Beliefs,
  checkTimely,
  demandOf,
  demandsOf,
  endOf,
  type Grant,
  holdsLock,
  isOpen,
  lockOf,
  validUntil,
} from "./client-view-state.ts";
import type { Request } from "./clients.ts";

export function granted(
  beliefs: Beliefs,
  request: Request,
  { lease, token, ttl, attempt }: Acknowledged & { token: FencingToken },
): void {
  const { now } = beliefs.timetable;
  const demands = demandsOf(request.operation, beliefs);
  const floor = beliefs.floors.get(request.id);
  const known = beliefs.grants.get(token);
  const isImplicit = implicitLeaseToken(lease) !== null;
  const names = demands.map((demand) => demand.lock).join(" ");
  for (const { lock } of demands) see(beliefs, lock, token);
  if (known !== undefined) {
    check(
      demands.every((demand) => holdsLock(known, demand.lock)) && known.belief.lease === lease,
      "a token is issued once",
      () =>
        `${token} for ${names} under ${lease}, before for ${JSON.stringify(known.demands)} under ${known.belief.lease}`,
    );
    // A retry that finds its grant renews it.
    if (isImplicit) believe(beliefs, lease, { ttl, until: validUntil(beliefs, request, attempt, ttl) });
    return;
  }
  const { requestId } = request;
  const undone = requestId === null ? undefined : beliefs.cancelled.get(requestId);
  // The cancel of a request also ends its implicit lease.
  if (isImplicit && undone !== undefined) beliefs.revoked.set(lease, undone);
  const belief = isImplicit
    ? believe(beliefs, lease, { ttl, until: validUntil(beliefs, request, attempt, ttl) })
    : (beliefs.leases.get(lease) ?? { lease, ttl, until: now, promised: now });
  check(
    floor === undefined || token > floor.any || !isImplicit,
    "a grant has a higher token than earlier grants",
    () => `${token} for ${names}, requested when ${floor?.any} was known`,
  );
  const releaseSentAt = beliefs.revoked.get(lease) ?? undone ?? null;
  const grant: Grant = { demands, token, requestId, belief, from: now, releaseSentAt, releasedAt: null };
  const committed = requestId === null ? undefined : beliefs.committed.get(requestId);
  const exactly = beliefs.known?.grantedAt(token);
  const times = exactly === undefined ? (committed?.times ?? [now]) : [exactly];
  for (const demand of demands) {
    const others = beliefs.byLock.get(demand.lock) ?? [];
    for (const other of others) checkConflict(beliefs, { grant, other, times, demand });
    checkPermits(beliefs, demand, [...others, grant]);
    beliefs.byLock.set(demand.lock, [...others.slice(-8), grant]);
  }
  beliefs.grants.set(token, grant);
}

/** Two clients with conflicting grants never rely on them at the same time. */
function checkConflict(
  beliefs: Beliefs,
  { grant, other, times, demand }: { grant: Grant; other: Grant; times: readonly Moment[]; demand: Demand },
): void {
  const { now } = beliefs.timetable;
  const theirs = demandOf(other, demand.lock);
  if (theirs === undefined || !clash(demand, theirs)) return;
  const { token, belief } = grant;
  const end = endOf(beliefs, other);
  checkTimely(
    beliefs,
    other.token >= token || times.some((at) => at < other.from || at >= end),
    "a lock has one holder",
    () =>
      `${demand.lock}: ${token} was granted at ${times.join(" or ")}, ${other.token} is valid from ${other.from} until ${end}`,
  );
  checkTimely(
    beliefs,
    !isOpen(beliefs, other) || now >= endOf(beliefs, grant),
    "a lock has one holder",
    () =>
      `${demand.lock}: ${token} under ${belief.lease} is valid until ${belief.until}, ${other.token} until ${end}, now ${now}`,
  );
}

/** Clients that rely on a grant of a semaphore have no more permits than there are. */
function checkPermits(beliefs: Beliefs, demand: Demand, grants: readonly Grant[]): void {
  if (demand.mode !== "semaphore") return;
  const open = grants.filter((grant) => isOpen(beliefs, grant));
  const permits = open.reduce((sum, grant) => sum + (demandOf(grant, demand.lock)?.permits ?? 0), 0);
  checkTimely(
    beliefs,
    permits <= demand.limit,
    "permits never exceed the limit",
    () => `${demand.lock}: ${open.map(({ token }) => token).join(" ")} have ${permits} of ${demand.limit}`,
  );
}

function see(beliefs: Beliefs, lock: string, token: FencingToken): void {
  beliefs.tokenSeen = Math.max(beliefs.tokenSeen, token);
  if (!beliefs.goesBack) beliefs.tokenSeenOf.set(lock, Math.max(beliefs.tokenSeenOf.get(lock) ?? 0, token));
}

export function released(beliefs: Beliefs, request: Request, token: FencingToken): void {
  const grant = beliefs.grants.get(token);
  if (grant === undefined) return;
  const { operation } = request;
  const isNamed = operation.type !== "release" || holdsLock(grant, operation.lock);
  check(isNamed, "a release frees the lock it names", () => `${token}`);
  if (!beliefs.goesBack) grant.releasedAt ??= beliefs.timetable.now;
}

/** A response has named the holder of a lock (null: none) at some moment since the request. */
export function seenHeld(beliefs: Beliefs, request: Request, token: FencingToken | null): void {
  const lock = lockOf(request.operation);
  const { now } = beliefs.timetable;
  // Token 0: the lock is free, but another client waits for it.
  if (token === 0) return;
  const seen = token === null ? undefined : demandInLog(beliefs, token, lock);
  for (const grant of beliefs.byLock.get(lock) ?? []) {
    if (grant.token === token) {
      const { releasedAt } = grant;
      check(
        releasedAt === null || releasedAt > request.createdAt,
        "a released lock is not reported as held",
        () => `${lock}: ${token} was released at ${releasedAt}, reported for a request of ${request.createdAt}`,
      );
    } else {
      const own = demandOf(grant, lock);
      // Other holders with a compatible mode may be reported.
      const isBeside = seen !== undefined && own !== undefined && !clash(seen, own);
      const covers = grant.from <= request.createdAt && isOpen(beliefs, grant) && !isBeside;
      checkTimely(
        beliefs,
        !covers,
        "a read names the holder of a lock",
        () =>
          `${lock}: ${grant.token} is valid from ${grant.from} until ${grant.belief.until}; ${token} was reported between ${request.createdAt} and ${now}`,
      );
    }
  }
  if (token === null || (seen !== undefined && seen.mode !== "exclusive")) return;
  const floor = beliefs.floors.get(request.id)?.lock ?? 0;
  check(token >= floor, "the reported tokens of a lock never decrease", () => `${lock}: ${token} after ${floor}`);
  see(beliefs, lock, token);
}

const demandInLog = ({ known }: Beliefs, token: FencingToken, name: string): Demand | undefined =>
  known?.demandsOf(token)?.find(({ lock }) => lock === name);

export function releaseFailed(beliefs: Beliefs, request: Request, how: string): void {
  const { operation } = request;
  if (operation.type !== "release" || operation.grant.token === undefined) return;
  const grant = beliefs.grants.get(operation.grant.token);
  if (grant === undefined || grant.releasedAt !== null || !holdsLock(grant, operation.lock)) return;
  const { now } = beliefs.timetable;
  // If the retry arrives after the result of the first release was dropped, there is nothing to release, and the
  // response is right.
  if (request.attempts.length > 1 && now - request.createdAt > beliefs.retention.briefMs) return;
  checkTimely(
    beliefs,
    now >= grant.belief.until || beliefs.known?.takenAt(grant.token) !== undefined,
    "no grant is lost",
    () =>
      `${operation.lock}: the release of ${grant.token}, which is valid until ${grant.belief.until}, got ${how} at ${now}`,
  );
}
