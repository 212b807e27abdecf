// The handshake of two nodes, which decides whether they exchange messages. Their settings about time must be equal,
// and neither may be older than the last release.
// While the log defines the members, only these are accepted, and the node with the newer list decides. Before that,
// the settings of all nodes must agree on the members, and this node learns those of other regions.

import type { Config } from "../../actors/core/config.ts";
import type { Contact } from "../../actors/core/messages.ts";
import type { NodeId, RegionId } from "../../actors/core/scalars.ts";
import type { Introduction, Member, Membership } from "../../actors/formats/members.ts";
import { addressIn, addressText } from "../../config/kinds.ts";
import type { Settings } from "../../config/settings.ts";
import type { Hello, KnownHost } from "./protocol.ts";
import { printable } from "./strangers.ts";

/** The version of the handshake. */
const version = 7;

/** The settings on which a handshake depends. See `Settings`. */
export interface HandshakeSettings {
  readonly config: Config;
  readonly grpcAddress: { readonly port: number };
  readonly peers: Settings["peers"];
  readonly join: Settings["join"];
  readonly neverFounds: boolean;
  readonly restoreId: string | null;
  readonly tracing?: Settings["tracing"];
  readonly httpAddress?: { readonly port: number };
  readonly tls?: Settings["tls"];
}

/** What this node knows about its cluster from its data directory and its log. */
export interface PeerIdentity {
  readonly membership: Membership | null;
  readonly since: Hello["since"];
  readonly directory: string | null;
  readonly hasLeader?: boolean;
}

/** The handshake of this node for `node`. `node` is null if only its region is known. */
export function helloTo(
  { regionId: toRegionId, nodeId: toNodeId }: { readonly regionId: RegionId; readonly nodeId: NodeId | null },
  { config, grpcAddress, restoreId, peers, join, neverFounds, tracing = null, httpAddress, tls }: HandshakeSettings,
  { membership, since, directory, hasLeader }: PeerIdentity,
): Hello {
  const { cluster, node } = config;
  const hasRunThere = ({ node: id, region, directory: recorded }: Member): boolean =>
    region === toRegionId && id === (toNodeId ?? id) && recorded !== null;
  return {
    version,
    nodeId: node.nodeId,
    toNodeId,
    clusterId: cluster.clusterId,
    regionId: cluster.regionId,
    toRegionId,
    regions: cluster.regions,
    voters: cluster.voters,
    clockRateErrorMax: cluster.clockRateErrorMax,
    clockAllowanceMs: cluster.clockAllowanceMs,
    digestEntries: cluster.digestEntries,
    clientPort: grpcAddress.port,
    // Founders who have committed nothing yet can have different ids in their logs.
    uid: since.index === 0 ? restoreId : (membership?.uid ?? restoreId),
    since,
    directory,
    address: node.address,
    software: node.version,
    level: node.level,
    hosts: hostsIn(membership, { peers, join }),
    isTracing: tracing !== null,
    neverFounds,
    ...(node.leaderRegions.length > 0 && !node.leaderRegions.includes(cluster.regionId) && { avoidsLeading: true }),
    ...(httpAddress?.port ? { http: { port: httpAddress.port, isSecure: Boolean(tls) } } : {}),
    ...(membership !== null && !membership.members.some(hasRunThere) && { isTargetNew: true }),
    ...(hasLeader && { hasLeader }),
  };
}

/** The address of the other node's HTTP API on `host`, if its handshake has the port. */
export const httpUrlOf = ({ http }: Hello, host: string): string | undefined =>
  http && `${http.isSecure ? "https" : "http"}://${addressText({ host, port: http.port })}`;

/** The hosts of the members in the log, and those in the settings for members that have none in the log. */
export function hostsIn(
  membership: Membership | null,
  { peers, join }: Pick<HandshakeSettings, "peers" | "join">,
): KnownHost[] {
  const members = (membership?.members ?? []).flatMap(({ node, region, address }) =>
    address === null ? [] : { host: addressIn(address).host, regionId: region, nodeId: node },
  );
  const hasNone = (nodeId: NodeId): boolean =>
    membership === null || membership.members.some(({ node, address }) => node === nodeId && address === null);
  const configured = peers.filter(({ nodeId }) => nodeId === null || hasNone(nodeId));
  return [
    ...members,
    ...configured.map(({ host, regionId, nodeId }) => ({ host, regionId, nodeId })),
    ...join.map(({ host }) => ({ host, regionId: null, nodeId: null })),
  ];
}

