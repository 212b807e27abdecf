// Decides whether a client may send a request, for all interfaces. The gateway receives only requests that have passed
// here.

import type { CallId, ClientsToGateway } from "../../actors/core/messages.ts";
import type { RequestId } from "../../actors/core/scalars.ts";
import { isWrite, type Operation, type Result, type WatchOptions } from "../../actors/formats/operations.ts";
import { isWithin, type LocalQuotas } from "../../actors/formats/principals.ts";
import { principalRequestId } from "../../actors/formats/request-ids.ts";
import type { Caller } from "../security/access.ts";
import type { Audit } from "../security/audit.ts";
import { isMissing, type Missing, permit, permitWatch, redact } from "../security/rights.ts";
import { errorMessage, missingRight } from "./error-messages.ts";
import type { RequestContext } from "./request-context.ts";
import type { Failure } from "./status-codes.ts";

/** The part of a request that depends on its client. */
export interface Permitted {
  readonly operation: Operation;
  readonly requestId: RequestId | null;
  readonly quotas?: LocalQuotas;
}

/** Returns the request as the client may send it, or why it may not. */
export function authorize(
  audit: Audit,
  caller: Caller,
  operation: Operation,
  id: RequestId | null,
): Permitted | Failure {
  const { identity, problem } = caller;
  if (problem !== null) return unauthenticated(audit, caller, operation.type);
  if (identity === null) return { operation, requestId: id };
  const permitted = permit(identity, operation);
  if (isMissing(permitted)) {
    audit.operation(caller, operation, "forbidden");
    return forbidden(identity.name, permitted);
  }
  return { ...withOwnIds(permitted, id), quotas: identity.quotas };
}

/** Replaces the ids that a client has chosen by those of its principal, and passes the plain one on. */
export function withOwnIds(operation: Operation, id: RequestId | null): Permitted {
  if (!isWrite(operation) || operation.by === undefined) return { operation, requestId: id };
  const { by } = operation;
  const ownId = id === null ? null : principalRequestId(by.name, id);
  // A client that cancels its own request names it as it has named the request itself.
  if (operation.type === "cancel" && operation.onlyWaiting === undefined) {
    const plainId = operation.request;
    const request = principalRequestId(by.name, plainId);
    return { operation: { ...operation, request, by: { ...by, plainId } }, requestId: ownId };
  }
  return { operation: id === null ? operation : { ...operation, by: { ...by, plainId: id } }, requestId: ownId };
}

export type RequestMessage = Extract<ClientsToGateway, { type: "request" }>;

/** Rejects a call that its client may not make. It counts towards the client's requests per second. */
export function deny(
  { calls, post }: Pick<RequestContext, "calls" | "post">,
  { identity, problem }: Caller,
  failure: Failure,
  done: (failure: Failure) => void,
): CallId | null {
  if (problem !== null || identity === null || identity.quotas.perSecond === null || calls.isClosed()) {
    done(failure);
    return null;
  }
  const call = calls.openWatch({
    onResult: (result) =>
      done(result.type === "rateLimited" ? { reason: result.type, message: errorMessage(result, "", null) } : failure),
  });
  post({ type: "denied", call, quotas: identity.quotas });
  return call;
}

/** The result of a permitted operation, as the client may see it. */
export function resultFor(audit: Audit, caller: Caller, operation: Operation, result: Result): Result {
  if (audit.includes(operation, result)) audit.operation(caller, operation, result);
  return caller.identity === null || result.type === "refused" ? result : redact(caller.identity, result);
}

/** As `authorize`, for a watch. */
export function authorizeWatch(
  audit: Audit,
  caller: Caller,
  options: WatchOptions,
): { readonly options: WatchOptions; readonly quotas?: LocalQuotas } | Failure {
  const { identity, problem } = caller;
  if (problem !== null) return unauthenticated(audit, caller, "watch");
  // A session needs the watch of its own lease, which does not count towards the quotas. It must learn of every lost
  // grant, so `redactEvent` hides what it may not see.
  if (identity === null || "holder" in options.what) return { options };
  const permitted = permitWatch(identity, options);
  if (!isMissing(permitted)) return { options: permitted, quotas: identity.quotas };
  audit.call(caller, "watch", { ...options.what, outcome: "forbidden" });
  return forbidden(identity.name, permitted);
}

/** Why a client may not take a backup, which contains all locks; null if it may. */
export function backupRefusal(audit: Audit, caller: Caller): Failure | null {
  const { identity } = caller;
  const isAllowed = identity === null || isWithin("", identity.may.manage);
  audit.call(caller, "backUp", { outcome: isAllowed ? "begun" : "forbidden" });
  return isAllowed ? null : forbidden(identity.name, { right: "manage", lock: "" });
}

/** Why a client may not change the node itself; null if it may. Both are audited, with `about`. */
export function nodeCallRefusal(audit: Audit, caller: Caller, name: string, about: object): Failure | null {
  const { identity, problem } = caller;
  if (problem !== null) return unauthenticated(audit, caller, name);
  const isAllowed = identity === null || isWithin("", identity.may.manage);
  audit.call(caller, name, { ...about, outcome: isAllowed ? "done" : "forbidden" });
  return isAllowed ? null : forbidden(identity.name, { right: "manage", lock: "" });
}

/** How many characters of a path are logged. */
const shownMax = 100;

export function unauthenticated(audit: Audit, caller: Caller, operation: string): Failure {
  audit.call(caller, operation.slice(0, shownMax), { outcome: "unauthenticated" });
  if (caller.isUndecided) return { reason: "keysUnavailable", message: String(caller.problem) };
  return { reason: "unauthenticated", message: `unauthenticated: ${caller.problem}` };
}

const forbidden = (name: string, { right, lock }: Missing): Failure => ({
  reason: "forbidden",
  message: missingRight(name, right, lock),
});
