// The streams between this node and the others. It opens one to each address from the settings and from the log, and
// accepts one from each node. It sends on its own stream if it has one, and otherwise on the accepted stream. So two
// nodes can communicate if one of them knows the address of the other. The id of a node in another region may be
// unknown until its handshake. If two addresses lead to the same node, the newer stream is used and the other link
// rests.

import type { Logger } from "pino";
import type { NodeId, RegionId } from "../../actors/core/scalars.ts";
import { addressText } from "../../config/kinds.ts";
import type { Address } from "../../config/settings.ts";
import type { Certificates } from "../security/certificates.ts";
import type { Chain } from "../security/trust.ts";
import { type Link, openLink } from "./connection.ts";
import { httpUrlOf } from "./handshake.ts";
import type { Ends } from "./own-address.ts";
import type { Hello, PeerItem } from "./protocol.ts";
import type { PeerTimeouts } from "./stream.ts";

/** An address of another node. */
export interface Target extends Address {
  readonly regionId: RegionId;
  /** Null if the settings name only its region. */
  readonly nodeId: NodeId | null;
}

export interface Connections {
  /** Connects to these addresses, and to no others. */
  readonly connectTo: (targets: readonly Target[]) => void;
  /** Replaces the streams that this node has opened, so that they begin with a new handshake. */
  readonly reconnect: () => void;
  /** Uses a stream that another node has opened, until `leave`. */
  readonly use: (theirs: Hello, stream: Way & { readonly host: string }) => void;
  readonly leave: (node: NodeId, stream: Way) => void;
  readonly to: (node: NodeId) => Way | undefined;
  readonly links: () => readonly Link[];
  /** Where this node calls the others, as far as it knows who is at an address. */
  readonly addresses: () => readonly (readonly [NodeId, Address])[];
  /** How many messages all links have dropped, including those that are closed. */
  readonly dropped: () => number;
  /** The number of nodes that can be reached. */
  readonly up: () => number;
}

/** An open stream to another node. */
type Way = Pick<Link, "send">;

/** The link to an address, and the node that responded there last. */
interface Route {
  readonly target: Target;
  readonly link: Link;
  node: NodeId | null;
}

interface ConnectionsOptions {
  readonly timeouts: PeerTimeouts;
  readonly log: Logger;
  readonly helloTo: (target: Target) => Hello;
  /** Null: without TLS. */
  readonly certificates: Certificates | null;
  readonly isTlsOptional: boolean;
  /** Returns what is wrong with the handshake of another node, or null. */
  readonly check: (theirs: Hello, certificates: Chain, target: Target) => string | null;
  readonly onItems: (from: NodeId, items: readonly PeerItem[]) => void;
  readonly onUp: (node: NodeId, clientAddress: string, httpUrl: string | undefined) => void;
  readonly onDown: (node: NodeId) => void;
  /** A stream that this node has opened is up. */
  readonly onConnected: (theirs: Hello, ends: Ends) => void;
  readonly onAsked: (target: Target, isRejectedByCluster: boolean) => void;
}

const sameTarget = (a: Target, b: Target): boolean =>
  a.host === b.host && a.port === b.port && a.nodeId === b.nodeId && a.regionId === b.regionId;

const droppedBy = (routes: readonly Route[]): number =>
  routes.reduce((total, { link }) => total + link.inspect().dropped, 0);

export function openConnections(options: ConnectionsOptions): Connections {
  const { timeouts, log, helloTo, certificates, check, onItems, onUp, onDown, onConnected, onAsked } = options;
  /** All open streams to each node, the preferred one first. */
  const ways = new Map<NodeId, readonly Way[]>();
  /** The host that was last reported for each of these nodes. */
  const reportedHosts = new Map<NodeId, string>();
  let routes: readonly Route[] = [];
  let droppedByClosed = 0;

  function addWay(theirs: Hello, way: Way, { host, isOwn }: { host: string; isOwn: boolean }): void {
    const { nodeId, clientPort } = theirs;
    const others = (ways.get(nodeId) ?? []).filter((other) => other !== way);
    ways.set(nodeId, isOwn ? [way, ...others] : [...others, way]);
    // A node that joins may be called before it knows the name of the caller.
    if (others.length > 0 && (!isOwn || reportedHosts.get(nodeId) === host)) return;
    // An accepted stream comes from an IP address, but browsers and clients need the name in the certificate.
    const named = isOwn ? host : routes.find(({ node, target }) => (node ?? target.nodeId) === nodeId)?.target.host;
    reportedHosts.set(nodeId, named ?? host);
    onUp(nodeId, addressText({ host: named ?? host, port: clientPort }), httpUrlOf(theirs, named ?? host));
  }

  function removeWay(node: NodeId, way: Way): void {
    const known = ways.get(node) ?? [];
    const others = known.filter((other) => other !== way);
    if (others.length === known.length) return;
    if (others.length > 0) return void ways.set(node, others);
    ways.delete(node);
    reportedHosts.delete(node);
    onDown(node);
  }

  const othersTo = (route: Route): readonly Route[] =>
    routes.filter((other) => other !== route && other.node === route.node);

  function open(target: Target): Route {
    const { nodeId: node, regionId: region, host, port } = target;
    const link = openLink({
      address: { host, port },
      name: node ?? `${region} at ${host}:${port}`,
      hello: () => helloTo(target),
      certificates,
      isTlsOptional: options.isTlsOptional,
      check: (theirs, chain) => check(theirs, chain, target),
      timeouts,
      log,
      onItems,
      onAsked: (isRejectedByCluster) => onAsked(target, isRejectedByCluster),
      onUp: (theirs, ends) => {
        route.node = theirs.nodeId;
        addWay(theirs, link, { host, isOwn: true });
        for (const other of othersTo(route)) other.link.rest();
        onConnected(theirs, ends);
      },
      onDown: () => {
        if (route.node === null) return;
        removeWay(route.node, link);
        const others = othersTo(route);
        if (!others.some((other) => other.link.isUp())) for (const other of others) other.link.wake();
      },
    });
    const route: Route = { target, link, node };
    return route;
  }

  return {
    connectTo: (targets) => {
      const kept = routes.filter(({ target }) => targets.some((other) => sameTarget(other, target)));
      const added = targets.filter((target) => !kept.some((route) => sameTarget(route.target, target)));
      const closed = routes.filter((route) => !kept.includes(route));
      routes = [...kept, ...added.map(open)];
      droppedByClosed += droppedBy(closed);
      for (const { link } of closed) void link.close();
    },
    reconnect: () => {
      for (const { link } of routes.filter((route) => route.link.isUp())) {
        link.rest();
        link.wake();
      }
    },
    use: (theirs, stream) => addWay(theirs, stream, { host: stream.host, isOwn: false }),
    leave: removeWay,
    to: (node) => ways.get(node)?.[0],
    links: () => routes.map(({ link }) => link),
    addresses: () => routes.flatMap(({ node, target }) => (node === null ? [] : [[node, target] as const])),
    dropped: () => droppedByClosed + droppedBy(routes),
    up: () => ways.size,
  };
}
