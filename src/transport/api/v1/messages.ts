// Converts outcomes and their parts to messages of the native interface. Durations are rounded to whole milliseconds.

import { logIndex, type Millis, millis, type WallTime } from "../../../actors/core/scalars.ts";
import type { MemberView } from "../../../actors/formats/members.ts";
import type * as domain from "../../../actors/formats/operations.ts";
import { isDetached } from "../../../actors/formats/operations.ts";
import type { Settings } from "../../../config/settings.ts";
import { wallTimeAt } from "../../../host/timers.ts";
import { type Member, MemberRole } from "../../generated/lockmgr/v1/cluster.ts";
import {
  type AcquireRequest,
  type AcquireResponse,
  type GetWaitGraphResponse,
  type ListLeasesResponse,
  type ListLocksResponse,
  type ListQueuesResponse,
  type ListWaitersResponse,
  type Queued,
  type ReleaseResponse,
  WaitEnd,
} from "../../generated/lockmgr/v1/lock.ts";
import {
  type Delay,
  type Demand,
  Ending,
  type Event,
  EventKind,
  type Holder,
  type Lease,
  type Lock,
  Mode,
  type Obstacle,
  type Party,
  type Queue,
  type Wait,
  type Waiter,
} from "../../generated/lockmgr/v1/types.ts";

export const endings = {
  released: Ending.ENDING_RELEASED,
  expired: Ending.ENDING_EXPIRED,
  revoked: Ending.ENDING_REVOKED,
  forced: Ending.ENDING_FORCED,
} as const satisfies Record<domain.Ending, Ending>;

export const modes = {
  exclusive: Mode.MODE_EXCLUSIVE,
  shared: Mode.MODE_SHARED,
  semaphore: Mode.MODE_SEMAPHORE,
} as const satisfies Record<domain.Mode, Mode>;

const eventKinds = {
  present: EventKind.EVENT_KIND_PRESENT,
  granted: EventKind.EVENT_KIND_GRANTED,
  released: EventKind.EVENT_KIND_RELEASED,
  expired: EventKind.EVENT_KIND_EXPIRED,
  revoked: EventKind.EVENT_KIND_REVOKED,
  forced: EventKind.EVENT_KIND_FORCED,
  delayed: EventKind.EVENT_KIND_DELAYED,
  available: EventKind.EVENT_KIND_AVAILABLE,
  queued: EventKind.EVENT_KIND_QUEUED,
  unqueued: EventKind.EVENT_KIND_UNQUEUED,
  proclaimed: EventKind.EVENT_KIND_PROCLAIMED,
  yieldAsked: EventKind.EVENT_KIND_YIELD_ASKED,
  deadlock: EventKind.EVENT_KIND_DEADLOCK,
} as const satisfies Record<domain.EventKind, EventKind>;

export const toMembers = (members: readonly MemberView[]) => ({
  members: members.map(
    ({ node, region, isVoter, isLeader, address, matchIndex, lag, sinceLastContact, version }): Member => ({
      nodeId: node,
      regionId: region,
      role: roleOf({ isVoter, isLeader }),
      address: address ?? "",
      matchIndex: BigInt(matchIndex),
      lag: BigInt(lag),
      lastContactMs: sinceLastContact === null ? undefined : wholeMs(sinceLastContact),
      version: version ?? "",
    }),
  ),
});

function roleOf({ isVoter, isLeader }: Pick<MemberView, "isVoter" | "isLeader">): MemberRole {
  if (isLeader) return MemberRole.MEMBER_ROLE_LEADER;
  return isVoter ? MemberRole.MEMBER_ROLE_FOLLOWER : MemberRole.MEMBER_ROLE_LEARNER;
}

/** A duration in whole milliseconds, rounded up, so that a remaining time is never 0. */
export const wholeMs = (span: Millis): bigint => BigInt(Math.max(0, Math.ceil(span)));
/** A time of day in milliseconds since 1970. */
const epochMs = (time: number): bigint => BigInt(Math.floor(time));

