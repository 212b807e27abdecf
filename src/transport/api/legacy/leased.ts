// The leased interface, `lowkey.v1.LockService`: leases, and locks held under them. It is the same over gRPC and HTTP.
// Every outcome except success is an error.

import { hostname } from "node:os";
import type { RegionView } from "../../../actors/core/messages.ts";
import { type Millis, memberId, memberName, type NodeId, nodeId } from "../../../actors/core/scalars.ts";
import type { Result } from "../../../actors/formats/operations.ts";
import type { Settings } from "../../../config/settings.ts";
import { authorityOf, hostAndPortOf } from "../../../system/hosts.ts";
import * as lock from "../../generated/lowkey/v1/lock.ts";
import type { Caller } from "../../security/access.ts";
import { errorMessage } from "../error-messages.ts";
import { leaseNamed, textProblem } from "../limits.ts";
import { type RequestContext, stopping } from "../request-context.ts";
import type { WatchResult } from "../requests/calls.ts";
import { answered, invalidField } from "../requests/method.ts";
import { type Failure, reasonOf } from "../status-codes.ts";
import { addMember, openLease, renewLease } from "../v1/conversions.ts";
import { type Translator, translate } from "./translator.ts";

const service = lock.LockServiceService;

export const leasedService = "lowkey.v1.LockService";

const leasedMethod = <Input extends object, Response>(
  context: RequestContext,
  translator: Translator<Input, Response>,
) =>
  translate(context, translator, (result, input) =>
    toFailure(result, errorMessage(result, "lockName" in input ? String(input.lockName) : "", context.clusterStatus())),
  );

/** One renewal in the stream of heartbeat.ts. */
export const newHeartbeatMethod = (context: RequestContext) =>
  leasedMethod(context, {
    definition: service.heartbeat,
    codec: lock.HeartbeatRequest,
    toOperation: renewLease,
    response: (result) => (result.type === "leaseRenewed" ? leaseOf(result) : null),
  });

export function newLeasedMethods(context: RequestContext) {
  const serve = <Input extends object, Response>(translator: Translator<Input, Response>) =>
    leasedMethod(context, translator);
  /** A peer is in the region of the node that receives the request. */
  const region = context.settings.config.cluster.regionId;
  return {
    createLease: serve({
      definition: service.createLease,
      codec: lock.CreateLeaseRequest,
      toOperation: ({ ownerId, ttlSeconds }) =>
        openLease({ owner: ownerId, ttlMs: ttlSeconds * 1000n, metadata: "", requestId: "" }),
      response: (result) => (result.type === "leaseOpened" ? leaseOf(result) : null),
    }),
    renewLease: serve({
      definition: service.renewLease,
      codec: lock.RenewLeaseRequest,
      toOperation: renewLease,
      response: (result) => (result.type === "leaseRenewed" ? { ttlSeconds: wholeSeconds(result.ttl) } : null),
    }),
    acquireLock: serve({
      definition: service.acquireLock,
      codec: lock.AcquireLockRequest,
      toOperation: ({ lockName, ownerId, leaseId }, requestedAt) => {
        const under = { lease: leaseNamed(leaseId) };
        return { type: "acquire", lock: lockName, owner: ownerId, under, requestedAt };
      },
      response: (result) =>
        result.type === "granted"
          ? { fencingToken: BigInt(result.token), leaseTtlSeconds: wholeSeconds(result.ttl) }
          : null,
    }),
    releaseLock: serve({
      definition: service.releaseLock,
      codec: lock.ReleaseLockRequest,
      toOperation: ({ lockName, leaseId }) => ({
        type: "release",
        lock: lockName,
        grant: { lease: leaseNamed(leaseId) },
      }),
      response: ({ type }) => (type === "released" ? { released: true } : null),
    }),
    getStatus: answered(service.getStatus, lock.GetStatusRequest, (_, { caller }) => getStatus(context, caller)),
    addPeer: serve({
      definition: service.addPeer,
      codec: lock.AddPeerRequest,
      toOperation: ({ nodeId, raftAddress: address }) =>
        addMember({ nodeId, regionId: "", address, directoryId: "" }, { region, addressField: "raft_address" }),
      response: ({ type }) => (type === "memberList" ? {} : null),
    }),
    removePeer: serve({
      definition: service.removePeer,
      codec: lock.RemovePeerRequest,
      toOperation: ({ nodeId: name }) => {
        const problem = textProblem("node_id", name);
        if (problem !== null) return invalidField(problem);
        return { type: "removeMember", node: name.includes("/") ? nodeId(name) : memberId(region, name) };
      },
      response: ({ type }) => (type === "memberList" ? {} : null),
    }),
  };
}