/** What the other node has said about itself. */
export const introductionOf = ({
  nodeId,
  regionId,
  address,
  directory,
  software,
  level,
  neverFounds,
  avoidsLeading,
}: Hello): Introduction => ({
  node: nodeId,
  region: regionId,
  address,
  directory,
  version: software,
  level,
  ...(neverFounds !== undefined && { neverFounds }),
  ...(avoidsLeading && { avoidsLeading }),
});

/** A member is listed once, and the sender also if it knows no address of its own. */
function membersOf({ nodeId, regionId, hosts }: Hello): Contact["members"] {
  const regions = new Map([...hosts, { nodeId, regionId }].map((each) => [each.nodeId, each.regionId]));
  return [...regions].flatMap(([node, region]) => (node === null || region === null ? [] : { node, region }));
}

export const contactOf = (theirs: Hello, seen: Pick<Contact, "address" | "isCaller" | "isProven">): Contact => ({
  ...seen,
  node: printable(theirs.nodeId) as NodeId,
  clusterId: theirs.clusterId,
  uid: theirs.uid,
  isMember: theirs.since.index > 0,
  toRegion: theirs.toRegionId,
  toNode: theirs.toNodeId,
  isTargetNew: theirs.isTargetNew === true,
  hasLeader: theirs.hasLeader === true,
  members: membersOf(theirs),
});

export const areOfTwoClusters = (theirs: Hello, ours: Hello): boolean =>
  theirs.uid !== null && ours.uid !== null && theirs.uid !== ours.uid;

/** A setting that must be equal on two nodes, but is not. */
export const differingSetting = (theirs: Hello, ours: Hello): string | null =>
  mustBeEqual.find((field) => field !== "version" && theirs[field] !== ours[field]) ?? null;

const mustBeEqual = [
  "version",
  "clusterId",
  "clockRateErrorMax",
  "clockAllowanceMs",
  "digestEntries",
] as const satisfies readonly (keyof Hello)[];

const write = (value: Hello[keyof Hello]): string => JSON.stringify(value);

/** The version of the last release. Levels cannot tell releases apart, because several share one. */
export const peerVersionMin = "0.13.0";

export const isTooOld = ({ software }: Pick<Hello, "software">): boolean =>
  software.localeCompare(peerVersionMin, "en", { numeric: true }) < 0;

const tooOldProblem = (theirs: Hello, ours: Hello): string =>
  `${theirs.nodeId} has version ${theirs.software}, which is too old to run beside version ${ours.software} of ${ours.nodeId}: stop all nodes, then start the new version on the same data`;

/** All differences between the handshake of another node and the one that this node sends to it. */
function differencesBetween(theirs: Hello, ours: Hello, membership: Membership | null): string[] {
  const isFounding = theirs.uid === null && membership === null;
  const differences = [...mustBeEqual, ...(isFounding ? (["regions"] as const) : [])]
    .filter((field) => write(theirs[field]) !== write(ours[field]))
    .map(
      (field) => `${field} is ${write(theirs[field])} on ${theirs.nodeId} and ${write(ours[field])} on ${ours.nodeId}`,
    );
  if (isTooOld(theirs)) differences.push(tooOldProblem(theirs, ours));
  if (theirs.regionId !== ours.toRegionId)
    differences.push(`expected region ${ours.toRegionId} at this address, found region ${theirs.regionId}`);
  const correct = (setting: string) => `correct ${setting} of ${theirs.nodeId}`;
  if (theirs.toRegionId !== ours.regionId) {
    const mismatch = `${theirs.nodeId} expected region ${theirs.toRegionId}, but this is region ${ours.regionId}`;
    differences.push(`${mismatch}: ${correct("REGION_PEERS")}`);
  }
  if (ours.toNodeId !== null && theirs.nodeId !== ours.toNodeId)
    differences.push(`expected ${ours.toNodeId} at this address, found ${theirs.nodeId}`);
  if (theirs.toNodeId !== null && theirs.toNodeId !== ours.nodeId)
    differences.push(
      `${theirs.nodeId} expected ${theirs.toNodeId}, but this is ${ours.nodeId}: ${correct("RAFT_PEERS")}`,
    );
  return differences;
}

/**
 * Whether the other node has a newer list of members. Then it decides. A node that has been away may have an old list,
 * without the leader from which it must receive the new one.
 */
