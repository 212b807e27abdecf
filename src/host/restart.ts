// What a node can learn from a cluster that contradicts the way in which it has started. Its threads then end, and
// start again in the same process.

import type { RegionId } from "../actors/core/scalars.ts";
import type { Settings } from "../config/settings.ts";

export type Discovery =
  /** The node serves a cluster of its own, but `caller` belongs to another one that names it. */
  | { readonly type: "otherCluster"; readonly caller: string }
  /** The node joins without REGION_ID, and the cluster has these regions. */
  | { readonly type: "otherRegions"; readonly regions: readonly RegionId[] };

/** An I/O actor passes this to `fail`. */
export class DiscoveryError extends Error {
  override readonly name = "DiscoveryError";
  readonly discovery: Discovery;
  constructor(discovery: Discovery) {
    super(discovery.type);
    this.discovery = discovery;
  }
}

export interface StartSettings extends Settings {
  /** Whether the node joins without REGION_ID. Its region is provisional until the cluster has confirmed it. */
  readonly isRegionOpen?: boolean;
}
