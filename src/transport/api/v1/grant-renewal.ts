// A renewal that names a token, for holders without a session: only that tells them of a force-release. The lease is
// renewed first, and then the grant is verified, so a success shows that the grant has outlasted the renewal.

import type { CallId } from "../../../actors/core/messages.ts";
import type { Result } from "../../../actors/formats/operations.ts";
import type { RenewLeaseRequest, RenewLeaseResponse } from "../../generated/lockmgr/v1/lock.ts";
import { requestMessage } from "../authorization.ts";
import { budgetWithin, type RequestContext, requestBytesExtra, stopping } from "../request-context.ts";
import { type Failure, isFailure } from "../status-codes.ts";
import { admit } from "./admit.ts";
import { beginNative, type NativeCall } from "./invoke.ts";
import { tokenNamed } from "./limits.ts";
import type { NativeMethod, NativeMethods } from "./native-methods.ts";

type Renew = NativeMethod<RenewLeaseRequest, RenewLeaseResponse>;
type Done = (result: RenewLeaseResponse | Failure) => void;

/** The methods of the table, with a renewal that verifies its token. */
export const withGrantRenewal = (context: RequestContext, rows: NativeMethods): NativeMethods => ({
  ...rows,
  renewLease: {
    ...rows.renewLease,
    // `beginNative` passes the whole call.
    begin: (call, done) =>
      (call.request.token ? renewGrant : beginNative)(
        context,
        rows.renewLease,
        call as NativeCall<RenewLeaseRequest>,
        done,
      ),
  },
});

function renewGrant(
  context: RequestContext,
  renew: Renew,
  renewal: NativeCall<RenewLeaseRequest>,
  done: Done,
): CallId | null {
  const { calls, now, settings } = context;
  const { request, left, size } = renewal;
  const startedAt = now();
  let renewed: RenewLeaseResponse | null = null;
  const call = calls.open({
    onResult: (result) => done(renewed === null ? stopping : (lossIn(result, renew, request) ?? renewed)),
  });
  beginNative(context, renew, renewal, (result) => {
    if (!calls.isOpen(call)) return;
    if (isFailure(result)) return void (calls.cancel(call) && done(result));
    renewed = result;
    // It needs no right, because the caller learns only whether its own lease has the grant.
    const operation = { type: "inspect", lock: "", token: tokenNamed(request.token ?? 0n) } as const;
    const rest = { ...renewal, left: left - (now() - startedAt) };
    const sent = { call, bytes: size + requestBytesExtra, budget: budgetWithin(rest.left, settings) };
    admit(context, requestMessage({ operation, requestId: null }, sent), rest, done);
  });
  return calls.isOpen(call) ? call : null;
}

/** Null if the lease has the grant. */
function lossIn(result: Result, renew: Renew, request: RenewLeaseRequest): Failure | null {
  if (result.type === "refused") return renew.fromResult(result, request) as Failure;
  if (result.type === "lockView" && result.lock.grants[0]?.lease === Number(request.leaseId)) return null;
  return {
    reason: "staleToken",
    message: `lease ${request.leaseId} holds no grant with token ${request.token}; stop using its locks`,
  };
}
