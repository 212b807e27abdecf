// A renewal that names a token, for holders without a session: only that tells them of a force-release. The lease is
// renewed first, and then the grant is verified, so a success shows that the grant has outlasted the renewal.

import type { Result } from "../../../actors/formats/operations.ts";
import type { RenewLeaseRequest, RenewLeaseResponse } from "../../generated/lockmgr/v1/lock.ts";
import { tokenNamed } from "../limits.ts";
import type { RequestView } from "../requests/method.ts";
import { internal } from "../requests/request.ts";
import { type Failure, isFailure } from "../status-codes.ts";
import type { NativeMethod } from "./native-methods.ts";

type Renew = NativeMethod<RenewLeaseRequest, RenewLeaseResponse>;

export const withGrantRenewal = (renew: Renew): Renew => ({
  ...renew,
  answer: (input, request) => (input.token ? renewGrant(renew, input, request) : null),
});

async function renewGrant(
  renew: Renew,
  input: RenewLeaseRequest,
  request: RequestView,
): Promise<RenewLeaseResponse | Failure> {
  const renewed = await request.ask(renew, input);
  if (isFailure(renewed)) return renewed;
  // It needs no right, because the caller learns only whether its own lease has the grant.
  const result = await request.ask(internal(), { type: "inspect", lock: "", token: tokenNamed(input.token ?? 0n) });
  return "type" in result ? (lossIn(result, renew, input) ?? renewed) : result;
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
