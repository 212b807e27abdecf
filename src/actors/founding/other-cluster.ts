// The rules for a node that meets another cluster. If that cluster names it, it may have to stop serving its own. If
// that cluster only inquires, the node says whether it could join, and nothing changes.

import type { Config } from "../core/config.ts";
import type { Contact } from "../core/messages.ts";
import type { NodeId } from "../core/scalars.ts";
import type { Membership } from "../formats/members.ts";
import { isOlder } from "../rules/cluster-id.ts";
import { type FoundingState, hasPeers, restoreIdOf, startsAlone } from "./state.ts";

function isOnlyVoter({ members, awaited }: Membership, self: NodeId): boolean {
  const voters = members.filter(({ isVoter }) => isVoter);
  return awaited.length === 0 && voters.length === 1 && voters[0]?.node === self;
}

const isAddressedTo = ({ toRegion, toNode }: Contact, { cluster, node }: Config): boolean =>
  toRegion === cluster.regionId && (toNode ?? node.nodeId) === node.nodeId;

/** Whether the other node belongs to a cluster that exists, and that expects this node at this address. */
export const namesThisNode = (theirs: Contact, config: Config): boolean =>
  theirs.uid !== null &&
  theirs.isMember &&
  theirs.clusterId === config.cluster.clusterId &&
  isAddressedTo(theirs, config);

/** Who must stop serving because of this contact: this node, all nodes of its cluster, or nobody. */
export function whoGivesWay({ config, phase, membership }: FoundingState, theirs: Contact): "node" | "cluster" | null {
  if (membership === null || theirs.uid === null || theirs.uid === membership.uid) return null;
  // A restore replaces the former cluster on purpose.
  if (!namesThisNode(theirs, config) || restoreIdOf(config) !== null) return null;
  const namesake = membership.members.find(({ node }) => node === theirs.node);
  // A caller whose name has run in this cluster is left from that node's former cluster, or has lost its data since.
  // Either way it is the one that is wrong, whatever the clocks showed.
  const hasRunHere = namesake !== undefined && namesake.directory !== null;
  // Nor can a cluster have lost this node if it has never had it. Removed founders still know its address, for example.
  const isStranger = namesake === undefined && theirs.isTargetNew;
  if (!hasRunHere && !isStranger && phase.type === "member" && isOlder(theirs.uid, membership.uid)) return "cluster";
  return isOnlyVoter(membership, config.node.nodeId) || (startsAlone(config) && namesake === undefined) ? "node" : null;
}

/** Whether the caller is named here, but serves a younger cluster. It stops when it sees the handshake of this node. */
export const isStray = ({ config, phase, membership }: FoundingState, theirs: Contact): boolean =>
  phase.type === "member" &&
  membership !== null &&
  theirs.uid !== null &&
  theirs.clusterId === config.cluster.clusterId &&
  membership.members.some(({ node }) => node === theirs.node) &&
  isOlder(membership.uid, theirs.uid);

const startEmpty = "start it with JOIN and an empty DATA_DIR";

export const writtenTo = `it has created a cluster of its own, and that has been written to; when its locks are no longer needed, ${startEmpty}`;

export type Objection =
  | { readonly type: "none" }
  /** It contains no values: anybody may have asked. */
  | { readonly type: "reason"; readonly reason: string }
  /** The node would give up its own cluster, which it may do only if nothing was written there. */
  | { readonly type: "ifWrittenTo" };

/** Why the cluster that inquires must not add this node. `differing` is a setting that must be equal, but is not. */
export function objectionTo(
  { config, membership }: FoundingState,
  theirs: Contact,
  differing: string | null,
): Objection {
  const because = (reason: string): Objection => ({ type: "reason", reason });
  const restoreId = restoreIdOf(config);
  const uid = membership?.uid ?? restoreId;
  if (uid !== null && uid === theirs.uid) return { type: "none" };
  if (theirs.clusterId !== config.cluster.clusterId) return because("it has another CLUSTER_ID");
  if (theirs.toRegion !== config.cluster.regionId) return because("it has another REGION_ID");
  if (!isAddressedTo(theirs, config)) return because("it has another NODE_ID");
  if (differing !== null) return because(`its setting ${differing} differs from that of the cluster`);
  if (membership !== null && !isOnlyVoter(membership, config.node.nodeId))
    return theirs.uid === null ? { type: "none" } : because(`it is a member of another cluster; ${startEmpty}`);
  // The hosts in the settings of an empty node may be those of other members than the one that asks.
  const knowsCallers = membership === null && (config.node.founding.startsWith("join") || hasPeers(config));
  if (!theirs.isProven && !knowsCallers)
    return because(`it cannot tell the nodes of this cluster from its own clients; ${startEmpty}`);
  if (restoreId !== null) return because(`it was restored from a backup; ${startEmpty}`);
  return { type: membership === null ? "none" : "ifWrittenTo" };
}