/** The message of an error begins with that of the earlier system. `message` is the native one. */
function toFailure(result: Result, message: string): Failure {
  switch (result.type) {
    case "leaseUnknown":
    case "leaseEnded":
      return { reason: "leaseUnknown", message: "lease not found" };
    case "notHeld":
    case "grantExpired":
      return { reason: "notHeld", message: "lock not found" };
    case "held":
    case "busy":
      return { reason: "held", message: `lock is already held by another client: ${message}` };
    case "leaseOfAnother":
    case "heldByAnotherLease":
      return { reason: result.type, message: `caller is not the lock owner: ${message}` };
    default: {
      const reason = reasonOf(result.type === "refused" ? result.refusal : result.type);
      return { reason, message: message === "" ? `unexpected response: ${result.type}` : message };
    }
  }
}

/** Rounded up, so that a remaining time is never 0. */
const wholeSeconds = (span: Millis): bigint => BigInt(Math.ceil(span / 1000));

const leaseOf = ({ lease, ttl }: { readonly lease: number; readonly ttl: Millis }) => ({
  leaseId: BigInt(lease),
  ttlSeconds: wholeSeconds(ttl),
});

const states = { leader: "Leader", follower: "Follower", candidate: "Candidate" } as const;

/** The status of this node and its cluster, as far as this node knows it. It sends no request to other nodes. */
async function getStatus(context: RequestContext, caller: Caller): Promise<lock.GetStatusResponse | Failure> {
  const { calls, post, settings, clusterStatus, regions, admission } = context;
  admission.callCounts.add(caller);
  if (calls.isClosed()) return stopping;
  const result = await new Promise<WatchResult>((onResult) =>
    post({ type: "count", call: calls.openWatch({ onResult }) }),
  );
  if (result.type !== "counted") return stopping;
  const { counts } = result;
  const current = clusterStatus();
  const { nodeName, config } = settings;
  return {
    nodeId: nodeName,
    isLeader: current?.role === "leader",
    leaderAddress: current?.leader === config.node.nodeId ? ownAddress(settings) : (current?.leaderAddress ?? ""),
    clusterSize: regions.voters(),
    state: states[current?.role ?? "follower"],
    stats: { leases: counts.leases, locks: counts.locks, fencingCounter: BigInt(counts.fencingCounter) },
    regions: regions.views().map((view) => regionStatus(view, current?.leader ?? null)),
  };
}

/** To a thousandth of a millisecond. */
const rounded = (span: number | null): number | undefined =>
  span === null ? undefined : Math.round(span * 1_000) / 1_000;

const regionStatus = (
  { region, nodes, isReachable, roundTrip, sinceLastContact }: RegionView,
  leader: NodeId | null,
): lock.RegionStatus => ({
  regionId: region,
  reachable: isReachable,
  leader: leader !== null && nodes.includes(leader) ? memberName(leader) : "",
  roundTripMs: rounded(roundTrip),
  silenceMs: rounded(sinceLastContact),
});

/** The address at which clients reach this node. If possible, it has the host by which the followers name it. */
function ownAddress({ grpcAddress: { host, port }, regionAddress, config: { node } }: Settings): string {
  const isEverywhere = host === "0.0.0.0" || host === "::";
  if (node.address !== null && (isEverywhere || host === regionAddress.host))
    return authorityOf({ host: hostAndPortOf(node.address).host, port });
  return authorityOf({ host: isEverywhere ? hostname() : host, port });
}
