// Scripted stories about requests that wait while leaders change, logs are replaced by snapshots, and nodes restart.
// They pass on the service as it ships.

import { type LeaseId, millis, type NodeId, wallTime } from "../../../../src/actors/core/scalars.ts";
import type { AcquireAll, Operation } from "../../../../src/actors/formats/operations.ts";
import { check } from "../checkers/observer.ts";
import { type Cluster, crash, diskOf, start } from "../machines/cluster.ts";
import { calmPlan, type QueueWork } from "../plans/plan.ts";
import {
  awaitLeader,
  awaitThat,
  begin,
  client,
  leaderOf,
  open,
  othersThan,
  pass,
  request,
  responseTo,
  send,
  take,
} from "../script.ts";
import { churn } from "./stories-raft.ts";

const holder = client("holder");
const [first, second] = [client("first"), client("second")];

const acquireJob = (who: { name: string }, lease: LeaseId, { wait = 0, delay = 0 } = {}): AcquireAll => ({
  type: "acquireAll",
  demands: [{ lock: "job", mode: "exclusive", permits: 1, limit: 0 }],
  owner: who.name,
  under: { lease },
  context: "",
  wait: millis(wait),
  priority: 0,
  delay: millis(delay),
  metadata: "",
  requestedAt: wallTime(0),
});

/** No other clients, but with the reference for queues. */
const queues: QueueWork = {
  waiting: 0,
  ruling: 0,
  looking: 0,
  watching: 0,
  locks: 1,
  waitMax: 0,
  thinkMax: 0,
  holdMax: 0,
  delayMax: 0,
  severalChance: 0,
  sharingChance: 0,
  priorityChance: 0,
  delayChance: 0,
  cancelChance: 0,
  repeatChance: 0,
  moreChance: 0,
  vanishChance: 0,
};

/** Clients whose attempts last as long as their requests may wait. */
const patient = (seed: number) => {
  const { manners } = calmPlan(seed);
  return { queues, manners: { ...manners, budgetMin: 60_000, budgetMax: 60_000 } };
};

const answeredWithin = (cluster: Cluster, what: string, sent: ReturnType<typeof send>): string => {
  awaitThat(cluster, `${what} gets its response`, 3000, () => sent.result !== undefined);
  return sent.result?.type ?? "nothing";
};

/**
 * Two requests wait, each at a follower, when the leader crashes. The next leader serves them in order, and both
 * clients get their responses without a retry.
 */
export function leaderDiesOverWaiters(seed: number): void {
  const cluster = begin(seed, patient(seed));
  const leader = leaderOf(cluster);
  const [here, there] = othersThan(cluster, leader) as [NodeId, NodeId];
  const lease = open(cluster, holder, 60_000);
  take(cluster, holder, acquireJob(holder, lease));
  const leases = [open(cluster, first, 60_000), open(cluster, second, 60_000)] as const;
  const one = send(cluster, first, { operation: acquireJob(first, leases[0], { wait: 50_000 }), at: here });
  pass(cluster, 200);
  const two = send(cluster, second, { operation: acquireJob(second, leases[1], { wait: 50_000 }), at: there });
  pass(cluster, 200);
  crash(cluster, leader);
  awaitLeader(cluster);
  pass(cluster, 500);
  const end = (ended: LeaseId): Operation => ({ type: "endLease", lease: ended });
  request(cluster, holder, end(lease), here);
  check(answeredWithin(cluster, "the first waiter", one) === "granted", "waiters are served in order", () => "first");
  check(two.result === undefined, "waiters are served in order", () => "second");
  request(cluster, first, end(leases[0]), here);
  check(answeredWithin(cluster, "the second waiter", two) === "granted", "waiters are served in order", () => "second");
}

/** A node restarts from a snapshot with a waiter and a lock-delay. Both must still time out. */
export function alarmsRestored(seed: number): void {
  const { node } = calmPlan(seed);
  const changes = { regions: [1], node: { ...node, snapshotEntries: 32, trailingEntries: 0, sliceRecords: 1000 } };
  const cluster = begin(seed, { ...patient(seed), ...changes });
  const [id] = cluster.ids as [NodeId];
  const lease = open(cluster, holder, 60_000);
  take(cluster, holder, acquireJob(holder, lease, { delay: 5000 }));
  const waits = open(cluster, first, 60_000);
  send(cluster, first, { operation: acquireJob(first, waits, { wait: 4000 }) });
  pass(cluster, 100);
  request(cluster, second, { type: "forceRelease", lock: "job", token: null, reason: "it must be" });
  const before = diskOf(cluster, id).snapshot?.position.index ?? 0;
  churn(cluster, 60);
  awaitThat(cluster, "a snapshot", 2000, () => (diskOf(cluster, id).snapshot?.position.index ?? 0) > before);
  crash(cluster, id);
  start(cluster, id);
  awaitLeader(cluster);
  pass(cluster, 7000);
  const again = send(cluster, second, { operation: acquireJob(second, open(cluster, second, 60_000)) });
  const result = responseTo(cluster, again);
  check(result?.type === "granted", "every alarm rings", () => JSON.stringify(result));
}
