// The rules for a node that meets another cluster. If that cluster names it, it may have to stop serving its own. If
// that cluster only inquires, the node says whether it could join, and nothing changes.

import type { Config } from "../core/config.ts";
import type { Contact } from "../core/messages.ts";
import type { NodeId } from "../core/scalars.ts";
import type { Membership } from "../formats/members.ts";
import { comesBefore, isOlder, isRestoreId } from "../rules/cluster-id.ts";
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

const hasRunIn = ({ members }: Membership, name: NodeId): boolean =>
  members.some(({ node, directory }) => node === name && directory !== null);

const isNamedIn = ({ members }: Membership, name: NodeId): boolean => members.some(({ node }) => node === name);

/** Whether the settings of this node would create its cluster. Otherwise it may have come there later. */
export const mayHaveFounded = ({ node, cluster }: Config, membership: Membership): boolean =>
  node.founding === "afterAsking" && cluster.voters.every((voter) => isNamedIn(membership, voter));

/** Whether the cluster of this node is the second one. The caller's cluster, `uid`, names this node. */
function isSecond(config: Config, membership: Membership, theirs: Contact, uid: string): boolean {
  const hasCallerMoved = hasRunIn(membership, theirs.node);
  const hasMoved = !theirs.isTargetNew;
  // No node has been in both. Removed founders still know the address of this one, for example.
  if (!hasMoved && !isNamedIn(membership, theirs.node)) return false;
  // A cluster without a leader grants nothing, and may be left from one that was replaced on purpose.
  if (!theirs.bothServe || isRestoreId(membership.uid)) return !hasCallerMoved && isOlder(uid, membership.uid);
  if (isRestoreId(uid)) return true;
  // A node that has run in one cluster and then founded another shows their order, whatever the clocks showed. A caller
  // that knows only the region may mean another node.
  if (hasMoved && !hasCallerMoved && theirs.toNode !== null && mayHaveFounded(config, membership)) return true;
  if (hasCallerMoved && !hasMoved && theirs.mayHaveFounded) return false;
  return comesBefore(uid, membership.uid);
}

/** Who must stop serving because of this contact: this node, all nodes of its cluster, or nobody. */
export function whoGivesWay({ config, phase, membership }: FoundingState, theirs: Contact): "node" | "cluster" | null {
  if (membership === null || theirs.uid === null || theirs.uid === membership.uid) return null;
  // A restore replaces the former cluster on purpose.
  if (!namesThisNode(theirs, config) || restoreIdOf(config) !== null) return null;
  if (phase.type === "member" && isSecond(config, membership, theirs, theirs.uid)) return "cluster";
  const isAlone = startsAlone(config) && !isNamedIn(membership, theirs.node);
  return isAlone || isOnlyVoter(membership, config.node.nodeId) ? "node" : null;
}

/** Whether the caller may serve a second cluster. It decides that when it sees the handshake of this node. */
export function isStray({ config, phase, membership }: FoundingState, theirs: Contact): boolean {
  if (phase.type !== "member" || membership === null || theirs.uid === null) return false;
  if (theirs.clusterId !== config.cluster.clusterId) return false;
  const hasMoved = namesThisNode(theirs, config) && !theirs.isTargetNew;
  if (theirs.bothServe && (hasMoved || hasRunIn(membership, theirs.node))) return true;
  const isKnown = isNamedIn(membership, theirs.node) || config.cluster.voters.includes(theirs.node);
  return isKnown && isOlder(membership.uid, theirs.uid);
}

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
