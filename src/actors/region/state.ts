// A node's view of the members of all regions: which of them it can reach, and their round-trip times.

import type { Effect } from "../core/actor.ts";
import type { Config } from "../core/config.ts";
import type { Instant, Millis, NodeId, RegionId } from "../core/scalars.ts";
import { type Electorate, initialElectorate } from "../rules/electorate.ts";

export type RegionEffect = Effect<"region">;

/** Another member to which there is, or was, a connection. */
interface Contact {
  isUp: boolean;
  lastContactAt: Instant;
  /** The number of pings sent to it since its last message. */
  unanswered: number;
  /** The last round trip; null before the first. */
  roundTrip: Millis | null;
  readonly httpUrl: string | undefined;
}

export interface RegionState {
  readonly self: NodeId;
  readonly regionId: RegionId;
  /** The regions where the leader should be. Empty: any region. */
  readonly leaderRegions: readonly RegionId[];
  electorate: Electorate;
  readonly contacts: Map<NodeId, Contact>;
  /** When this node became the leader, or last started a transfer. Null while it does not lead. */
  leadingSince: Instant | null;
  /** When each healthy region became healthy. */
  readonly healthySince: Map<RegionId, Instant>;
  /** Whether the timer for pings is set. */
  isObserving: boolean;
  /** When `listLinks` last caused pings. */
  measuredAt: Instant | null;
  /** The last values that were reported to the gateway. */
  hasQuorum: boolean;
  reportedRegions: number;
}

export const start = ({ cluster, node }: Config): RegionState => ({
  self: node.nodeId,
  regionId: cluster.regionId,
  leaderRegions: node.leaderRegions,
  electorate: initialElectorate(cluster),
  contacts: new Map(),
  leadingSince: null,
  healthySince: new Map(),
  isObserving: false,
  measuredAt: null,
  hasQuorum: cluster.regions.length === 1,
  reportedRegions: cluster.regions.length,
});
