// The encoding of events and of local queries, which never leave a node, and of the two parts that they share with
// operations.ts. Those parts, `visible` and `waitEdge`, are sent to other nodes and never change.

import type { EventKind, LockEvent, Outcome, Party, WaitEdge } from "../../actors/operations.ts";
import type { LocalQuery, QueuesQuery, QueueView } from "../../actors/overview.ts";
import { flag, integer, type Kinds, list, nullable, oneOf, optional, real, record, text, union } from "./schema.ts";

export const visible = optional(list(text));

const party = record<Party>({ lease: integer, context: text, owner: text });
export const waitEdge = record<WaitEdge>({ waiter: party, lock: text, blocker: party, isHolder: flag });

export const event = record<LockEvent>({
  revision: integer,
  at: optional(real),
  kind: oneOf<EventKind>("event", {
    present: 0,
    granted: 1,
    released: 2,
    expired: 3,
    revoked: 4,
    forced: 5,
    delayed: 6,
    available: 7,
    queued: 8,
    unqueued: 9,
    proclaimed: 10,
    yieldAsked: 11,
    deadlock: 12,
  }),
  lock: text,
  owner: text,
  lease: integer,
  token: integer,
  text,
  span: integer,
  queue: integer,
  by: optional(text),
  cycle: optional(list(waitEdge)),
});

const queueView = record<QueueView>({
  lock: text,
  length: integer,
  requestedAt: integer,
  sinceGrant: nullable(real),
  holders: integer,
  oldest: nullable(
    record<NonNullable<QueueView["oldest"]>>({ owner: text, lease: integer, token: integer, grantedAt: integer }),
  ),
});

export const localQueries = {
  queues: [
    20,
    {
      prefix: text,
      visible,
      order: oneOf<QueuesQuery["order"]>("order", { length: 0, waitingTime: 1 }),
      limit: integer,
    },
  ],
  leaseWaiters: [21, { lease: integer, principal: optional(text), after: integer, limit: integer }],
  deadlocks: [22, { visible }],
} satisfies Kinds<LocalQuery>;
export const localQuery = union<LocalQuery>("query", localQueries);

export const localOutcomes = {
  queueList: [40, { queues: list(queueView), total: integer, isWhole: flag }],
  deadlockList: [41, { events: list(event) }],
} satisfies Partial<Kinds<Outcome>>;
