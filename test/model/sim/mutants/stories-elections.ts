// Scripted stories about votes, and about former leaders that do not know that they were replaced. They pass on the
// service as it ships, and fail on the mutants that refer to them.

import type { RaftMessage } from "../../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../../src/actors/core/scalars.ts";
import { check } from "../checkers/observer.ts";
import { crash, diskOf, goOn, nodeOf, startAll, stop } from "../machines/cluster.ts";
import { type Cargo, partition } from "../machines/network.ts";
import { post } from "../machines/node.ts";
import { acquireUnder, awaitLeader, begin, client, leaderOf, open, othersThan, pass, send, take } from "../script.ts";

const alice = client("alice");

/**
 * Leaders crash one after another. Whatever requests and responses follow, a vote that is on disk stays until the term
 * ends.
 */
export function voteStays(seed: number): void {
  const cluster = begin(seed);
  const votes = new Map<string, NodeId>();
  for (let round = 0; round < 6; round += 1) {
    const dead = leaderOf(cluster);
    crash(cluster, dead);
    for (let step = 0; step < 1500; step += 1) {
      pass(cluster, 1);
      for (const id of cluster.ids) {
        const { term, votedFor } = diskOf(cluster, id).hardState;
        if (votedFor === null) continue;
        const former = votes.get(`${id}/${term}`) ?? votedFor;
        check(
          former === votedFor,
          "the vote of a term is not changed",
          () => `${id} in ${term}: ${former}, ${votedFor}`,
        );
        votes.set(`${id}/${term}`, votedFor);
      }
    }
    startAll(cluster);
    pass(cluster, 1500);
  }
}

/**
 * A leader is cut off, but older responses of its followers continue to arrive. They confirm nothing about the present
 * (thesis §6.4).
 */
export function oldAnswers(seed: number): void {
  const results = new Map<NodeId, RaftMessage>();
  const transmitted = (from: NodeId, _to: NodeId, cargo: Cargo): void => {
    if (cargo.type === "raft" && cargo.message.type === "appendResponse") results.set(from, cargo.message);
  };
  const cluster = begin(seed, {}, { witnesses: [{ transmitted }] });
  const old = leaderOf(cluster);
  const lease = open(cluster, alice, 1000);
  take(cluster, alice, acquireUnder("job", "alice", lease));
  pass(cluster, 200);
  const late = [...results];
  partition(cluster.network, [old], othersThan(cluster, old));
  for (let at = 0; at < 30; at += 1) {
    pass(cluster, 100);
    send(cluster, alice, { operation: { type: "renewLease", lease }, isNamed: false, at: old });
    pass(cluster, 100);
    for (const [from, message] of late) {
      post(nodeOf(cluster, old), "peers", "raft", { type: "received", from, message });
    }
  }
}

/**
 * A leader is paused while another one is elected and opens a lease. The former leader does not know the lease, and
 * must not report it as unknown.
 */
export function unknownToTheOld(seed: number): void {
  const cluster = begin(seed);
  const old = leaderOf(cluster);
  stop(cluster, old);
  awaitLeader(cluster);
  pass(cluster, 500);
  const lease = open(cluster, alice, 60_000);
  for (let at = 0; at < 10; at += 1) {
    send(cluster, client(`alice${at}`), { operation: { type: "renewLease", lease }, isNamed: false, at: old });
  }
  pass(cluster, 50);
  goOn(cluster, old);
  pass(cluster, 4000);
}
