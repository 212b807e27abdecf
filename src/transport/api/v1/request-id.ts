// The internal id of a request in the native interface. It is derived from the client's `request_id` and from the scope
// of the request, so two clients may choose the same `request_id`. Cancel derives the same id from the same values.

import { hash } from "node:crypto";
import { type LeaseId, type RequestId, requestId } from "../../../actors/scalars.ts";

/**
 * Where a `request_id` is unique: within the lease; within the owner, if the request opens a lease or has a ttl of its
 * own; or within the lock, if the request names only that.
 */
export type Scope = { readonly lease: LeaseId } | { readonly owner: string } | { readonly lock: string };

/**
 * The internal id of the request that its client calls `clientId`. It does not begin with "-", because `lockmgr cancel`
 * would take it for an option.
 */
export const nativeRequestId = (scope: Scope, clientId: string): RequestId =>
  requestId(
    hash("sha256", `lockmgr.v1\0${scopeKey(scope)}\0${clientId}`, "base64url")
      .slice(0, 24)
      .replace(/^-/, "_"),
  );

/** Names can contain any character, so their length is part of the key. */
function scopeKey(scope: Scope): string {
  if ("lease" in scope) return String(scope.lease);
  const [kind, name] = "owner" in scope ? ["owner", scope.owner] : ["lock", scope.lock];
  return `${kind}\0${name.length}\0${name}`;
}
