// Combines what the leader knows about the members with what this node knows about its connections.

import { counted } from "./format.ts";
import type { Cluster, Member } from "./responses.ts";

export interface Node {
  readonly id: string;
  readonly region: string;
  readonly isSelf: boolean;
  readonly isReachable: boolean;
  /** Null without a leader. */
  readonly member: Member | null;
  readonly lastContactMs: number | null;
  readonly roundTripMs: number | null;
}

/** The leader hears from a healthy member with every heartbeat, which is many times within this span. */
const contactMsMax = 3_000;

export function nodesOf({ node, members, links }: Cluster): Node[] {
  const regions = new Map([node, ...links, ...members].map(({ node_id, region_id }) => [node_id, region_id]));
  const nodes = [...regions].map(([id, region]): Node => {
    const member = members.find(({ node_id }) => node_id === id) ?? null;
    const link = links.find(({ node_id }) => node_id === id);
    const contactMs = member?.last_contact_ms ?? null;
    const isSilent = (contactMs ?? 0) > contactMsMax;
    const isReachable = link?.connected !== false && !isSilent;
    // A new leader counts from its election, also for a node that has failed before.
    const lastContactMs = isReachable || isSilent ? contactMs : null;
    const roundTripMs = isReachable ? (link?.round_trip_ms ?? null) : null;
    return { id, region, isSelf: id === node.node_id, isReachable, member, lastContactMs, roundTripMs };
  });
  return nodes.sort((one, other) => one.id.localeCompare(other.id, "en", { numeric: true }));
}

/** What an operator must know on every page, the worst first. */
export function problemsOf(cluster: Cluster): string[] {
  const lost = nodesOf(cluster).filter(({ isReachable }) => !isReachable);
  const { disk_low: isDiskLow, disk_used_percent: percent } = cluster.node;
  return [
    ...(cluster.leader === "" ? ["No leader: locks cannot be acquired, released or renewed through this node."] : []),
    ...(isDiskLow ? [`The disk of this node is almost full (${percent} %). It rejects new locks and leases.`] : []),
    ...(lost.length > 0
      ? [`${counted(lost.length, "node")} unreachable: ${lost.map(({ id }) => id).join(", ")}.`]
      : []),
  ];
}
