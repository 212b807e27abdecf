// The encoding of operations and outcomes. src/actors/operations.ts describes the fields.

import type { MemberChange, MemberProblem, MemberView } from "../../actors/members.ts";
import type {
  AcquireAll,
  Blocker,
  DelayView,
  Demand,
  Ending,
  GrantView,
  Holder,
  LeaseView,
  LockView,
  Mode,
  Operation,
  Outcome,
  Quota,
  Refusal,
  Result,
  ViewQuery,
  WaiterView,
  Write,
  Yielding,
} from "../../actors/operations.ts";
import type { Principal, Quotas } from "../../actors/principals.ts";
import { MalformedError } from "./errors.ts";
import { localOutcomes, localQueries, visible, waitEdge } from "./overview.ts";
import {
  added,
  checked,
  commonText,
  constant,
  either,
  flag,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  real,
  record,
  text,
  union,
} from "./schema.ts";

export const ending = oneOf<Ending>("end of a grant", "released", "expired", "revoked", "forced");
export const mode = oneOf<Mode>("mode", "exclusive", "shared", "semaphore");

export const demands = checked(
  list(record<Demand>({ lock: text, hold: added(integer), mode, permits: integer, limit: integer })),
  (requested) => {
    if (requested.length === 0) throw new MalformedError("a request without a lock");
    if (requested.length > 1 && new Set(requested.map(({ lock }) => lock)).size < requested.length)
      throw new MalformedError("a request with the same lock twice");
  },
);

const under = either<AcquireAll["under"]>("lease to acquire under", { lease: integer, ttl: integer });

export const by = optional(
  record<Principal>({
    name: commonText,
    manages: list(text),
    quotas: record<Quotas>({ leases: optional(integer), locks: optional(integer), waiting: optional(integer) }),
  }),
);

/** The operations that go through the log. New ones are added at the end. */
const writes = {
  openLease: { owner: commonText, ttl: integer, metadata: optional(text), by },
  endLease: { lease: integer, by },
  acquire: { lock: text, owner: commonText, under, requestedAt: integer, by },
  release: {
    lock: text,
    grant: record<Extract<Write, { type: "release" }>["grant"]>({
      lease: optional(integer),
      token: optional(integer),
      owner: optional(text),
    }),
    by,
  },
  acquireAll: {
    demands,
    owner: commonText,
    under,
    context: text,
    wait: integer,
    priority: integer,
    delay: integer,
    metadata: text,
    requestedAt: integer,
    by,
  },
  releaseAll: { lease: integer, token: integer, lock: optional(text), by },
  cancel: { request: text, lease: nullable(integer), onlyWaiting: optional(constant<true>(true)), by },
  proclaim: { lock: text, lease: integer, token: integer, metadata: text, by },
  askYield: { lock: text, token: nullable(integer), reason: text, grace: integer, force: flag, by },
  forceRelease: { lock: text, token: nullable(integer), reason: text, by },
};

export const write = union<Write>("operation", writes);

const views = {
  inspect: { lock: text, token: nullable(integer) },
  list: {
    prefix: text,
    visible,
    owner: text,
    lease: nullable(integer),
    grantedBefore: nullable(integer),
    after: text,
    limit: integer,
  },
  waiters: { lock: text, after: integer, limit: integer },
  leases: { owner: text, principal: optional(text), after: integer, limit: integer },
  waits: { visible, limit: integer },
};

export const viewQuery = union<ViewQuery>("view", views);

const memberChanges = {
  addMember: { node: text, region: text, address: text, directory: nullable(text) },
  removeMember: { node: text },
};
export const memberChange = union<MemberChange>("change", memberChanges);

export const operation = union<Operation>("operation", {
  ...writes,
  ...views,
  renewLease: { lease: integer, by },
  check: { lock: text },
  listMembers: {},
  ...memberChanges,
  ...localQueries,
});

export const yielding = record<Yielding>({ reason: text, grace: integer, force: flag, by: optional(text) });

