// The leased interface, `lowkey.v1.LockService`: leases, and locks held under them. It is the same over gRPC and HTTP.
// Every outcome except success is an error.

import { hostname } from "node:os";
import type { RegionView } from "../../../actors/core/messages.ts";
import { type Millis, memberId, memberName, type NodeId, nodeId } from "../../../actors/core/scalars.ts";
import type { Result } from "../../../actors/formats/operations.ts";
import type { Settings } from "../../../config/settings.ts";
import { authorityOf, hostAndPortOf } from "../../../system/hosts.ts";
import * as lock from "../../generated/lowkey/v1/lock.ts";
import type { WatchResult } from "../calls.ts";
import { errorMessage } from "../error-messages.ts";
import { type RequestContext, stopping } from "../request-context.ts";
import { type Failure, reasonOf } from "../status-codes.ts";
import { addMember, invalidField, openLease, renewLease } from "../v1/conversions.ts";
import { leaseNamed, textProblem } from "../v1/limits.ts";
import { type Procedure, type Translator, translate } from "./translator.ts";

const service = lock.LockServiceService;

export function newLeasedMethods(context: RequestContext) {
  const serve = <Request extends object, Response>(translator: Translator<Request, Response>) =>
    translate(context, translator, (result, request) =>
      toFailure(
        result,
        errorMessage(result, "lockName" in request ? String(request.lockName) : "", context.clusterStatus()),
      ),
    );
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
    heartbeat: serve({
      definition: service.heartbeat,
      codec: lock.HeartbeatRequest,
      toOperation: renewLease,
      response: (result) => (result.type === "leaseRenewed" ? leaseOf(result) : null),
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
    getStatus: { definition: service.getStatus, codec: lock.GetStatusRequest, begin: getStatus(context) },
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
const getStatus =
  (context: RequestContext): Procedure<object, lock.GetStatusResponse> =>
  ({ caller }, done) => {
    const { calls, post, settings, clusterStatus, regions, admission } = context;
    admission.callCounts.add(caller);
    if (calls.isClosed()) {
      done(stopping);
      return null;
    }
    const onResult = (result: WatchResult): void => {
      if (result.type !== "counted") return done(stopping);
      const { counts } = result;
      const current = clusterStatus();
      const { nodeName, config } = settings;
      done({
        nodeId: nodeName,
        isLeader: current?.role === "leader",
        leaderAddress: current?.leader === config.node.nodeId ? ownAddress(settings) : (current?.leaderAddress ?? ""),
        clusterSize: regions.voters(),
        state: states[current?.role ?? "follower"],
        stats: { leases: counts.leases, locks: counts.locks, fencingCounter: BigInt(counts.fencingCounter) },
        regions: regions.views().map((view) => regionStatus(view, current?.leader ?? null)),
      });
    };
    const call = calls.openWatch({ onResult, onEnd: () => undefined });
    post({ type: "count", call });
    return call;
  };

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
