// The calls of a session: the method and the response message for each request message. A `lease_id` of 0 means the
// session's own lease.

import type { CancelRequest, ClientMessage, ServerMessage } from "../../../generated/lockmgr/v1/lock.ts";
import type { NativeMethod, NativeMethods } from "../methods.ts";

export type ClientPayload = NonNullable<ClientMessage["message"]>;
export type ServerPayload = NonNullable<ServerMessage["message"]>;

/** The request messages, except those that concern the session itself, and watches. */
export type CallCase = Exclude<ClientPayload["$case"], "hello" | "watch" | "forget" | "ping" | "pong">;

export interface SessionCall {
  readonly method: NativeMethod<object, object>;
  /** The case of the response message. */
  readonly response: ServerPayload["$case"];
  /** Fills in the session's lease. */
  readonly withLease: (request: object, lease: bigint) => object;
}

type ResponseOf<Case> = Extract<ServerPayload, { $case: Case }>["value"];

// The session selects a row by the case of a request, so the types are only checked here.
const call = <Request, Case extends ServerPayload["$case"]>(
  method: NativeMethod<Request, ResponseOf<Case>>,
  response: Case,
  withLease: (request: Request, lease: bigint) => Request = (request) => request,
) => ({ method, response, withLease }) as unknown as SessionCall;

export function newSessionCalls(rows: NativeMethods): Readonly<Record<CallCase, SessionCall>> {
  return {
    renew: call(rows.renewLease, "renewed", underLease),
    acquire: call(rows.acquire, "acquired", underCase),
    release: call(rows.release, "released", underLease),
    cancel: call(rows.cancel, "cancelled", underCase<CancelRequest>),
    verify: call(rows.verify, "verified"),
    check: call(rows.check, "checked"),
    listLocks: call(rows.listLocks, "locks"),
    listWaiters: call(rows.listWaiters, "waiters"),
    listLeases: call(rows.listLeases, "leases"),
    proclaim: call(rows.proclaim, "proclaimed", underLease),
    askYield: call(rows.askYield, "yieldAsked"),
    forceRelease: call(rows.forceRelease, "forced"),
    getWaitGraph: call(rows.getWaitGraph, "waitGraph"),
    revokeLease: call(rows.revokeLease, "revoked", underLease),
    openLease: call(rows.openLease, "leaseOpened"),
  };
}

const underLease = <Request extends { readonly leaseId: bigint }>(request: Request, lease: bigint): Request =>
  request.leaseId === 0n ? { ...request, leaseId: lease } : request;

type Under =
  | { readonly $case: "leaseId"; readonly value: bigint }
  | { readonly $case: string; readonly value: unknown };

/** A request that names neither a lease nor an owner uses the session's lease. */
function underCase<Request extends { readonly under: Under | undefined }>(request: Request, lease: bigint): Request {
  const { under } = request;
  const isOwn = under === undefined || (under.$case === "leaseId" && under.value === 0n);
  return isOwn ? { ...request, under: { $case: "leaseId", value: lease } } : request;
}