/** A holder without the details that only a view of its lock has. */
export const toHolder = (holder: domain.Holder, metadata: string): Holder => ({
  owner: holder.owner,
  leaseId: BigInt(holder.lease),
  token: BigInt(holder.token),
  grantedAtMs: epochMs(holder.grantedAt),
  remainingMs: wholeMs(holder.remaining),
  ttlMs: wholeMs(holder.ttl),
  mode: Mode.MODE_UNSPECIFIED,
  permits: 0,
  metadata,
  context: "",
  lockDelayMs: 0n,
  yielding: undefined,
});

/** The fields that are absent unless a lease has a principal, or a request is part of an election. */
const marksOf = ({ principal, isElection }: { readonly principal?: string; readonly isElection?: true }) => ({
  ...(principal !== undefined && { principal }),
  ...(isElection && { election: true }),
});

const toFullHolder = (view: domain.GrantView): Holder => ({
  ...toHolder(view, view.metadata),
  ...marksOf(view),
  ...(isDetached(view.lease, view) && { detached: true }),
  mode: modes[view.mode],
  permits: view.mode === "semaphore" ? view.permits : 0,
  context: view.context,
  lockDelayMs: wholeMs(view.delay),
  yielding:
    view.yielding === null
      ? undefined
      : { reason: view.yielding.reason, graceMs: wholeMs(view.yielding.grace), force: view.yielding.force },
});

const toDelay = (view: domain.DelayView): Delay => ({
  token: BigInt(view.token),
  owner: view.owner,
  remainingMs: wholeMs(view.remaining),
  lockDelayMs: wholeMs(view.delay),
});

export const toLock = (view: domain.LockView): Lock => ({
  name: view.lock,
  holders: view.grants.map(toFullHolder),
  delays: view.delays.map(toDelay),
  queueLength: view.queue,
  limit: view.grants[0]?.mode === "semaphore" ? Math.min(...view.grants.map(({ limit }) => limit)) : 0,
});

const toBlocker = (blocker: domain.Blocker): Obstacle => ({
  lock: blocker.lock,
  holder: blocker.holder === null ? undefined : toHolder(blocker.holder, blocker.metadata),
  delay:
    blocker.delayed === null
      ? undefined
      : {
          token: BigInt(blocker.delayedBy ?? 0),
          owner: "",
          remainingMs: wholeMs(blocker.delayed),
          lockDelayMs: 0n,
        },
  queueLength: blocker.queue,
});

export const toQueued = ({ position, blocker }: { position: number; blocker: domain.Blocker }): Queued => ({
  position,
  obstacle: toBlocker(blocker),
});

const toDemand = ({ lock, mode, permits, limit }: domain.Demand): Demand => ({
  lock,
  mode: modes[mode],
  permits: mode === "semaphore" ? permits : 0,
  limit,
});

const toWaiter = (view: domain.WaiterView): Waiter => ({
  request: view.requestId,
  owner: view.owner,
  leaseId: BigInt(view.lease),
  context: view.context,
  demands: view.demands.map(toDemand),
  priority: view.priority,
  metadata: view.metadata,
  askedAtMs: epochMs(view.requestedAt),
  position: view.position,
  estimateMs: view.estimate === null ? undefined : wholeMs(view.estimate),
  ...marksOf(view),
});

const toLease = (view: domain.LeaseView): Lease => ({
  leaseId: BigInt(view.lease),
  owner: view.owner,
  ttlMs: wholeMs(view.ttl),
  remainingMs: wholeMs(view.remaining),
  metadata: view.metadata,
  locks: view.locks,
  waiting: view.waiting,
  ...marksOf(view),
});

const toParty = ({ lease, context, owner }: domain.Party): Party => ({ leaseId: BigInt(lease), context, owner });

export const toWait = (view: domain.WaitView): Wait => ({
  waiter: toParty(view.waiter),
  lock: view.lock,
  blocker: toParty(view.blocker),
  blockerHolds: view.isHolder,
  ...marksOf(view),
  ...(view.sinceBlockerWaited !== undefined && { blockerWaitedAgoMs: wholeMs(view.sinceBlockerWaited) }),
  ...(view.requestId !== undefined && { request: view.requestId }),
  ...(view.isBlockerWaiting && { blockerWaits: true }),
});

