// Scripted stories in which whole nodes are paused, so that their timers are late. They pass on the service as it ships,
// and fail on the mutants that refer to them.

import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import { check } from "../checkers/observer.ts";
import { type Cluster, crash, goOn, nodeOf, startAll, stop } from "../machines/cluster.ts";
import { block } from "../machines/network.ts";
import { acquire, awaitLeader, awaitThat, begin, client, leaderOf, othersThan, pass, take } from "../script.ts";

const alice = client("alice");

const roleOf = (cluster: Cluster, id: NodeId): unknown => nodeOf(cluster, id).actors.get("raft")?.inspect?.().role;

/** Pauses these nodes for `span`. They resume in the given order, 20 ms apart. */
function pauseFor(cluster: Cluster, ids: readonly NodeId[], span: number): void {
  for (const id of ids) stop(cluster, id);
  pass(cluster, span);
  for (const id of ids) {
    goOn(cluster, id);
    pass(cluster, 20);
  }
}

/** The host of all nodes is suspended several times. The leader resumes first or last. */
export function allPaused(seed: number): void {
  const cluster = begin(seed);
  const leader = leaderOf(cluster);
  const followers = othersThan(cluster, leader);
  const terms = cluster.ledger.leaders.size;
  for (const span of [1_200, 4_000, 60_000]) {
    for (const order of [
      [leader, ...followers],
      [...followers, leader],
    ]) {
      pauseFor(cluster, order, span);
      take(cluster, alice, acquire(`${span}/${order[0]}`, "alice", 1_000), leader);
      pass(cluster, 1_000);
      check(cluster.ledger.leaders.size === terms, "a pause of all nodes causes no election", () => `after ${span} ms`);
    }
  }
}

/**
 * A leader hears nobody, and is paused again and again. Its heartbeats keep the followers from electing another one. In
 * the second round, timers that are on time follow each late one.
 */
export function lateLeader(seed: number): void {
  for (const runningMs of [0, 120]) {
    const cluster = begin(seed);
    const leader = leaderOf(cluster);
    for (const id of othersThan(cluster, leader)) block(cluster.network, id, leader);
    const until = cluster.timetable.now + 2_000;
    while (cluster.timetable.now < until && roleOf(cluster, leader) === "leader") {
      pauseFor(cluster, [leader], 250);
      pass(cluster, runningMs);
    }
    check(roleOf(cluster, leader) !== "leader", "a leader with late timers steps down", () => `${leader} leads`);
  }
}

/** The leader crashes, and the others run only for moments between their pauses. */
export function lateFollowers(seed: number): void {
  const cluster = begin(seed);
  const dead = leaderOf(cluster);
  crash(cluster, dead);
  for (let round = 0; round < 2; round += 1) pauseFor(cluster, othersThan(cluster, dead), 1_500);
  pass(cluster, 100);
  check(leaderOf(cluster) !== dead, "followers with late timers elect a leader", () => "none after the second pause");
}

/** A pause delays no later failover. If the leader dies during the pause, its followers wait one short timeout. */
export function failoverAfterPause(seed: number): void {
  const cluster = begin(seed);
  const { electionMsMin, electionMsMax } = cluster.plan.node;
  const failOver = (dead: NodeId, span: number): void => {
    const hasCampaigned = (): boolean => othersThan(cluster, dead).some((id) => roleOf(cluster, id) !== "follower");
    awaitThat(cluster, "a follower campaigns after one election timeout", span + 20, hasCampaigned);
    awaitLeader(cluster);
    startAll(cluster);
    pass(cluster, 2_000);
  };
  for (let round = 0; round < 4; round += 1) {
    pauseFor(cluster, cluster.ids, 4_000);
    pass(cluster, 200);
    crash(cluster, leaderOf(cluster));
    failOver(leaderOf(cluster), electionMsMax);
  }
  const dead = leaderOf(cluster);
  crash(cluster, dead);
  pauseFor(cluster, othersThan(cluster, dead), 4_000);
  failOver(dead, electionMsMin - 20);
}