export const isNewer = (theirs: Pick<Hello, "since">, ours: Pick<Hello, "since">): boolean =>
  theirs.since.term > ours.since.term ||
  (theirs.since.term === ours.since.term && theirs.since.index > ours.since.index);

/** Why the log's members exclude this node; null if they include it. */
function memberProblem(
  { level, members }: Membership,
  theirs: Hello,
  onReturned: VettingListener["onReturned"],
): string | null {
  const { nodeId, regionId, directory } = theirs;
  if (theirs.level < level) return `${nodeId} has an older version than the other members: upgrade it`;
  const member = members.find(({ node }: Member) => node === nodeId);
  if (member === undefined)
    return `${nodeId} is not a member: start it with --join if it is new, or stop it if it was removed`;
  if (member.region !== regionId) return `${nodeId} is a member of region ${member.region}, not of ${regionId}`;
  if (member.directory === null || member.directory === directory) return null;
  if (directory !== null) onReturned(nodeId, directory);
  return `${nodeId} has another data directory than before: the leader replaces it as soon as the other members are a quorum, unless another node runs with this NODE_ID`;
}

const foreignProblem = (theirs: Hello, ours: Hello): string =>
  `${theirs.nodeId} belongs to cluster ${theirs.uid}, and ${ours.nodeId} to ${ours.uid}; after a restore, all nodes need the same backup`;

/** What is wrong if only one of two nodes has a cluster, and the log of this node defines no members yet. */
function strangerProblem(theirs: Hello, ours: Hello): string | null {
  const { nodeId, uid } = theirs;
  // The cluster decides itself whether this node is a member.
  if (ours.uid === null) return null;
  if (uid !== null) return foreignProblem(theirs, ours);
  return `${nodeId} was not restored from the backup of ${ours.nodeId}: restore all nodes from the same backup`;
}

export interface Vetting {
  /** Returns why the two nodes must not exchange messages, or null. */
  readonly check: (theirs: Hello, ours: Hello) => string | null;
}

export interface VettingListener {
  /** The members of another region. The first valid handshake determines them until this node stops. */
  readonly onFounders: (region: RegionId, members: readonly NodeId[]) => void;
  /** A member is rejected only because it has another data directory. */
  readonly onReturned: (node: NodeId, directory: string) => void;
}

export function newVetting(
  { config, peers }: HandshakeSettings,
  identity: () => PeerIdentity,
  { onFounders, onReturned }: VettingListener,
): Vetting {
  const { regionId, regions, voters } = config.cluster;
  const known = new Map([[regionId, voters]]);

  /** Checks a node by the settings, because the log does not define the members of its region yet. */
  function founderProblem({ nodeId, regionId: region, voters: members }: Hello): string | null {
    // A node that has joined knows the other regions only from the log.
    if (identity().membership === null && !regions.includes(region))
      return `unknown region ${region}; the configured regions are ${regions.join(", ")}`;
    if (!members.includes(nodeId)) return `${nodeId} is not a member of region ${region}: ${members.join(", ")}`;
    // Nodes that do not list each other as peers would each count as a whole region here, and two groups could grant
    // the same lock.
    const listed = peers.filter((peer) => peer.regionId === region).length;
    if (region !== regionId && members.length < listed) {
      return `the members of region ${region} are ${members.join(", ")} on ${nodeId}, but REGION_PEERS lists ${listed} nodes here: correct RAFT_PEERS there, or list each node once`;
    }
    const expected = known.get(region);
    if (expected === undefined) {
      known.set(region, members);
      onFounders(region, members);
    } else if (expected.join() !== members.join()) {
      return `the members of region ${region} are ${members.join(", ")} on ${nodeId} and ${expected.join(", ")} on others`;
    }
    return null;
  }

  return {
    check: (theirs, ours) => {
      const { membership } = identity();
      const differences = differencesBetween(theirs, ours, membership);
      if (differences.length > 0) return differences.join("; ");
      if (theirs.nodeId === ours.nodeId) return `${theirs.nodeId} is also the id of this node; node ids must be unique`;
      if (membership === null && theirs.uid !== ours.uid) return strangerProblem(theirs, ours);
      if (areOfTwoClusters(theirs, ours)) return foreignProblem(theirs, ours);
      if (isNewer(theirs, ours)) return null;
      if (membership === null || membership.awaited.includes(theirs.regionId)) return founderProblem(theirs);
      return memberProblem(membership, theirs, onReturned);
    },
  };
}
