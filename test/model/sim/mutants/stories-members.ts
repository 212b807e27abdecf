// Scripted stories about nodes that join and leave. They pass on the service as it ships.

import { type NodeId, regionId } from "../../../../src/actors/core/scalars.ts";
import { check } from "../checkers/observer.ts";
import { wipe } from "../faults/lost-disks.ts";
import { diskOf, start } from "../machines/cluster.ts";
import { partition, unblockAll } from "../machines/network.ts";
import { calmPlan } from "../plans/plan.ts";
import { acquire, awaitThat, begin, client, leaderOf, othersThan, pass, request, send, take } from "../script.ts";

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

/**
 * The only founder is removed, and joins again with an empty disk. It is cut off when it has only the first entry, in
 * which it is the whole cluster.
 */
export function founderJoinsAgain(seed: number): void {
  const node = { ...calmPlan(seed).node, appendEntriesMax: 1, appendsInflightMax: 1 };
  const cluster = begin(seed, { regions: [1], members: { joining: [1], everyMs: 0 }, node });
  const [founder, other] = cluster.ids as [NodeId, NodeId];
  const adding = (id: NodeId) =>
    ({ type: "addMember", node: id, region: regionId("n"), address: `${id}:1`, directory: null }) as const;
  request(cluster, operator, adding(other));
  pass(cluster, 1000);
  request(cluster, operator, { type: "removeMember", node: founder });
  wipe(cluster, founder);
  cluster.joining.add(founder);
  start(cluster, founder);
  send(cluster, operator, { operation: adding(founder) });
  awaitThat(cluster, "the first entry arrives", 5000, () => diskOf(cluster, founder).entries.length > 0);
  partition(cluster.network, [founder], [other]);
  pass(cluster, 5000);
}