/** The fields that a grant has in the lock table and in views. */
export const grantTerms = {
  hold: added(integer),
  mode,
  permits: integer,
  limit: integer,
  context: text,
  delay: integer,
  metadata: text,
  yielding: nullable(yielding),
};

const holderFields = {
  owner: text,
  lease: integer,
  token: integer,
  ttl: integer,
  grantedAt: integer,
  remaining: real,
};
const holder = record<Holder>(holderFields);

const lockView = record<LockView>({
  lock: text,
  grants: list(record<GrantView>({ ...holderFields, ...grantTerms })),
  delays: list(record<DelayView>({ token: integer, owner: text, how: ending, delay: integer, remaining: real })),
  queue: integer,
});

const waiterView = record<WaiterView>({
  requestId: text,
  owner: text,
  lease: integer,
  context: text,
  demands,
  priority: integer,
  metadata: text,
  requestedAt: integer,
  position: integer,
  estimate: nullable(real),
});

const leaseView = record<LeaseView>({
  lease: integer,
  owner: text,
  ttl: integer,
  remaining: real,
  metadata: text,
  locks: integer,
  waiting: integer,
});

const blocker = record<Blocker>({
  lock: text,
  holder: nullable(holder),
  metadata: text,
  delayed: nullable(real),
  delayedBy: nullable(integer),
  queue: integer,
});

const memberView = record<MemberView>({
  node: text,
  region: text,
  isVoter: flag,
  address: nullable(text),
  directory: nullable(text),
  isLeader: flag,
  matchIndex: integer,
  lag: integer,
  sinceLastContact: nullable(real),
  version: nullable(text),
});

/** Snapshots contain outcomes. New ones are added at the end. */
const outcomes = {
  leaseOpened: { lease: integer, ttl: integer },
  leaseRenewed: { lease: integer, ttl: integer },
  granted: { lease: integer, token: integer, ttl: integer },
  released: { token: integer },
  locked: { holder },
  free: {},
  held: { holder },
  grantEnded: { token: integer, how: ending },
  leaseUnknown: { lease: integer },
  leaseEnded: { lease: integer },
  leaseOfAnother: { owner: text },
  notHeld: {},
  grantExpired: {},
  staleToken: { holder },
  heldByAnotherLease: { holder },
  heldByAnotherOwner: { holder },
  forgotten: {},
  queued: { position: integer, blocker },
  busy: { blocker },
  waitTimedOut: {},
  requestCancelled: {},
  deadlock: { cycle: list(waitEdge) },
  limitDiffers: { lock: text, limit: integer },
  queueFull: { limit: integer },
  quota: { quota: oneOf<Quota>("quota", "leases", "locks", "waiting", "watches"), limit: integer },
  rateLimited: { limit: integer },
  forbidden: { lock: text },
  cancelled: { token: nullable(integer) },
  leaseClosed: { locks: integer },
  proclaimed: { token: integer },
  yieldAsked: { tokens: list(integer) },
  forced: { tokens: list(integer) },
  lockView: { lock: lockView },
  lockList: { locks: list(lockView), next: nullable(text) },
  waiterList: { waiters: list(waiterView), total: integer },
  leaseList: { leases: list(leaseView), next: nullable(integer) },
  waitGraph: { waits: list(waitEdge), isWhole: flag },
  memberList: { members: list(memberView) },
  memberRejected: {
    problem: oneOf<MemberProblem>(
      "problem",
      "otherRegion",
      "lostData",
      "addressInUse",
      "tooMany",
      "lastVoter",
      "quorumLost",
    ),
  },
};

// Local queries and their outcomes come last, so that all other kinds keep their numbers. Add new kinds before them.
export const outcome = union<Outcome>("outcome", { ...outcomes, ...localOutcomes });

const refusal = oneOf<Refusal>(
  "refusal",
  "no-leader",
  "unknown-outcome",
  "overloaded",
  "waiting-full",
  "disk-full",
  "log-full",
  "lock-table-full",
  "no-quorum",
  "stopping",
  "not-upgraded",
);

export const result = union<Result>("result", { ...outcomes, refused: { refusal }, ...localOutcomes });
