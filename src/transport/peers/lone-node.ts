// The rules for a node that was started alone, and meets another cluster. If that cluster names it, the node stops
// serving its own. If that cluster only inquires, the node says whether it could join, and nothing changes.

import type { Membership } from "../../actors/formats/members.ts";
import { isLoopback } from "../../config/addresses.ts";
import type { Settings } from "../../config/settings.ts";
import type { ActorContext } from "../../host/io-actor.ts";
import { DiscoveryError } from "../../host/restart.ts";
import { readText } from "../../system/text-files.ts";
import { certificatesIn } from "../security/certificates.ts";
import { type Chain, hostsOf, trustedUntil } from "../security/trust.ts";
import { mustBeEqual } from "./handshake.ts";
import { type Hello, inquiryVersion, type Rejection } from "./protocol.ts";

type LastAnswer = Omit<Rejection, "type">;

export interface LoneNode {
  /** The answer to an inquiry, or to a call that stops this node. Null for every other handshake. */
  readonly intercept: (theirs: Hello, certificates: Chain) => Promise<LastAnswer> | null;
  /** The members have changed. */
  readonly onMembers: () => void;
}

interface LoneNodeOptions {
  /** The handshake of this node for a caller. */
  readonly hello: (theirs: Hello) => Hello;
  readonly membership: () => Membership | null;
  /** Whether the caller is known to be a node, or could do the same harm as a client. */
  readonly isProven: (theirs: Hello, certificates: Chain) => boolean;
}

const doubtfulCall =
  "a caller says that another cluster names this node, but it could be a client. If it is a node, stop this one: both clusters can grant the same lock";

/** The id of a caller, for one line of a message. */
const shown = ({ nodeId }: Hello): string => nodeId.slice(0, 200).replace(/\p{C}/gu, "?");

export function newLoneNode(
  { settings, log, fail, inspectNode }: ActorContext<"peers">,
  { hello, membership, isProven }: LoneNodeOptions,
): LoneNode {
  /** A call that has arrived while the log defined no members. This node may have been electing itself. */
  let earlyCall: Hello | null = null;
  let hasWarned = false;
  const { restoreId } = settings;
  const startsAlone = settings.peers.length === 0 && !settings.neverFounds;
  const ownCluster = (theirs: Hello): OwnCluster => ({
    ours: hello(theirs),
    membership: membership(),
    restoreId,
    startsAlone,
  });
  const giveWay = (theirs: Hello): void => fail(new DiscoveryError({ type: "otherCluster", caller: shown(theirs) }));

  async function answerInquiry(theirs: Hello, chain: Chain): Promise<LastAnswer> {
    const isBlank = (await inspectNode()).raft?.isLogBlank === 1;
    const own = ownCluster(theirs);
    // The hosts in the settings of an empty node may be those of other members than the one that asks.
    const knowsCallers = own.membership === null && settings.peers.length + settings.join.length > 0;
    const reason = joinProblem(theirs, { ...own, isProven: knowsCallers || isProven(theirs, chain), isBlank });
    return reason === null ? { code: "canJoin", reason: "" } : { code: "cannotJoin", reason };
  }

  return {
    intercept: (theirs, chain) => {
      if (theirs.version === inquiryVersion) return answerInquiry(theirs, chain);
      const own = ownCluster(theirs);
      if (own.membership === null && namesThisNode(theirs, own.ours) && isProven(theirs, chain)) earlyCall = theirs;
      if (!mustGiveWay(theirs, own)) return null;
      if (isProven(theirs, chain)) {
        giveWay(theirs);
        // After this code, the caller soon tries again.
        return Promise.resolve({ code: "noHandshake", reason: "this node is starting" });
      }
      if (!hasWarned) log.error({ caller: shown(theirs) }, doubtfulCall);
      hasWarned = true;
      return null;
    },
    onMembers: () => {
      if (earlyCall === null || membership() === null) return;
      if (mustGiveWay(earlyCall, ownCluster(earlyCall))) giveWay(earlyCall);
      earlyCall = null;
    },
  };
}

/** Whether this node is the only voter of its cluster. */
function isOnlyVoter({ members, awaited }: Membership, { nodeId }: Hello): boolean {
  const voters = members.filter(({ isVoter }) => isVoter);
  return awaited.length === 0 && voters.length === 1 && voters[0]?.node === nodeId;
}

const isAddressedTo = (theirs: Hello, ours: Hello): boolean =>
  theirs.toRegionId === ours.regionId && (theirs.toNodeId ?? ours.nodeId) === ours.nodeId;