export const toEvent = (event: domain.LockEvent, wallNow: WallTime): Event => ({
  revision: BigInt(event.revision),
  kind: eventKinds[event.kind],
  lock: event.lock,
  owner: event.owner,
  leaseId: BigInt(event.lease),
  token: BigInt(event.token),
  text: event.text,
  spanMs: wholeMs(event.span),
  queueLength: event.queue,
  principal: event.by ?? "",
  atMs: BigInt(event.loggedAt ?? (event.at === undefined ? wallNow : wallTimeAt(event.at))),
  deadlock: event.cycle === undefined ? undefined : { cycle: event.cycle.map(toWait) },
});

function toQueue(view: domain.QueueView, now: WallTime): Queue {
  const { lock, length, requestedAt, sinceGrant, begunAt = requestedAt, holders, oldest } = view;
  const stallSince = (start: WallTime): bigint => wholeMs(millis(Math.min(now - start, sinceGrant ?? Infinity)));
  return {
    lock,
    length,
    askedAtMs: epochMs(requestedAt),
    waitedMs: wholeMs(millis(now - requestedAt)),
    holders,
    owner: oldest?.owner ?? "",
    leaseId: BigInt(oldest?.lease ?? 0),
    token: BigInt(oldest?.token ?? 0),
    grantedAtMs: epochMs(oldest?.grantedAt ?? 0),
    stalledMs: stallSince(requestedAt),
    noProgressMs: stallSince(begunAt),
    candidates: view.candidates ?? 0,
    newestGrantedAtMs: epochMs(view.newestGrantedAt ?? oldest?.grantedAt ?? 0),
    ...marksOf(view),
  };
}

// Pages. A page that would be too large for a message ends early, but has at least one element.

/** The maximum size of a page in UTF-16 units. A unit takes at most three bytes. */
const pageUnitsMax = 1_000_000;

/** The first rows, as many as fit on a page. */
function fitting<Row>(rows: readonly Row[], unitsOf: (row: Row) => number): readonly Row[] {
  let units = 0;
  const end = rows.findIndex((row) => {
    units += unitsOf(row);
    return units > pageUnitsMax;
  });
  return end === -1 ? rows : rows.slice(0, Math.max(1, end));
}

const rowUnits = 64;
const grantUnits = ({ owner, metadata, context, yielding }: domain.GrantView): number =>
  rowUnits + owner.length + metadata.length + context.length + (yielding?.reason.length ?? 0);
const lockUnits = ({ lock, grants, delays }: domain.LockView): number =>
  rowUnits +
  lock.length +
  grants.reduce((sum, grant) => sum + grantUnits(grant), 0) +
  delays.reduce((sum, { owner }) => sum + rowUnits + owner.length, 0);
const waiterUnits = ({ owner, metadata, context, demands }: domain.WaiterView): number =>
  rowUnits +
  owner.length +
  metadata.length +
  context.length +
  demands.reduce((sum, { lock }) => sum + rowUnits + lock.length, 0);
const leaseUnits = ({ owner, metadata }: domain.LeaseView): number => rowUnits + owner.length + metadata.length;

type OutcomeOf<Type extends domain.Outcome["type"]> = Extract<domain.Outcome, { type: Type }>;

export const toQueues = ({ queues, total, isWhole }: OutcomeOf<"queueList">, now: WallTime): ListQueuesResponse => ({
  queues: queues.map((queue) => toQueue(queue, now)),
  total,
  complete: isWhole,
});

// Page tokens are opaque to clients. A made-up token only starts the page at another position.

/** The name after which a page begins. */
export const nameOfToken = (token: string): string => Buffer.from(token, "base64url").toString("utf8");
const tokenOfName = (name: string): string => Buffer.from(name, "utf8").toString("base64url");

/** The number after which a page begins; 0 for the first page. */
export const numberOfToken = (token: string): number => Math.min(Number(token), Number.MAX_SAFE_INTEGER);

