// The plan of a seed: the quality of disks, network and clocks, what clients do, and which faults occur. One seed gives
// one plan. Half of all plans are drawn at random. Each of the others concentrates on one kind of conflict
// (conflicts.ts).

import { millis } from "../../../../src/actors/core/scalars.ts";
import type { Manners } from "../clients/clients.ts";
import type { Copying } from "../machines/copy.ts";
import { conflicts } from "./conflicts.ts";
import {
  allFaults,
  allTargetedFaults,
  allTriggers,
  brisk,
  calmPlan,
  type Fault,
  type Plan,
  type QueueWork,
  remembering,
} from "./plan-shape.ts";
import { createRandom, type Random } from "./random.ts";
import { acrossRegions } from "./regions.ts";

export { calmPlan, type Fault, type Plan, type QueueWork, type Workload } from "./plan-shape.ts";

/**
 * Continuous elections: five nodes that crash and restart at once, with similar election timeouts and slow messages.
 */
export function stormyPlan(seed: number): Plan {
  const calm = calmPlan(seed);
  return {
    ...calm,
    kind: "storm",
    regions: [5],
    node: { ...calm.node, electionMsMax: millis(520) },
    weather: { ...calm.weather, tailChance: 0.4, tailMax: 500, overtakeChance: 0.5 },
    workload: { ...calm.workload, thinkMax: 2000 },
    faults: ["crash"],
    faultEveryMs: 100,
    faultMsMax: 5000,
  };
}

/** Three nodes and working clients without faults, to measure the speed of the simulator. */
export const peacefulPlan = (seed: number): Plan => ({ ...calmPlan(seed), copying: copyingOf(seed) });

/** Clocks outside the configured bounds: they run at any rate, or stop. Only the rules about tokens apply. */
export function wildClockPlan(seed: number): Plan {
  const drawn = drawPlan(seed);
  const faults = ["clockRate", "pause", "crash", "partition"] as const;
  return { ...drawn, kind: "clocks", clockError: 0.9, clockStepMs: 1000, tokensOnly: true, faults, faultEveryMs: 500 };
}

/**
 * Several rounds of faults, each followed by a recovery that must be fast (liveness.ts has the limits). The network is
 * fast, so that votes are not split three times in a row.
 */
export function livenessPlan(seed: number): Plan {
  const drawn = livenessWithoutQueues(seed);
  const random = createRandom(seed, "liveness of queues");
  const plan = random.chance(0.5) ? drawn : livenessOfQueues(drawn, random);
  return isRegional(seed) ? acrossRegions(plan) : plan;
}

/** Faults that a leader usually survives; and faults that interrupt its proposals without replacing it. */
const lasting: readonly Fault[] = ["badWeather", "unreachable", "slowLink", "slowDisk", "stall", "clockRate"];
const inVain: readonly Fault[] = [
  "transferLeadership",
  "transferLeadership",
  "badWeather",
  "badWeather",
  "oneWay",
  "unreachable",
];

/**
 * A liveness plan in which most clients wait in queues, for longer than it may take to serve them. Results are stored
 * for as long as a client may retry. Otherwise a late retry would be granted a lock that its client does not know of
 * and never releases.
 */
function livenessOfQueues(plan: Plan, random: Random): Plan {
  const workload = { ...plan.workload, stateless: 1, leased: 1, repeating: 0, watching: 1 };
  const queues = {
    ...drawQueues({ ...plan, workload }, random),
    waitMax: random.pick([10_000, 100_000, 100_000]),
    holdMax: random.pick([10, 100, 300]),
    vanishChance: random.pick([0.05, 0.15]),
  };
  return {
    ...plan,
    kind: "liveness of queues",
    // In two of three seeds most leaders stay, or transfers fail. Then only resending restores lost messages.
    faults: random.pick([plan.faults, lasting, inVain]),
    cluster: { ...plan.cluster, retention: remembering(600, 60) },
    manners: { ...plan.manners, echoMax: Math.min(plan.manners.echoMax, 3000) },
    node: roomy(plan),
    workload,
    queues,
  };
}