/** This node, as its log and its directory describe it. */
interface OwnCluster {
  readonly ours: Hello;
  readonly membership: Membership | null;
  readonly restoreId: string | null;
  /** Whether its settings let it create a cluster alone. */
  readonly startsAlone: boolean;
}

/** Whether the caller belongs to a cluster that exists, and that expects this node at this address. */
const namesThisNode = (theirs: Hello, ours: Hello): boolean =>
  theirs.uid !== null && theirs.since.index > 0 && theirs.clusterId === ours.clusterId && isAddressedTo(theirs, ours);

/**
 * Whether this node must stop serving because of this call. A restore replaces the former cluster on purpose. If others
 * have joined this node, a caller with the name of a member is a leftover of that member.
 */
const mustGiveWay = (theirs: Hello, { ours, membership, restoreId, startsAlone }: OwnCluster): boolean =>
  namesThisNode(theirs, ours) &&
  restoreId === null &&
  membership !== null &&
  membership.uid !== theirs.uid &&
  (isOnlyVoter(membership, ours) || (startsAlone && membership.members.every(({ node }) => node !== theirs.nodeId)));

type Access = Pick<Settings, "accessFile" | "grpcAddress" | "regionAddress">;

/** Whether every caller of REGION_PORT could also connect as a client, and change the members. */
const areClientsFree = ({ accessFile, grpcAddress, regionAddress }: Access): boolean =>
  accessFile === null && (isLoopback(regionAddress.host) || !isLoopback(grpcAddress.host));

/** Without TLS, a caller counts as a node if it is on this machine, or if clients may do everything anyway. */
export const trustsEveryCaller = (access: Access): boolean =>
  isLoopback(access.regionAddress.host) || areClientsFree(access);

/** Two files can contain the same authority. A file that cannot be read might. */
function isOfAuthority(theirs: Chain, path: string): boolean {
  try {
    return trustedUntil(theirs, certificatesIn(Buffer.from(readText(path)), path)) > 0;
  } catch {
    return true;
  }
}

/**
 * Whether a verified certificate belongs to a node, as far as a node can tell that knows no hosts of others. Clients
 * may have certificates of the same authority, also with hosts of their own.
 */
export function isNodeCertificate(
  theirs: Chain,
  own: Chain,
  settings: Access & Pick<Settings, "tls" | "peerTls">,
): boolean {
  const { tls, peerTls } = settings;
  const hosts = hostsOf(theirs);
  const authority = peerTls?.ca ?? null;
  const mayBeClient = (): boolean => tls?.ca != null && (tls.ca === authority || isOfAuthority(theirs, tls.ca));
  if (authority !== null && (areClientsFree(settings) || !mayBeClient())) return hosts.length > 0;
  // The caller could pose as this node. Many certificates name the loopback addresses in addition to their real hosts.
  const real = hostsOf(own).filter((host) => !isLoopback(host));
  return (real.length > 0 ? real : hostsOf(own)).some((host) => hosts.includes(host));
}

interface Inquiry extends OwnCluster {
  /** Whether this node would follow a call with the certificate of the inquiry. */
  readonly isProven: boolean;
  /** Whether its log contains only the first entries of leaders. */
  readonly isBlank: boolean;
}

const startEmpty = "start it with JOIN and an empty DATA_DIR";

/** Why the cluster that inquires must not add this node, or null. It contains no values: anybody may have asked. */
function joinProblem(theirs: Hello, { ours, membership, restoreId, isProven, isBlank }: Inquiry): string | null {
  const uid = membership?.uid ?? restoreId;
  if (uid !== null && uid === theirs.uid) return null;
  if (theirs.clusterId !== ours.clusterId) return "it has another CLUSTER_ID";
  if (theirs.toRegionId !== ours.regionId) return "it has another REGION_ID";
  if (!isAddressedTo(theirs, ours)) return "it has another NODE_ID";
  const differing = mustBeEqual.find((field) => field !== "version" && theirs[field] !== ours[field]);
  if (differing !== undefined) return `its setting ${differing} differs from that of the cluster`;
  if (membership !== null && !isOnlyVoter(membership, ours))
    return theirs.uid === null ? null : `it is a member of another cluster; ${startEmpty}`;
  if (!isProven) return `it cannot tell the nodes of this cluster from its own clients; ${startEmpty}`;
  if (restoreId !== null) return `it was restored from a backup; ${startEmpty}`;
  if (membership === null || isBlank) return null;
  return `it has created a cluster of its own, and that has been written to; when its locks are no longer needed, ${startEmpty}`;
}
