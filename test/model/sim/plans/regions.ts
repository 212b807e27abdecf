// Spreads the nodes of a plan over several regions, with 1 to 150 ms between them. The rest of the plan stays as it was
// drawn, except for settings that cannot work over such distances.

import { millis, type NodeId } from "../../../../src/actors/core/scalars.ts";
import { type Electorate, electorateOf } from "../checkers/electorate.ts";
import type { Plan } from "./plan-shape.ts";
import { createRandom } from "./random.ts";

/** The longest distance, one way, in milliseconds. An election timeout must be several round trips. */
const distanceMax = ({ node }: Plan): number => Math.min(150, node.electionMsMin / 4);

export function acrossRegions(plan: Plan): Plan {
  const random = createRandom(plan.seed, "regions");
  const regions = Array.from({ length: random.pick([2, 3, 3, 3]) }, () => random.pick([1, 1, 2, 3, 3]));
  const far = random.pick([10, 40, 150]);
  const distances = regions.map((_, from) =>
    regions.map((_, to) => (from === to ? 0 : random.between(1, Math.min(far, distanceMax(plan))))),
  );
  const { node, manners } = plan;
  const names = [...electorateOf(regions).keys()];
  return {
    ...plan,
    kind: `${plan.kind} over regions`,
    regions,
    distances,
    missing: regions.length === 3 && random.chance(0.2) ? random.below(3) : null,
    node: {
      ...node,
      // One entry per round trip would not carry the requests of the clients.
      appendEntriesMax: Math.max(node.appendEntriesMax, 16),
      appendsInflightMax: Math.max(node.appendsInflightMax, 8),
      retryMs: millis(Math.max(node.retryMs, 2 * Math.max(...distances.flat()))),
      leaderWaitMs: millis(random.pick([500, 5000])),
      leaderRegions: random.shuffle(names).slice(0, random.below(3)),
    },
    manners: { ...manners, budgetMin: Math.max(manners.budgetMin, 300), budgetMax: Math.max(manners.budgetMax, 1000) },
  };
}

/** The additional time of a message between nodes of different regions. */
export function distancesOf({ distances }: Plan, electorate: Electorate): (from: NodeId, to: NodeId) => number {
  const places = new Map([...electorate.values()].flatMap((nodes, at) => nodes.map((node) => [node, at] as const)));
  return (from, to) => distances[places.get(from) as number]?.[places.get(to) as number] ?? 0;
}
