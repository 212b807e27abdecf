// The messages of the region actor, as a part of messages.ts: to and from the region actors of other nodes through
// `peers`, and to raft, gateway and clients.

import type { LinkView, RegionView } from "./members.ts";
import type { Instant, NodeId } from "./scalars.ts";

export type RegionMessage =
  /** `sentAt` is a moment of the sender's clock. The `pong` returns it. */
  { readonly type: "ping"; readonly sentAt: Instant } | { readonly type: "pong"; readonly sentAt: Instant };

export type RegionToPeers = {
  readonly type: "sendRegionMessage";
  readonly to: NodeId;
  readonly message: RegionMessage;
};

export type PeersToRegion =
  | { readonly type: "received"; readonly from: NodeId; readonly message: RegionMessage }
  /** A connection to another node was established or lost. */
  | { readonly type: "link"; readonly node: NodeId; readonly isUp: boolean };

/** Makes the leader transfer its leadership to one of these nodes, which are in the preferred regions. */
export type RegionToRaft = { readonly type: "transfer"; readonly to: readonly NodeId[] };

/**
 * Whether this node can reach a quorum, and the number of regions. Sent at every change. Always true with one region.
 */
export type RegionToGateway = { readonly type: "quorum"; readonly isReachable: boolean; readonly regions: number };

/**
 * How this node sees the other regions, and the number of all voters. Sent when the members change. With several
 * regions also whenever a connection is established or lost, and about twice a second.
 */
export type RegionToClients = {
  readonly type: "regions";
  readonly regions: readonly RegionView[];
  readonly voters: number;
};

/** Requests this node's connections to the other voters. The response goes to all instances of `clients`. */
export type ListLinks = { readonly type: "listLinks" };
export type Links = { readonly type: "links"; readonly links: readonly LinkView[] };