function livenessWithoutQueues(seed: number): Plan {
  const drawn = drawPlan(seed);
  const random = createRandom(seed, "liveness");
  const brief = { delayMax: 3, tailMax: 100, detectMax: 50 };
  return {
    ...drawn,
    kind: "liveness",
    regions: [random.pick([3, 3, 5])],
    node: { ...drawn.node, inflightMax: 1000 },
    pace: { ...drawn.pace, latenessMax: 1 },
    disk: { ...drawn.disk, flushMax: Math.min(drawn.disk.flushMax, 5) },
    weather: { ...drawn.weather, ...brief },
    manners: { ...drawn.manners, delayMax: 3, budgetMin: 300, budgetMax: 800, patience: 60_000 },
    workload: { ...drawn.workload, vanishChance: 0.2, ttlMin: 1000, ttlMax: 3000, holdMax: 300 },
    faults: drawn.faults.length > 2 ? drawn.faults : allFaults,
    faultyMs: random.pick([3000, 6000, 12_000]),
    faultEveryMs: random.pick([100, 300, 700]),
    heals: 4,
  };
}

/** Three of ten seeds have several regions. */
const isRegional = (seed: number): boolean => [0, 5, 7].includes(seed % 10);

/** The plan of a seed. Half of the plans concentrate on a conflict, and a third have queues. */
export const planOf = (seed: number): Plan => (isRegional(seed) ? regionalPlan(seed) : planOfOneRegion(seed));

/** The plan of a seed, but always with several regions. */
export const regionalPlan = (seed: number): Plan => acrossRegions(planOfOneRegion(seed));

/** The plan of a seed, but nodes join and leave all the time. Half of the plans have several regions. */
export function memberPlan(seed: number): Plan {
  const random = createRandom(seed, "members");
  const drawn = random.chance(0.5) ? regionalPlan(seed) : planOfOneRegion(seed);
  const joining = drawn.regions.map(() => random.pick([1, 2]));
  const isNew = random.chance(0.4);
  const far = random.pick([1, 10, 40]);
  return {
    ...drawn,
    kind: `members, ${drawn.kind}`,
    members: { joining: isNew ? [...joining, random.pick([1, 2])] : joining, everyMs: random.pick([300, 1000, 3000]) },
    distances: isNew
      ? [...drawn.distances.map((row) => [...row, far]), [...drawn.regions.map(() => far), 0]]
      : drawn.distances,
    node: forNewMembers(drawn.node, drawn.regions.length > 1 || isNew),
    // A node that has lost its disk is rejected. The operator of the members replaces it.
    faults: drawn.faults.filter((fault) => fault !== "bitRot"),
  };
}

const forNewMembers = (node: Plan["node"], hasRegions: boolean): Plan["node"] => ({
  ...node,
  // Any region may become necessary for a quorum. So an election may take as long as the slowest region needs.
  ...(hasRegions ? { electionMsMin: millis(500), electionMsMax: millis(1000) } : {}),
  // Otherwise a node that joins would receive one entry per round trip.
  appendEntriesMax: Math.max(node.appendEntriesMax, 16),
  appendsInflightMax: Math.max(node.appendsInflightMax, 8),
  // A region may become healthy so late that the leader moves there, and leases begin again, after the end.
  leaderRegions: [],
});

/** The plan of a seed, but all nodes lose their data again and again, and backups are restored. */
export function restorePlan(seed: number): Plan {
  const plan = isRegional(seed) ? acrossRegions(planWithoutQueues(seed)) : planWithoutQueues(seed);
  return {
    ...plan,
    kind: `restores, ${plan.kind}`,
    restoreEveryMs: createRandom(seed, "restores").pick([500, 2000, 5000]),
    // The clients of the old cluster still hold their locks.
    tokensOnly: true,
    // Its operator waits for an entry that may be lost.
    faults: plan.faults.filter((fault) => fault !== "bitRot"),
  };
}

/** The plan of a seed, but a minority of the nodes loses its data again and again. Half have several regions. */
export function wipePlan(seed: number): Plan {
  const random = createRandom(seed, "wipes");
  const drawn = planWithoutQueues(seed);
  const spread = acrossRegions(drawn);
  const isSpread = random.chance(0.5) && spread.regions.some((size) => size === 3 || spread.regions.length === 3);
  const plan = isSpread ? spread : { ...drawn, regions: [random.pick([3, 3, 5])] };
  const kind = random.pick(["wipes", "wipes", "wipes", "rollbacks", "rollbacks", "foundings"] as const);
  return {
    ...plan,
    kind: `${kind}, ${plan.kind}`,
    losses: { kind, everyMs: random.pick([300, 1000, 3000]), isReckless: kind === "foundings" || random.chance(0.25) },
    missing: null,
    faultyMs: 20_000,
    // Under constant faults no member would be replaced before the end.
    faultEveryMs: Math.max(plan.faultEveryMs, random.pick([300, 1000, 3000])),
    node: forNewMembers(plan.node, isSpread),
    // Its operator replaces disks by other rules.
    faults: plan.faults.filter((fault) => fault !== "bitRot"),
  };
}

