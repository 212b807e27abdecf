// Decides what an operator must know on every page. One cause gets one notice.

import { bytes, counted, timeOfDay } from "./format.ts";
import { type Node, nodesOf } from "./nodes.ts";
import type { Cluster, Usage } from "./responses.ts";
import { visibleName } from "./text.ts";

export interface Problem {
  readonly text: string;
  /** The nodes whose consoles may show more. */
  readonly alternatives?: readonly Node[];
  /** Whether this node can serve no action. Such a notice stays in view when the page is scrolled. */
  readonly isOutage?: boolean;
  /** Whether the list of clients shows the cause. */
  readonly isCausedByClients?: boolean;
}

/** Whether a failed read means that the node cannot serve it now. 0 is no response; a proxy sends 502 or 504. */
export const isUnavailable = (status: number): boolean => [0, 502, 503, 504].includes(status);

const othersOf = (cluster: Cluster | null): Node[] =>
  (cluster === null ? [] : nodesOf(cluster))
    .filter(({ isSelf }) => !isSelf)
    .sort((one, other) => Number(other.isReachable) - Number(one.isReachable));

/** The only problem while the node does not respond, because all else is out of date. `last` was read at `atMs`. */
export const silenceOf = (last: Cluster | null, atMs: number): Problem => ({
  text: `This node has not responded${last === null ? "" : ` since ${timeOfDay(atMs)}`}.`,
  alternatives: othersOf(last),
  isOutage: true,
});

/** The worst comes first. */
export function problemsOf(cluster: Cluster, usage: Usage | null): Problem[] {
  const lost = nodesOf(cluster).filter(({ isReachable }) => !isReachable);
  const { disk_low: isDiskLow, disk_used_percent: percent } = cluster.node;
  const noLeader = "No leader: locks cannot be acquired, released or renewed through this node.";
  return [
    ...(cluster.leader === "" ? [{ text: noLeader, alternatives: othersOf(cluster), isOutage: true }] : []),
    ...strangersOf(cluster),
    ...(usage === null ? [] : fullnessOf(usage).map((text) => ({ text, isCausedByClients: true }))),
    ...(isDiskLow
      ? [{ text: `The disk of this node is almost full (${percent} %). It rejects new locks and leases.` }]
      : []),
    ...(lost.length > 0
      ? [{ text: `${counted(lost.length, "node")} unreachable: ${lost.map(({ id }) => id).join(", ")}.` }]
      : []),
  ];
}

const namedMax = 3;

function strangersOf({ strangers }: Cluster): Problem[] {
  const named = strangers.map(
    ({ node_id, address, cluster_uid }) => `${node_id} at ${address} (cluster ${cluster_uid})`,
  );
  const text = `Nodes of another cluster are rejected: ${named.join(", ")}. If clients use both clusters, this is a split brain.`;
  return named.length === 0 ? [] : [{ text }];
}

function fullnessOf({ table_full, table_bytes, table_bytes_max, principals }: Usage): string[] {
  const size = `${bytes(table_bytes)} of ${bytes(table_bytes_max)}`;
  if (table_full) return [`The lock table is full (${size}). New locks are rejected.`];
  const full = principals.filter((each) => each.full).map(({ principal }) => visibleName(principal));
  if (full.length === 0) return [];
  const names =
    full.slice(0, namedMax).join(", ") + (full.length > namedMax ? ` and ${full.length - namedMax} more` : "");
  return [`The lock table is full for ${names}, whose new locks are rejected.`];
}
