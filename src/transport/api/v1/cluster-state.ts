// `GetCluster`: the members as the leader sees them, and what only this node knows: its disk and its connections.
// Without a leader it responds with the second part alone. Nothing is collected before a client calls it.

import type { Inspection } from "../../../actors/actor.ts";
import type { LinkView } from "../../../actors/members.ts";
import { millis } from "../../../actors/scalars.ts";
import {
  GetClusterRequest,
  type GetClusterResponse,
  type Link,
  type Member,
  type NodeState,
} from "../../generated/lockmgr/v1/cluster.ts";
import { type RequestContext, stopping } from "../request-context.ts";
import { type Failure, isFailure, type Reason } from "../status-codes.ts";
import { beginNative } from "./invoke.ts";
import { wholeMs } from "./messages.ts";
import type { NativeMethod, NativeMethods } from "./methods.ts";

/** How long the call waits for the leader. */
const leaderWaitMs = 1_000;
const leaderless: ReadonlySet<Reason> = new Set(["no-leader", "no-quorum", "unknown-outcome"]);

/** It needs the same rights as `listMembers`. */
export const getClusterMethod = (
  context: RequestContext,
  { listMembers }: NativeMethods,
): NativeMethod<GetClusterRequest, GetClusterResponse> => ({
  ...(listMembers as NativeMethod<GetClusterRequest, never>),
  name: "lockmgr.v1.ClusterService/GetCluster",
  codec: GetClusterRequest,
  begin: ({ caller }, done) => {
    const { calls } = context;
    // This call gets no result from the gateway. It is open so that the client can cancel it, and the node can end it.
    const call = calls.open(() => done(stopping));
    const finish = (result: GetClusterResponse | Failure): void => {
      if (calls.cancel(call)) done(result);
    };
    beginNative(context, listMembers, { request: {}, size: 0, caller, left: leaderWaitMs }, (result) => {
      if (isFailure(result) && !leaderless.has(result.reason)) return finish(result);
      if (!calls.isOpen(call)) return;
      clusterState(context, isFailure(result) ? [] : result.members).then(finish, ({ message }: Error) =>
        finish({ reason: "unexpected", message: `cannot read the state of this node: ${message}` }),
      );
    });
    return calls.isOpen(call) ? call : null;
  },
});

async function clusterState(context: RequestContext, members: Member[]): Promise<GetClusterResponse> {
  const [{ storage }, links] = await Promise.all([context.inspectNode(), context.links()]);
  if (storage === undefined) throw new Error("its storage is not running");
  const status = context.clusterStatus();
  const leader = status?.leaderReachable === true ? (status.leader ?? "") : "";
  return { node: nodeState(context, storage), leader, members, links: links.map(toLink) };
}

const nodeState = (
  { settings: { config, version }, clusterStatus }: RequestContext,
  storage: Inspection,
): NodeState => ({
  nodeId: config.node.nodeId,
  regionId: config.cluster.regionId,
  version,
  uptimeMs: wholeMs(millis(process.uptime() * 1_000)),
  term: BigInt(clusterStatus()?.term ?? 0),
  dataBytes: BigInt(Number(storage.usedBytes)),
  diskUsedPercent: Math.min(100, Math.round(Number(storage.usedShare) * 100)),
  diskLow: storage.spaceLow === 1,
});

const toLink = ({ node, region, isUp, roundTrip }: LinkView): Link => ({
  nodeId: node,
  regionId: region,
  connected: isUp,
  roundTripMs: roundTrip === null ? undefined : Math.round(roundTrip * 1_000) / 1_000,
});
