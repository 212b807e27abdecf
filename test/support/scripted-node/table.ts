// The leases and grants of the scripted node, and its responses unless a script gives others. It grants every request,
// and nothing expires, so every loss is a decision of the client.

import { status } from "@grpc/grpc-js";
import type { ClientPayload, ServerPayload } from "../../../src/client/threads/messages.ts";
import type { AcquireRequest, Hello, WaitEnd } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { Ending, Event, Holder, Lock, Obstacle } from "../../../src/transport/generated/lockmgr/v1/types.ts";

/** A message with these fields, and the defaults of all others. */
export const filled = <Message>(type: { decode(bytes: Uint8Array): Message }, fields: Partial<Message>): Message => ({
  ...type.decode(new Uint8Array()),
  ...fields,
});

export const error = (code: status, reason: string): ServerPayload => ({
  $case: "error",
  value: { code, reason, message: `scripted: ${reason}` },
});

export const noLeader = error(status.UNAVAILABLE, "no-leader");
export const overloaded = error(status.RESOURCE_EXHAUSTED, "overloaded");
export const rateLimited = error(status.RESOURCE_EXHAUSTED, "rate-limited");
export const unauthenticated = error(status.UNAUTHENTICATED, "unauthenticated");
export const forbidden = error(status.PERMISSION_DENIED, "forbidden");
export const unexpected = error(status.INTERNAL, "unexpected");
export const leaseUnknown = error(status.NOT_FOUND, "lease-unknown");

const obstacle = filled(Obstacle, { lock: "a", holder: filled(Holder, { owner: "other", leaseId: 99n, token: 99n }) });
export const queued: ServerPayload = { $case: "queued", value: { position: 1, obstacle } };
export const denied: ServerPayload = { $case: "acquired", value: { result: { $case: "held", value: obstacle } } };

export const waitEnded = (reason: WaitEnd): ServerPayload => ({
  $case: "acquired",
  value: { result: { $case: "waitEnded", value: { reason } } },
});

/** By default, an event is about the first grant of the first lease. */
export const page = (revision: bigint, ...events: readonly Partial<Event>[]): ServerPayload => ({
  $case: "events",
  value: {
    revision,
    events: events.map((event) => filled(Event, { revision, lock: "a", leaseId: 1n, token: 1n, ...event })),
  },
});

export const usableMs = (ttlMs: number): number => Math.floor(0.99 * ttlMs);

export interface Grant {
  readonly requestId: string;
  readonly name: string;
  readonly holder: Holder;
}

export class Table {
  term = 1n;
  revision = 10n;
  lastToken = 0n;
  leader: string | undefined;
  /** Undefined: the welcome announces no limit. */
  requestBytesMax: number | undefined = 64 * 1024;
  grants: Grant[] = [];
  readonly clusterUid: string;
  /** The request ids that have opened leases. The first has the lease 1. */
  readonly #openings: string[] = [];
  #times = { ttlMs: 0n, usableMs: 0n };

  constructor(clusterUid: string) {
    this.clusterUid = clusterUid;
  }

  /** Executes a message of a stream with this lease at this node. Null: there is no response. */
  execute({ $case, value }: ClientPayload, nodeId: string, lease: bigint): ServerPayload | null {
    switch ($case) {
      case "hello":
        return this.#welcome(value, nodeId);
      case "renew":
        return { $case: "renewed", value: { ...this.#times, ...this.#leadership(nodeId) } };
      case "acquire":
        return this.#grant(value, value.under?.value || lease);
      case "release":
        this.grants = this.grants.filter(({ holder }) => holder.token !== value.token);
        return { $case: "released", value: { how: Ending.ENDING_RELEASED } };
      case "cancel":
        this.grants = this.grants.filter(({ requestId }) => requestId !== value.requestId);
        return { $case: "cancelled", value: { token: 0n } };
      case "verify": {
        const grant = this.grants.find(({ name, holder }) => name === value.lock && holder.token === value.token);
        return { $case: "verified", value: { current: grant !== undefined, holder: grant?.holder } };
      }
      case "listLocks": {
        // Each page has one lock, and it may be of another lease, as a node before 0.2.0 lists such holders.
        const end = Number(value.pageToken) + 1;
        const locks = this.grants
          .slice(end - 1, end)
          .map(({ name, holder }) => filled(Lock, { name, holders: [holder] }));
        return { $case: "locks", value: { locks, nextPageToken: end < this.grants.length ? String(end) : "" } };
      }
      case "listLeaseWaiters":
        return { $case: "leaseWaiters", value: { waiters: [], nextPageToken: "", total: 0 } };
      case "check":
        return { $case: "checked", value: { lock: filled(Lock, { name: value.lock }) } };
      case "watch":
        return page(value.afterRevision || this.revision);
      case "proclaim":
        return { $case: "proclaimed", value: {} };
      case "revokeLease":
        return { $case: "revoked", value: { locks: 0 } };
      case "ping":
        return { $case: "pong", value: {} };
      case "pong":
      case "forget":
        return null;
      default:
        return error(status.UNIMPLEMENTED, "unserved");
    }
  }

  #leadership(nodeId: string) {
    return { term: this.term, leaderId: this.leader === nodeId ? undefined : this.leader };
  }

  #welcome({ leaseId, open, afterRevision, clusterUid: expected }: Hello, nodeId: string): ServerPayload {
    const { clusterUid, requestBytesMax } = this;
    if (leaseId !== 0n && expected && expected !== clusterUid) return leaseUnknown;
    if (leaseId === 0n && open !== undefined) {
      this.#times = { ttlMs: open.ttlMs, usableMs: BigInt(usableMs(Number(open.ttlMs))) };
      if (!this.#openings.includes(open.requestId)) this.#openings.push(open.requestId);
    }
    const lease = { ...this.#times, leaseId: leaseId || BigInt(this.#openings.indexOf(open?.requestId ?? "") + 1) };
    const revision = afterRevision || this.revision;
    return {
      $case: "welcome",
      value: { lease, nodeId, clusterUid, revision, requestBytesMax, ...this.#leadership(nodeId) },
    };
  }

  #grant({ requestId, demands, context }: AcquireRequest, leaseId: bigint): ServerPayload {
    const known = this.grants.find((grant) => grant.requestId === requestId);
    const holder = known?.holder ?? filled(Holder, { leaseId, context, token: ++this.lastToken });
    if (known === undefined) this.grants.push(...demands.map(({ lock }) => ({ requestId, name: lock, holder })));
    const value = { ...this.#times, leaseId, token: holder.token };
    return { $case: "acquired", value: { result: { $case: "granted", value } } };
  }
}
