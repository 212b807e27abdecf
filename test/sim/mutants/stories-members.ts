// Scripted stories about nodes that join and leave. They pass on the service as it ships.

import type { NodeId } from "../../../src/actors/scalars.ts";
import { partition, unblockAll } from "../network.ts";
import { check } from "../observer.ts";
import { acquire, begin, client, leaderOf, othersThan, pass, request, take } from "../script.ts";

const operator = client("operator");

/**
 * The leader and a follower that is cut off are removed, and both continue to run. They campaign with the members that
 * they know, but no other node follows them or changes its term.
 */
export function removedNodes(seed: number): void {
  const cluster = begin(seed, { regions: [5], members: { joining: [0], everyMs: 0 } });
  const { network, ledger, crowd } = cluster;
  const leader = leaderOf(cluster);
  const [away] = othersThan(cluster, leader) as [NodeId];
  partition(network, [away], othersThan(cluster, away));
  for (const node of [away, leader]) {
    const result = request(cluster, operator, { type: "removeMember", node });
    check(result?.type === "memberList", "a member is removed", () => JSON.stringify(result));
  }
  pass(cluster, 3000);
  unblockAll(network);
  const members = [...crowd.nodes.keys()];
  const termsOf = (): string => JSON.stringify(members.map((id) => ledger.terms.get(id)));
  const before = termsOf();
  pass(cluster, 20_000);
  check(
    members.length === 3 && termsOf() === before,
    "a removed node disturbs no other node",
    () => `${before}, ${termsOf()}`,
  );
  take(cluster, operator, acquire("job", "operator", 1000), members[0]);
}
