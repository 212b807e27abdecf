// With TLS, a node must prove who it is: its certificate must be valid for the host that the log names for it. Founders
// may have no address in the log, and a node that was away does not know members that have joined since. So nodes also
// use their settings, and tell each other which hosts they know. A node that was started alone has no hosts in its
// settings. Where its log has none either, it can only ask whether a certificate is that of some node.

import { logIndex, type NodeId, term } from "../../actors/core/scalars.ts";
import type { Membership } from "../../actors/formats/members.ts";
import { type Chain, isValidFor } from "../security/trust.ts";
import { type HandshakeSettings, hostsIn, isNewer } from "./handshake.ts";
import type { Hello, KnownHost } from "./protocol.ts";

export interface HostCheck {
  /** Returns why the certificate of another node does not prove who it is, or null. */
  readonly problemOf: (theirs: Hello, certificates: Chain) => string | null;
  /** Uses the hosts that another node knows. It must have proved who it is. */
  readonly learn: (theirs: Hello) => void;
}

export function newHostCheck(
  settings: Pick<HandshakeSettings, "peers" | "join">,
  membership: () => Membership | null,
  isNodeCertificate: (certificates: Chain) => boolean = () => false,
): HostCheck {
  const hasNoHosts = settings.peers.length === 0 && settings.join.length === 0;
  /** From the node with the newest list of members. */
  let newest: Pick<Hello, "since" | "hosts"> = { since: { index: logIndex(0), term: term(0) }, hosts: [] };
  /** The host of each node, from the first node that has named one. */
  const named = new Map<NodeId, KnownHost>();
  return {
    problemOf: (theirs, certificates) => {
      const { nodeId, regionId } = theirs;
      const current = membership();
      const isMember =
        current === null || current.awaited.includes(regionId) || current.members.some(({ node }) => node === nodeId);
      const ofNewer = newest.hosts.filter((each) => (each.nodeId !== null) !== isMember);
      // A node that is not a member can only have joined since, and then the newest list has its host.
      if (!isMember) return identityProblem(theirs, certificates, ofNewer);
      const own = hostsIn(current, settings);
      const isKnown = own.some((each) => each.nodeId === nodeId);
      // Nodes cannot change the hosts of others that this node knows itself.
      const host = isKnown ? undefined : named.get(nodeId);
      if (hasNoHosts && !isKnown && host === undefined && isNodeCertificate(certificates)) return null;
      return identityProblem(theirs, certificates, host === undefined ? [...own, ...ofNewer] : [host]);
    },
    learn: (theirs) => {
      if (!isNewer(newest, theirs)) newest = theirs;
      for (const host of theirs.hosts)
        if (host.nodeId !== null && !named.has(host.nodeId)) named.set(host.nodeId, host);
    },
  };
}

/** Returns why a certificate does not prove that it belongs to this node, or null. */
export function identityProblem(
  { nodeId, regionId }: Pick<Hello, "nodeId" | "regionId">,
  certificates: Chain,
  known: readonly KnownHost[],
): string | null {
  const ofNode = known.filter((each) => each.nodeId === nodeId);
  const ofRegion = known.filter((each) => each.nodeId === null && each.regionId === regionId);
  const ofAny = known.filter((each) => each.regionId === null);
  const hosts = [ofNode, ofRegion, ofAny].find((found) => found.length > 0)?.map(({ host }) => host) ?? [];
  if (hosts.some((host) => isValidFor(certificates, host))) return null;
  if (hosts.length === 0)
    return `${nodeId} is unknown: start it with --join if it is new, or stop it if it was removed`;
  const names = certificates[0]?.subjectAltName ?? "no host";
  return `the certificate of ${nodeId} must be valid for ${[...new Set(hosts)].join(" or ")}, but it is for ${names}`;
}
