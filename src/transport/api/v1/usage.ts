// `GetUsage`: who the caller is, what the principals use, and how full the lock table of this node is. The usage comes
// from the lock table, and the limits from the access file. It needs no leader.

import type { UsageView } from "../../../actors/formats/operations.ts";
import { isWithin } from "../../../actors/formats/principals.ts";
import { GetUsageRequest, type GetUsageResponse, type PrincipalUsage } from "../../generated/lockmgr/v1/cluster.ts";
import type { Identity } from "../../security/access-file.ts";
import type { RequestContext } from "../request-context.ts";
import { beginNative, type Conversions, type NativeCall } from "./invoke.ts";
import type { NativeMethod, NativeMethods } from "./native-methods.ts";

export function getUsageMethod(
  context: RequestContext,
  { listMembers }: NativeMethods,
): NativeMethod<GetUsageRequest, GetUsageResponse> {
  const common = listMembers as NativeMethod<GetUsageRequest, never>;
  const conversionsFor = (identity: Identity | null): Conversions<GetUsageRequest, GetUsageResponse> => {
    const isManager = identity === null || isWithin("", identity.may.manage);
    return {
      ...common,
      toOperation: () => ({ type: "usage", ...(!isManager && { principal: identity.name }) }),
      fromResult: (result, request) => {
        if (result.type !== "usageList") return common.fromResult(result, request);
        const known = isManager ? context.access.principals() : [identity];
        return {
          principal: identity?.name ?? "",
          principals: identity === null ? [] : withLimits(result.principals, known),
          tableBytes: BigInt(result.bytes),
          tableBytesMax: BigInt(result.bytesMax),
          tableFull: result.isFull,
        };
      },
    };
  };
  return {
    ...common,
    name: "lockmgr.v1.ClusterService/GetUsage",
    codec: GetUsageRequest,
    // `beginNative` passes the whole call.
    begin: (call, done) =>
      beginNative(context, conversionsFor(call.caller.identity), call as NativeCall<GetUsageRequest>, done),
  };
}

/** The principals that use the table, in their order, and then the other known ones. */
function withLimits(views: readonly UsageView[], known: readonly Identity[]): PrincipalUsage[] {
  const usage = new Map(views.map((view) => [view.principal, view]));
  const identities = new Map(known.map((identity) => [identity.name, identity]));
  const names = new Set([...usage.keys(), ...identities.keys()]);
  return [...names].map((name) => toUsage(name, usage.get(name), identities.get(name)));
}

function toUsage(principal: string, view: UsageView | undefined, identity: Identity | undefined): PrincipalUsage {
  const { leases = 0, locks = 0, waiting = 0, bytes = 0, isFull = false } = view ?? {};
  const { watches = null, perSecond = null } = identity?.quotas ?? {};
  const limits = Object.entries({ ...identity?.principal.quotas, watches, perSecond });
  return {
    principal,
    leases: BigInt(leases),
    locks: BigInt(locks),
    waiting: BigInt(waiting),
    bytes: BigInt(bytes),
    limits: Object.fromEntries(limits.flatMap(([name, limit]) => (limit === null ? [] : [[name, BigInt(limit)]]))),
    full: isFull,
    ...(view !== undefined && { shareBytes: BigInt(Math.max(0, Math.floor(view.bytesMax))) }),
  };
}