function planOfOneRegion(seed: number): Plan {
  const random = createRandom(seed, "queues");
  const plan = planWithoutQueues(seed);
  if (!random.chance(1 / 3)) return plan;
  return { ...plan, kind: `${plan.kind} and queues`, node: roomy(plan), queues: drawQueues(plan, random) };
}

/**
 * The plan of a seed that is checked for linearizability. Its clients take single locks under implicit leases,
 * or only read. A retry that arrives after its request was dropped counts as a new request, which a recording does not
 * contain. So results are stored for a long time.
 */
export function recordedPlan(seed: number): Plan {
  const drawn = planWithoutQueues(seed);
  const plan = isRegional(seed) ? acrossRegions(drawn) : drawn;
  return {
    ...plan,
    kind: `${plan.kind}, recorded`,
    cluster: { ...plan.cluster, retention: remembering(600, 60) },
    workload: { ...plan.workload, stateless: 5, leased: 0, repeating: 0, watching: 2 },
  };
}

/** The plan of a seed, but always with queues and with few other clients. */
export function queuePlan(seed: number): Plan {
  const random = createRandom(seed, "queues");
  const plan = planWithoutQueues(seed);
  const workload = { ...plan.workload, stateless: 1, leased: 1, repeating: 0, watching: 1, ttlMin: 1000, ttlMax: 4000 };
  const node = roomy(plan);
  return { ...plan, kind: `queues, ${plan.kind}`, node, workload, queues: drawQueues({ ...plan, workload }, random) };
}

/** Queues in which some requests have a minimum hold, of up to three steps. */
export function holdPlan(seed: number): Plan {
  const plan = queuePlan(seed);
  return { ...plan, queues: plan.queues && { ...plan.queues, minimumHoldMax: seed % 2 === 0 ? 12_000 : 1000 } };
}

/** Queues in which holders hand their locks over, and watches are streamed. */
export function ticketPlan(seed: number): Plan {
  const plan = seed % 2 === 0 ? queuePlan(seed) : holdPlan(seed);
  return { ...plan, queues: plan.queues && { ...plan.queues, detachChance: 0.4, isStreamed: true } };
}

/** A log that takes one entry per round trip cannot carry the requests of so many clients. */
const roomy = ({ node }: Plan): Plan["node"] =>
  node.appendEntriesMax * node.appendsInflightMax > 1 ? node : { ...node, appendsInflightMax: 4 };

/** The seed of the nth plan about this conflict, counted from 1. */
export const seedAbout = (name: string, nth: number): number =>
  2 * (conflicts.findIndex((conflict) => conflict.name === name) + conflicts.length * (nth - 1));

function planWithoutQueues(seed: number): Plan {
  const drawn = drawPlan(seed);
  if (seed % 2 !== 0) return drawn;
  const random = createRandom(seed, "rivals");
  const kind = conflicts[(seed / 2) % conflicts.length] as (typeof conflicts)[number];
  return { ...drawn, ...kind.shape(drawn, random), kind: kind.name };
}

function drawQueues({ workload }: Plan, random: Random): QueueWork {
  return {
    waiting: 2 + random.below(7),
    ruling: random.pick([0, 1, 1]),
    looking: random.pick([0, 1]),
    watching: random.pick([1, 2, 3]),
    locks: Math.min(workload.locks, 1 + random.below(4)),
    waitMax: random.pick([500, 3000, 10_000]),
    thinkMax: random.pick([20, 200, 500]),
    holdMax: random.pick([10, 300, 1500]),
    delayMax: random.pick([200, 2000]),
    severalChance: random.pick([0, 0.3, 0.6]),
    sharingChance: random.pick([0, 0.3, 0.7]),
    priorityChance: random.pick([0, 0.1, 0.3]),
    delayChance: random.pick([0, 0.5]),
    cancelChance: random.pick([0, 0.1, 0.3]),
    repeatChance: random.pick([0, 0.2]),
    moreChance: random.pick([0, 0.2, 0.5]),
    vanishChance: random.pick([0, 0.05, 0.15]),
  };
}

