// The leases and grants of the scripted node, and its responses unless a script gives others. It grants every request,
// and nothing expires, so every loss is a decision of the client.

import { status } from "@grpc/grpc-js";
import type { ClientPayload, ServerPayload } from "../../../src/client/threads/messages.ts";
import type {
  AcquireRequest,
  Hello,
  TakeOverRequest,
  WaitEnd,
} from "../../../src/transport/generated/lockmgr/v1/lock.ts";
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
  requestBytesMax: number = 64 * 1024;
  grants: Grant[] = [];
  clusterUid: string;
  usableMs = usableMs;
  /** The first has the id 1. */
  readonly #leases: { readonly requestId: string; readonly ttlMs: bigint }[] = [];

  constructor(clusterUid: string) {
    this.clusterUid = clusterUid;
  }

  /** The names of the granted locks. */
  get held(): string[] {
    return this.grants.map(({ name }) => name);
  }

  /** Executes a message of a stream with this lease at this node. Null: there is no response. */
  execute({ $case, value }: ClientPayload, nodeId: string, lease: bigint): ServerPayload | null {
    switch ($case) {
      case "hello":
        return this.#welcome(value, nodeId);
      case "openLease":
        return { $case: "leaseOpened", value: this.#lease(this.#open(value)) };
      case "renew":
        return { $case: "renewed", value: { ...this.#lease(value.leaseId), ...this.#leadership(nodeId) } };
      case "acquire":
      case "takeOver":
        return this.#grant(value, lease);
      case "detach": {
        const detached = { requestId: value.requestId, holder: filled(Holder, { leaseId: 99n, token: 99n }) };
        this.grants = this.grants.map((each) => (each.holder.token === value.token ? { ...each, ...detached } : each));
        return { $case: "detached", value: { ticket: `ticket-${value.token}` } };
      }
      case "releaseTicket":
        return { $case: "ticketReleased", value: {} };
      case "release": {
        this.grants = this.grants.filter(({ holder }) => holder.token !== value.token);
        const isRecorded = value.result !== undefined;
        return { $case: "released", value: { how: Ending.ENDING_RELEASED, resultRecorded: isRecorded || undefined } };
      }
      case "cancel":
        this.grants = this.grants.filter(({ requestId }) => requestId !== value.requestId);
        return { $case: "cancelled", value: { token: 0n } };
      case "verify": {
        const grant = this.grants.find(({ name, holder }) => name === value.lock && holder.token === value.token);
        return { $case: "verified", value: { current: grant !== undefined, holder: grant?.holder } };
      }
      case "listLocks": {
        // Each page has one lock, and it may be of another lease, which a client must ignore (V1).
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
      case "revokeUnusedLease":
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

  /** Returns the id of the lease, which a retry gets again. */
  #open({ requestId, ttlMs }: { requestId: string; ttlMs: bigint }): bigint {
    const known = this.#leases.findIndex((lease) => lease.requestId === requestId) + 1;
    return BigInt(known || this.#leases.push({ requestId, ttlMs }));
  }

  #lease(leaseId: bigint) {
    const ttlMs = this.#leases[Number(leaseId) - 1]?.ttlMs ?? 0n;
    return { leaseId, ttlMs, usableMs: BigInt(this.usableMs(Number(ttlMs))) };
  }

  #leadership(nodeId: string) {
    return { term: this.term, level: 7, leaderId: this.leader === nodeId ? undefined : this.leader };
  }

  #welcome({ leaseId, open, afterRevision, clusterUid: expected, withoutLease }: Hello, nodeId: string): ServerPayload {
    const { clusterUid, requestBytesMax } = this;
    if (withoutLease)
      return { $case: "welcome", value: { lease: undefined, nodeId, clusterUid, revision: 0n, requestBytesMax } };
    if (leaseId !== 0n && expected && expected !== clusterUid) return leaseUnknown;
    const lease = this.#lease(leaseId || (open === undefined ? 0n : this.#open(open)));
    const revision = afterRevision || this.revision;
    return {
      $case: "welcome",
      value: { lease, nodeId, clusterUid, revision, requestBytesMax, ...this.#leadership(nodeId) },
    };
  }

  #grant({ requestId, demands, context, under }: AcquireRequest | TakeOverRequest, ofStream: bigint): ServerPayload {
    const leaseId = under?.$case === "ttlMs" ? this.#open({ requestId, ttlMs: under.value }) : under?.value || ofStream;
    const known = this.grants.find((grant) => grant.requestId === requestId);
    const holder = known?.holder ?? filled(Holder, { leaseId, context, token: ++this.lastToken });
    if (known === undefined) this.grants.push(...demands.map(({ lock }) => ({ requestId, name: lock, holder })));
    const value = { ...this.#lease(leaseId), token: holder.token };
    return { $case: "acquired", value: { result: { $case: "granted", value } } };
  }
}
