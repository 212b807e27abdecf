// Plans that each concentrate on a kind of conflict that random faults seldom cause: leaders that are replaced during
// an operation, votes and crashes, renewals and expiries, retries and results, and the snapshots and logs of two
// leaders.

import { millis } from "../../../../src/actors/core/scalars.ts";
import { brisk, type Plan, remembering } from "./plan-shape.ts";
import type { Random } from "./random.ts";

export interface Conflict {
  readonly name: string;
  /** The parts of the plan that replace what was drawn. */
  readonly shape: (drawn: Plan, random: Random) => Partial<Plan>;
}

const quick = { retryMs: millis(100), inflightMax: 1000 };

/** Fast elections, short faults, and busy clients. */
function scramble(drawn: Plan, random: Random): Partial<Plan> {
  return {
    regions: [random.pick([3, 5])],
    node: { ...drawn.node, ...brisk, ...quick },
    workload: { ...drawn.workload, stateless: 4, thinkMax: 100, holdMax: 50 },
    manners: { ...drawn.manners, delayMax: 3, budgetMin: 300, budgetMax: 1000 },
    weather: { ...drawn.weather, delayMax: random.pick([1, 10, 30]), detectMax: 50 },
    faultEveryMs: random.pick([100, 200, 400]),
    faultMsMax: random.pick([400, 800, 1500]),
  };
}

const rivals: Conflict["shape"] = (drawn, random) => ({
  ...scramble(drawn, random),
  faults: ["partition", "crash", "oneWay", "pause", "flap"],
});

/**
 * Leaders are cut off or crash when they have just appended an entry or won an election, and soon return. So logs
 * differ in several terms, and new leaders replicate old entries (Raft, Figure 8).
 */
const cutOffs: Conflict["shape"] = (drawn, random) => {
  const base = scramble(drawn, random);
  return {
    ...base,
    node: { ...drawn.node, ...brisk, ...quick, appendEntriesMax: 1, appendsInflightMax: random.pick([1, 4]) },
    faults: ["targeted"],
    triggers: ["appending", "leading"],
    targetedFaults: ["crash", "blink", "cutOff", "mute"],
    faultEveryMs: random.pick([60, 120, 250]),
    faultMsMax: random.pick([300, 600, 1200]),
  };
};

/** Candidates and voters crash between a vote and its flush, and restart at once. Elections collide. */
const votes: Conflict["shape"] = (drawn, random) => ({
  ...scramble(drawn, random),
  regions: [random.pick([3, 5, 5])],
  node: { ...drawn.node, ...brisk, ...quick, electionMsMax: millis(160) },
  weather: { ...drawn.weather, delayMax: 10, tailChance: 0.2, tailMax: 300, overtakeChance: 0.5, repeatChance: 0.3 },
  faults: ["targeted", "crash"],
  triggers: ["voting", "campaigning", "leading"],
  targetedFaults: ["blink", "blink", "crash", "mute", "cutOff"],
  faultEveryMs: random.pick([50, 100]),
  faultMsMax: 500,
});

/** Continuous leadership transfers while messages inside the nodes are slow. */
const relays: Conflict["shape"] = (drawn, random) => ({
  ...scramble(drawn, random),
  pace: { ...drawn.pace, stallChance: 0.2, stallMax: 30 },
  weather: { ...drawn.weather, delayMax: 1, detectMax: 50 },
  disk: { ...drawn.disk, flushMax: 1 },
  workload: { ...drawn.workload, watching: 4, leased: 3, thinkMax: 20, holdMax: 20 },
  faults: ["transferLeadership", "transferLeadership", "transferLeadership", "stall", "targeted"],
  triggers: ["transferring", "leading"],
  faultEveryMs: random.pick([20, 50]),
  faultMsMax: 400,
});