/** Late copies of client requests: up to three times the longest ttl later. */
const echoes = (random: Random, ttlMax: number): Pick<Manners, "echoChance" | "echoMax" | "stayChance"> => ({
  echoChance: random.pick([0, 0.05, 0.2]),
  echoMax: random.pick([100, ttlMax, 3 * ttlMax]),
  stayChance: random.pick([0, 0.5]),
});

/**
 * Of 64 runs, four encode messages as threads do, two copy them, and four freeze them. The others share them.
 */
function copyingOf(seed: number): Copying {
  const at = seed % 64;
  if (at % 16 === 0) return "encoded";
  if (at % 32 === 3) return "plain";
  return at % 16 === 1 ? "frozen" : "shared";
}

function drawPlan(seed: number): Plan {
  const random = createRandom(seed, "plan");
  const calm = calmPlan(seed);
  const isRough = random.chance(0.6);
  const isSmall = random.chance(0.7);
  const rough = (chance: number): number => (isRough ? random.between(0, chance) : 0);
  const delayMax = random.pick([1, 3, 10, 40]);
  const thinkMax = random.pick([50, 200, 1000]);
  const ttlMax = random.pick([2000, 10_000]);
  const retention = random.pick([remembering(5, 3), remembering(20, 5), remembering(60, 30)]);
  return {
    ...calm,
    kind: "weather",
    regions: [random.pick([1, 3, 3, 3, 3, 5])],
    cluster: {
      ...calm.cluster,
      retention,
      digestEntries: random.pick([1, 16, 16, 100]),
    },
    // At the configured limits.
    clockError: calm.cluster.clockRateErrorMax,
    clockStepMs: calm.cluster.clockAllowanceMs,
    node: {
      ...calm.node,
      ...random.pick([calm.node, brisk]),
      appendEntriesMax: random.pick([1, 4, 64]),
      appendsInflightMax: random.pick([1, 4, 16]),
      snapshotEntries: isSmall ? random.pick([thinkMax < 200 ? 32 : 8, 64]) : 1000,
      trailingEntries: isSmall ? random.pick([0, 16]) : 200,
      // A snapshot consists mostly of stored results: about ten slices of them, or a few.
      sliceRecords: random.pick([20, 200]),
      inflightMax: random.pick([3, 1000, 1000]),
    },
    pace: { ...calm.pace, stallChance: rough(0.01), stallMax: 20, latenessMax: random.pick([1, 10]) },
    disk: { flushMin: 0.1, flushMax: random.pick([1, 5, 20]), stallChance: rough(0.05), stallMax: 100 },
    weather: {
      ...calm.weather,
      delayMax,
      tailChance: rough(0.02),
      tailMax: random.pick([100, 400]),
      lossChance: rough(0.05),
      repeatChance: rough(0.1),
      overtakeChance: rough(0.3),
      detectMax: random.pick([50, 1000]),
    },
    manners: { ...calm.manners, delayMax, lossChance: rough(0.05), ...echoes(random, ttlMax) },
    workload: {
      ...calm.workload,
      stateless: 1 + random.below(6),
      leased: random.below(4),
      repeating: random.pick([0, 0, 1, 2]),
      lateRenewalChance: random.pick([0, 0, 0.3]),
      watching: random.below(3),
      locks: 1 + random.below(8),
      ttlMin: random.pick([1000, 2000]),
      ttlMax,
      thinkMax,
      holdMax: random.pick([10, 300, 3000]),
      vanishChance: random.pick([0, 0.05, 0.2]),
    },
    unevenLogs: random.chance(0.3),
    copying: copyingOf(seed),
    // One in eight, among the even and among the odd seeds.
    coded: Math.floor(seed / 2) % 8 === 1,
    hasPrincipals: Math.floor(seed / 4) % 4 === 2,
    faults: random.shuffle(allFaults).slice(0, random.below(allFaults.length + 1)),
    triggers: random.shuffle(allTriggers).slice(0, 1 + random.below(allTriggers.length)),
    targetedFaults: random.shuffle(allTargetedFaults).slice(0, 1 + random.below(allTargetedFaults.length)),
    faultEveryMs: random.pick([300, 700, 2000, 6000]),
    faultMsMax: random.pick([1000, 3000, 8000]),
  };
}
