// `GetUsage`: who the caller is, what the principals use, and how full the lock table of this node is. The usage comes
// from the lock table, and the limits from the access file. It needs no leader.

import type { UsageView } from "../../../actors/formats/operations.ts";
import { isWithin } from "../../../actors/formats/principals.ts";
import {
  GetUsageRequest,
  type GetUsageResponse,
  type PrincipalUsage,
  ClusterServiceService as service,
} from "../../generated/lockmgr/v1/cluster.ts";
import type { Identity } from "../../security/access-file.ts";
import type { RequestContext } from "../request-context.ts";
import type { ApiMethod } from "../requests/method.ts";
import type { Failure } from "../status-codes.ts";
import type { NativeMethods } from "./native-methods.ts";

/** The only principal that a caller may see; null if it may see all. */
const onlyVisible = (identity: Identity | null): Identity | null =>
  identity === null || isWithin("", identity.may.manage) ? null : identity;

export const getUsageMethod = (
  context: RequestContext,
  { listMembers }: NativeMethods,
): ApiMethod<GetUsageRequest, GetUsageResponse> => ({
  requestId: () => null,
  wait: listMembers.wait,
  name: service.getUsage.path.slice(1),
  codec: GetUsageRequest,
  serialize: service.getUsage.responseSerialize,
  toOperation: (_input, _arrivedAt, { caller }) => {
    const only = onlyVisible(caller.identity);
    return { type: "usage", ...(only !== null && { principal: only.name }) };
  },
  fromResult: (result, input, { caller: { identity } }) => {
    if (result.type !== "usageList") return listMembers.fromResult(result, input) as Failure;
    const only = onlyVisible(identity);
    const known = only === null ? context.access.principals() : [only];
    return {
      principal: identity?.name ?? "",
      principals: identity === null ? [] : withLimits(result.principals, known),
      tableBytes: BigInt(result.bytes),
      tableBytesMax: BigInt(result.bytesMax),
      tableFull: result.isFull,
    };
  },
});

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