/** The shortest leases, renewed and retried about when they expire, on slow disks. */
const deadlines: Conflict["shape"] = (drawn, random) => ({
  disk: { ...drawn.disk, flushMin: 5, flushMax: random.pick([20, 60, 100]) },
  workload: {
    ...drawn.workload,
    stateless: 1,
    leased: 4,
    repeating: 4,
    locks: 12,
    ttlMin: 1000,
    ttlMax: 1000,
    thinkMax: 100,
    vanishChance: 0.3,
    lateRenewalChance: 0.6,
  },
  faults: random.pick([[], ["slowDisk", "slowDisks"], ["targeted"], ["transferLeadership", "pause", "stall"]] as const),
  triggers: ["expiring", "renewing", "granting"],
  faultEveryMs: 2000,
  faultMsMax: 1500,
});

/** Requests that are retried at the same node while its threads are blocked, and long afterwards. */
const repeats: Conflict["shape"] = (drawn, random) => ({
  regions: [3],
  // One entry per round trip would not even carry the retries.
  node: { ...drawn.node, appendEntriesMax: 64, appendsInflightMax: 4 },
  manners: {
    ...drawn.manners,
    budgetMin: 100,
    budgetMax: 500,
    echoChance: 0.3,
    echoMax: random.pick([500, 3000, 9000]),
    stayChance: 0.8,
    lossChance: 0.1,
  },
  workload: { ...drawn.workload, repeating: 3, ttlMin: 1000, ttlMax: 3000, vanishChance: 0.4, locks: 8, thinkMax: 100 },
  faults: ["stall", "slowLink", "unreachable"],
  faultEveryMs: 300,
  faultMsMax: 1500,
});

/** Leaders that keep different amounts of log, slow disks, and followers that are always behind. */
const transfers: Conflict["shape"] = (drawn, random) => ({
  ...scramble(drawn, random),
  node: {
    ...drawn.node,
    ...brisk,
    ...quick,
    snapshotEntries: 16,
    trailingEntries: random.pick([0, 4]),
    sliceRecords: 8,
    appendEntriesMax: random.pick([1, 4]),
  },
  cluster: { ...drawn.cluster, retention: remembering(5, 3) },
  unevenLogs: true,
  disk: { ...drawn.disk, flushMin: 2, flushMax: random.pick([20, 60]), stallChance: 0.1, stallMax: 200 },
  weather: { ...drawn.weather, delayMax: 3, detectMax: 50, overtakeChance: 0.3, repeatChance: 0.2 },
  faults: ["targeted", "crash", "partition", "transferLeadership"],
  triggers: ["installing", "restoring", "saving", "leading"],
  faultEveryMs: random.pick([150, 400]),
  faultMsMax: random.pick([800, 1500]),
});

/** Every clock has the highest allowed error, leases are long, and there are no other faults. */
const bounds: Conflict["shape"] = (drawn, random) => ({
  regions: [3],
  clocksAtBound: true,
  pace: { ...drawn.pace, stallChance: 0, latenessMax: 0 },
  disk: { flushMin: 0.1, flushMax: 1, stallChance: 0, stallMax: 0 },
  weather: { ...drawn.weather, delayMax: 1, tailChance: 0, lossChance: 0 },
  manners: { ...drawn.manners, delayMax: random.pick([1, 1, 300]), lossChance: 0, echoChance: 0 },
  workload: {
    ...drawn.workload,
    leased: 3,
    repeating: 2,
    locks: 12,
    ttlMin: 15_000,
    ttlMax: 30_000,
    thinkMax: 500,
    vanishChance: 0.5,
    lateRenewalChance: 0,
  },
  faultyMs: 60_000,
  faults: random.pick([[], ["transferLeadership"]] as const),
  faultEveryMs: 10_000,
});

/**
 * The clients and gateway actors of a node are blocked when a response is about to arrive there, for longer than
 * clients wait. The clients retry at this node and at others, so the old response, the retry and the deadline wait
 * there together. Clients that are granted a lock keep it to the end.
 */
