// Plans in which programs use the SDK. Their clusters and faults are those of all other modes.

import { memberPlan, type Plan, planOf, restorePlan, wildClockPlan } from "../plans/plan.ts";
import { remembering } from "../plans/plan-shape.ts";
import { createRandom } from "../plans/random.ts";

export function sdkPlan(seed: number): Plan {
  const random = createRandom(seed, "sdk");
  const plan = (random.chance(0.75) ? planOf : random.pick([memberPlan, memberPlan, wildClockPlan, restorePlan]))(seed);
  return {
    ...plan,
    kind: `sdk, ${plan.kind.replace(" and queues", "")}`,
    programTtlsMs: Array.from({ length: 2 + random.below(3) }, () => random.pick([1_000, 2_000, 3_000])),
    // The SDK retries for as long as its lease lives, and relies on the ten minutes for which a node deduplicates.
    cluster: { ...plan.cluster, retention: remembering(600, 60) },
    node: { ...plan.node, appendsInflightMax: Math.max(plan.node.appendsInflightMax, 4) },
    workload: { ...plan.workload, stateless: 1, leased: 0, repeating: 0, watching: 0 },
    queues: null,
  };
}
