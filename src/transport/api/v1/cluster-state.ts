// `GetCluster`: the members as the leader sees them, and what only this node knows: its disk, its connections
// and the warnings about the health of all members. Without a leader it responds with the second part alone. This node
// also adds the risks of the members, and the addresses that are not in the log, here and in `ListMembers`.

import { createHash } from "node:crypto";
import type { StorageFacts } from "../../../actors/core/facts.ts";
import { millis } from "../../../actors/core/scalars.ts";
import type { LinkView } from "../../../actors/formats/members.ts";
import { isWithin } from "../../../actors/formats/principals.ts";
import { remoteHostOf } from "../../../system/hosts.ts";
import {
  type Admission,
  GetClusterRequest,
  type GetClusterResponse,
  type Link,
  ListMembersRequest,
  type Member,
  type NodeState,
  ClusterServiceService as service,
} from "../../generated/lockmgr/v1/cluster.ts";
import { distinctHits, limitHitsIn } from "../../limit-hits.ts";
import { factsOf, type NodeFacts, type Reporter } from "../../node-facts.ts";
import type { Identity } from "../../security/access-file.ts";
import { filesInUse } from "../../security/digests.ts";
import { busiestClients, clusterClients } from "../monitoring/busiest-clients.ts";
import { memberRisks } from "../monitoring/member-risks.ts";
import { healthOfMembers, warningsOf } from "../monitoring/warnings.ts";
import type { RequestContext } from "../request-context.ts";
import { answered } from "../requests/method.ts";
import { type Failure, isFailure, type Reason } from "../status-codes.ts";
import { toSpan } from "./history.ts";
import { wholeMs } from "./messages.ts";
import type { NativeMethods } from "./native-methods.ts";

/** How long the call waits for the leader. */
const leaderWaitMs = 1_000;
const leaderless: ReadonlySet<Reason> = new Set(["no-leader", "no-quorum", "unknown-outcome", "deadlineExceeded"]);

/** Both need the rights of the row `listMembers`. */
export const clusterMethods = (context: RequestContext, { listMembers }: NativeMethods) => ({
  listMembers: answered(service.listMembers, ListMembersRequest, async (input, request) => {
    const listed = await request.ask(listMembers, input);
    if (isFailure(listed)) return listed;
    return context
      .inspectNode()
      .then((node) => ({ members: completed(context, factsOf(node), listed.members) }))
      .catch(unreadable);
  }),
  getCluster: answered(service.getCluster, GetClusterRequest, async (_, request) => {
    const { identity, socket } = request.caller;
    const listed = await request.ask(listMembers, {}, leaderWaitMs);
    if (isFailure(listed) && !leaderless.has(listed.reason)) return listed;
    return clusterState(context, identity, isFailure(listed) ? [] : listed.members).then(
      (state) => ({ ...state, callerAddress: remoteHostOf(socket) }),
      unreadable,
    );
  }),
});

const unreadable = ({ message }: Error): Failure => ({
  reason: "unexpected",
  message: `cannot read the state of this node: ${message}`,
});

function completed({ settings }: RequestContext, node: NodeFacts, members: readonly Member[]): Member[] {
  const risks = memberRisks(node, settings);
  const replaced = node.raft?.membersWithNewDirectory ?? [];
  const addresses = new Map(node.peers?.addresses);
  return members.map((member) => ({
    ...member,
    address: member.address || (addresses.get(member.nodeId) ?? ""),
    ...risks.get(member.nodeId),
    replaced: replaced.includes(member.nodeId),
  }));
}

async function clusterState(
  context: RequestContext,
  caller: Identity | null,
  listed: readonly Member[],
): Promise<GetClusterResponse> {
  const [inspection, links] = await Promise.all([context.inspectNode(), context.links()]);
  const node = factsOf(inspection);
  const { storage } = node;
  const members = completed(context, node, listed);
  if (storage === undefined) throw new Error("its storage is not running");
  const status = context.clusterStatus();
  const leader = status?.leaderReachable === true ? (status.leader ?? "") : "";
  const strangers = (node.peers?.strangers ?? []).map(({ node: nodeId, address, uid }) => ({
    nodeId,
    address,
    clusterUid: uid,
  }));
  const { settings, wallNow } = context;
  const mayAll = (right: "see" | "manage"): boolean => caller === null || isWithin("", caller.may[right]);
  const isDev = settings.config.node.isDev === true;
  const reporters = healthOfMembers(node, settings);
  const health = {
    warnings: warningsOf(reporters, { wallNow: wallNow(), isDev, leader, showsPrincipals: mayAll("see") }),
    admission: admissionOf(reporters.find((each) => each.node === leader)?.report, caller),
    toleratedFailures: node.region?.toleratedFailures,
  };
  // The digest of the access file could confirm a guessed token.
  const files = { ...filesInUse(node.clients, node.peers), ...(!mayAll("manage") && { accessDigest: "" }) };
  const [ofNode, ofCluster] = await Promise.all([
    busiestClients(context, inspection, caller),
    clusterClients(context, inspection, caller),
  ]);
  return {
    node: { ...nodeState(context, storage), files },
    leader,
    members,
    links: links.map((link) => toLink(link, reporters.find((each) => each.node === link.node)?.report)),
    strangers,
    health,
    clusterUid: node.raft?.clusterUid ?? "",
    clusterId: context.settings.config.cluster.clusterId,
    // A node presents the id itself when it joins or connects, so callers get only a digest.
    directories: {
      digests: (node.raft?.directories ?? []).map((id) => createHash("sha256").update(id).digest("base64")),
    },
    // As in `GetUsage`.
    limitHits: distinctHits([...limitHitsIn(inspection.clients), ...(node.peers?.limitHits ?? [])]).filter(
      ({ principal }) => mayAll("manage") || principal === caller?.name,
    ),
    busiestClients: ofNode,
    clusterClients: ofCluster,
  };
}

/** A caller at a quota of the access file counts as admitted, because that limit is meant. */
function admissionOf(ofLeader: Reporter["report"] | undefined, caller: Identity | null): Admission | undefined {
  if (typeof ofLeader !== "object" || ofLeader.details === undefined) return undefined;
  const { limits, principalsWithoutRoom } = ofLeader.details;
  return { limit: limits[0] ?? (caller !== null && principalsWithoutRoom.includes(caller.name) ? "share" : "") };
}

const nodeState = (
  { settings: { config, version, grpcAddress }, clusterStatus }: RequestContext,
  storage: Partial<StorageFacts>,
): NodeState => ({
  nodeId: config.node.nodeId,
  regionId: config.cluster.regionId,
  version,
  uptimeMs: wholeMs(millis(process.uptime() * 1_000)),
  term: BigInt(clusterStatus()?.term ?? 0),
  dataBytes: BigInt(Number(storage.usedBytes)),
  diskUsedPercent: Math.min(100, Math.round(Number(storage.usedShare) * 100)),
  diskLow: storage.spaceLow === 1,
  dev: config.node.isDev,
  grpcPort: grpcAddress.port,
});

const toLink = (
  { node, region, isUp, roundTrip, httpUrl }: LinkView,
  report: Reporter["report"] | undefined,
): Link => ({
  nodeId: node,
  regionId: region,
  connected: isUp,
  httpUrl,
  historySpans: typeof report === "object" ? report.historySpans.map(toSpan) : [],
  roundTripMs: roundTrip === null ? undefined : Math.round(roundTrip * 1_000) / 1_000,
});