const stalledGateways: Conflict["shape"] = (drawn, random) => ({
  regions: [random.pick([1, 3, 3])],
  node: { ...drawn.node, ...brisk, retryMs: millis(random.pick([100, 5000])), inflightMax: 1000, appendEntriesMax: 64 },
  pace: { ...drawn.pace, stallChance: 0 },
  disk: { ...drawn.disk, flushMax: 1, stallChance: 0 },
  weather: { ...drawn.weather, delayMax: 3, tailChance: 0, lossChance: 0 },
  manners: {
    ...drawn.manners,
    delayMax: 3,
    lossChance: 0,
    echoChance: 0,
    stayChance: 0.5,
    budgetMin: 100,
    budgetMax: random.pick([150, 300]),
  },
  workload: {
    ...drawn.workload,
    stateless: 4,
    leased: 1,
    repeating: 4,
    watching: 0,
    locks: 20,
    ttlMin: 1000,
    ttlMax: 1200,
    thinkMax: 200,
    vanishChance: 0.8,
    namelessChance: 0,
  },
  faults: ["targeted"],
  triggers: ["granting"],
  targetedFaults: ["stallGateway"],
  faultEveryMs: random.pick([150, 400]),
  faultMsMax: random.pick([500, 900]),
});

/**
 * One follower is always behind, its disk is slow, and the network delays messages. Requests that were sent before a
 * snapshot arrive while storage replaces the log.
 */
const installs: Conflict["shape"] = (drawn, random) => ({
  regions: [random.pick([3, 3, 5])],
  node: {
    ...drawn.node,
    ...quick,
    electionMsMin: millis(500),
    electionMsMax: millis(1000),
    heartbeatMs: millis(30),
    appendEntriesMax: random.pick([1, 4]),
    appendsInflightMax: 16,
    snapshotEntries: 8,
    trailingEntries: 0,
    sliceRecords: 1000,
  },
  cluster: { ...drawn.cluster, retention: remembering(5, 3) },
  unevenLogs: random.chance(0.3),
  pace: { ...drawn.pace, stallChance: 0 },
  disk: { ...drawn.disk, flushMin: 5, flushMax: random.pick([20, 60]), stallChance: 0.2, stallMax: 300 },
  weather: {
    ...drawn.weather,
    delayMax: 3,
    tailChance: random.pick([0.1, 0.3]),
    tailMax: random.pick([200, 600]),
    lossChance: 0.1,
    overtakeChance: 0.9,
    detectMax: 50,
  },
  workload: { ...drawn.workload, stateless: 6, thinkMax: 30, holdMax: 10 },
  faults: ["flap", "slowLink", "slowDisk"],
  faultEveryMs: random.pick([150, 400]),
  faultMsMax: random.pick([400, 800]),
});

/** Disks that fail, fill up, damage data or are slow. */
const disks: Conflict["shape"] = (drawn, random) => ({
  regions: [random.pick([3, 3, 5])],
  disk: { ...drawn.disk, stallChance: 0.05, stallMax: 300 },
  faults: ["failedFlush", "fullDisk", "bitRot", "slowDisk", "slowDisks", "crash", "crashAll", "targeted"],
  triggers: ["anyMessage", "appending", "saving", "restoring"],
  targetedFaults: ["blink", "crash"],
  faultEveryMs: random.pick([300, 1000]),
});

export const conflicts: readonly Conflict[] = [
  { name: "rivals", shape: rivals },
  { name: "cutOffs", shape: cutOffs },
  { name: "votes", shape: votes },
  { name: "relays", shape: relays },
  { name: "deadlines", shape: deadlines },
  { name: "repeats", shape: repeats },
  { name: "transfers", shape: transfers },
  { name: "bounds", shape: bounds },
  { name: "disks", shape: disks },
  { name: "stalledGateways", shape: stalledGateways },
  { name: "installs", shape: installs },
];