/** Where a page of the wait-for graph begins. */
export function cursorOfToken(token: string): domain.WaitCursor {
  const [index = 0, edges = 0] = token.split("-").map(numberOfToken);
  return { index: logIndex(index), edges };
}

export const toWaitsPage = ({ waits, isWhole, next }: OutcomeOf<"waitGraph">): GetWaitGraphResponse => ({
  waits: waits.map(toWait),
  complete: isWhole,
  ...(next !== undefined && { nextPageToken: `${next.index}-${next.edges}` }),
});

export function toLocksPage({ locks, next }: OutcomeOf<"lockList">): ListLocksResponse {
  const page = fitting(locks, lockUnits);
  const last = page.length < locks.length ? (page.at(-1)?.lock ?? null) : next;
  return { locks: page.map(toLock), nextPageToken: last === null ? "" : tokenOfName(last) };
}

export function toWaitersPage({ waiters, total }: OutcomeOf<"waiterList">, after: number): ListWaitersResponse {
  const page = fitting(waiters, waiterUnits);
  const end = after + page.length;
  return {
    waiters: page.map(toWaiter),
    nextPageToken: page.length > 0 && end < total ? String(end) : "",
    total,
  };
}

export function toLeasesPage({ leases, next }: OutcomeOf<"leaseList">): ListLeasesResponse {
  const page = fitting(leases, leaseUnits);
  const last = page.length < leases.length ? (page.at(-1)?.lease ?? null) : next;
  return { leases: page.map(toLease), nextPageToken: last === null ? "" : String(last) };
}

/** How long a client may rely on a ttl. It ends before the service's ttl, even if the clocks run at different rates. */
export const usableMs = (ttl: Millis, { config: { cluster } }: Settings): bigint =>
  BigInt(Math.max(0, Math.floor(ttl * (1 - cluster.clockRateErrorMax) - cluster.clockAllowanceMs)));

export const toTtl = (ttl: Millis, settings: Settings) => ({ ttlMs: wholeMs(ttl), usableMs: usableMs(ttl, settings) });

/** Null: the outcome is an error. */
export function toAcquired(
  outcome: domain.Outcome,
  request: AcquireRequest,
  settings: Settings,
): AcquireResponse | null {
  switch (outcome.type) {
    case "granted": {
      const value = { token: BigInt(outcome.token), leaseId: BigInt(outcome.lease), ...toTtl(outcome.ttl, settings) };
      return { result: { $case: "granted", value } };
    }
    case "busy":
      return { result: { $case: "held", value: toBlocker(outcome.blocker) } };
    case "held": {
      const holder = toHolder(outcome.holder, "");
      const value = { lock: request.demands[0]?.lock ?? "", holder, delay: undefined, queueLength: 0 };
      return { result: { $case: "held", value } };
    }
    case "waitTimedOut":
      return waitEnded(WaitEnd.WAIT_END_TIMEOUT);
    case "requestCancelled":
      return waitEnded(WaitEnd.WAIT_END_CANCELLED);
    case "leaseEnded":
      return request.waitMs > 0n ? waitEnded(WaitEnd.WAIT_END_LEASE_ENDED) : null;
    case "deadlock":
      return { result: { $case: "deadlock", value: { cycle: outcome.cycle.map(toWait) } } };
    case "grantEnded": {
      const value = { token: BigInt(outcome.token), how: endings[outcome.how] };
      return { result: { $case: "grantEnded", value } };
    }
    default:
      return null;
  }
}

const waitEnded = (reason: WaitEnd): AcquireResponse => ({
  result: { $case: "waitEnded", value: { reason } },
});

/** A grant that has already ended counts as released. */
export function toReleased(outcome: domain.Outcome): ReleaseResponse | null {
  switch (outcome.type) {
    case "released":
      return { how: endings.released, ...(outcome.hasResult && { resultRecorded: true }) };
    case "grantEnded":
      return { how: endings[outcome.how], ...(outcome.how === "released" && { alreadyReleased: true }) };
    case "grantExpired":
      return { how: endings.expired };
    default:
      return null;
  }
}
