// Scripted stories in which single actors stall. They pass on the service as it ships, and fail on the mutants that
// refer to them.

import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import { check } from "../checkers/observer.ts";
import { beginWork } from "../clients/workload.ts";
import { type Cluster, crash, goOn, nodeOf, stop } from "../machines/cluster.ts";
import { post } from "../machines/node.ts";
import { superviseAll } from "../machines/supervisor.ts";
import {
  acquire,
  awaitLeader,
  awaitThat,
  begin,
  client,
  leaderOf,
  open,
  othersThan,
  pass,
  request,
  take,
} from "../script.ts";

const alice = client("alice");

function settled(seed: number): Cluster {
  const cluster = begin(seed);
  superviseAll(cluster);
  pass(cluster, 5_000);
  return cluster;
}

function awaitSuccessor(cluster: Cluster): void {
  const hung = leaderOf(cluster);
  awaitThat(cluster, "a leader with a stalled actor is replaced", 2_400, () => leaderOf(cluster) !== hung);
}

function checkStable(cluster: Cluster, play: () => void): void {
  const terms = cluster.ledger.leaders.size;
  play();
  pass(cluster, 3_000);
  check(cluster.ledger.leaders.size === terms, "the leadership does not bounce", () => `${leaderOf(cluster)} leads`);
}

/** Under load, each leader in turn loses one actor. */
export function actorHangs(seed: number): void {
  const cluster = settled(seed);
  beginWork(cluster);
  for (const actor of ["lock", "lease", "gateway", "clients"] as const) {
    const [hung, lease] = [leaderOf(cluster), open(cluster, alice, 10_000)];
    stop(cluster, hung, [actor]);
    awaitSuccessor(cluster);
    const result = request(cluster, alice, { type: "renewLease", lease }, leaderOf(cluster));
    check(result?.type === "leaseRenewed", "the successor renews the lease", () => JSON.stringify(result));
    checkStable(cluster, () => goOn(cluster, hung, [actor]));
    take(cluster, alice, acquire(actor, "alice", 10_000), hung);
  }
}

export function hangBesideImpairedVoters(seed: number): void {
  const cluster = settled(seed);
  for (const id of cluster.ids)
    post(nodeOf(cluster, id), "gateway", "raft", { type: "limit", limit: "lock-table-full", isReached: true });
  stop(cluster, leaderOf(cluster), ["lock"]);
  awaitSuccessor(cluster);
}

export function followerHangs(seed: number): void {
  const cluster = settled(seed);
  const followers = othersThan(cluster, leaderOf(cluster));
  for (const id of followers) stop(cluster, id, ["lease"]);
  pass(cluster, 3_500);
  checkStable(cluster, () => crash(cluster, leaderOf(cluster)));
  goOn(cluster, followers[0] as NodeId, ["lease"]);
  check(awaitLeader(cluster) === followers[0], "a node with a stalled actor votes", () => leaderOf(cluster));
}

/** The same work blocks every lock table, and that of the leader for a little longer. */
export function allHang(seed: number): void {
  const cluster = settled(seed);
  const leader = leaderOf(cluster);
  for (const span of [500, 2_100, 8_000]) {
    checkStable(cluster, () => {
      for (const id of cluster.ids) stop(cluster, id, ["lock"]);
      pass(cluster, span);
      for (const id of othersThan(cluster, leader)) goOn(cluster, id, ["lock"]);
      pass(cluster, 800);
      goOn(cluster, leader, ["lock"]);
    });
  }
  take(cluster, alice, acquire("afterwards", "alice", 10_000));
}

export function slowTakeOver(seed: number): void {
  const cluster = settled(seed);
  crash(cluster, leaderOf(cluster));
  const leader = awaitLeader(cluster);
  checkStable(cluster, () => {
    stop(cluster, leader, ["gateway"]);
    pass(cluster, 4_500);
    goOn(cluster, leader, ["gateway"]);
  });
}
