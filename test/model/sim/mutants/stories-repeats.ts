// Scripted stories about requests that are retried because their response was lost, and about restored lock tables.
// They pass on the service as it ships, and fail on the mutants that refer to them.

import { millis, type NodeId } from "../../../../src/actors/core/scalars.ts";
import { check } from "../checkers/observer.ts";
import { type Cluster, crash, diskOf, requestTransfer, start } from "../machines/cluster.ts";
import { slowDown } from "../machines/network.ts";
import { calmPlan } from "../plans/plan.ts";
import {
  acquire,
  acquireUnder,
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
  type SentRequest,
  send,
  take,
} from "../script.ts";
import { churn } from "./stories-raft.ts";

const alice = client("alice");

const setBudget = (cluster: Cluster, budget: number): void =>
  void Object.assign(cluster.crowd.manners, { budgetMin: budget, budgetMax: budget });

/** Sends a request to `at`. Its response is lost once it is committed. */
function loseAnswer(cluster: Cluster, operation: Parameters<typeof request>[2], at: NodeId): SentRequest {
  const before = cluster.ledger.committed.length;
  const sent = send(cluster, alice, { operation, at });
  awaitThat(cluster, "it is committed", 2000, () => cluster.ledger.committed.length > before);
  cluster.crowd.unreachable.add(at);
  return sent;
}

/**
 * A retry arrives shortly before the lease of its first grant would end, and the disks are slow: the expiry is proposed
 * before the retry is applied.
 */
function repeatNearTheEnd(operation: Parameters<typeof request>[2]) {
  return (seed: number): void => {
    const cluster = begin(seed);
    setBudget(cluster, 700);
    const sent = loseAnswer(cluster, operation, othersThan(cluster, leaderOf(cluster))[0] as NodeId);
    pass(cluster, 20);
    for (const id of cluster.ids) Object.assign(diskOf(cluster, id).pace, { flushMin: 150, flushMax: 151 });
    setBudget(cluster, 3000);
    const result = responseTo(cluster, sent);
    check(
      result?.type === "granted" || result?.type === "leaseOpened",
      "a retry after a lost response gets a response",
      () => JSON.stringify(result),
    );
    awaitThat(cluster, "the lease ends", 8000, () => cluster.beliefs.ended.has(result.lease));
  };
}

export const acquireRepeated = repeatNearTheEnd(acquire("job", "alice", 1000));
export const openingRepeated = repeatNearTheEnd({ type: "openLease", owner: "alice", ttl: millis(1000) });

/**
 * The response to a forwarded request takes long to return to the node that forwarded it. In the meantime a retry
 * arrives there from a client that has lost its connection. Its grant must not be older than the retry.
 */
export function joinedLate(seed: number): void {
  const { node } = calmPlan(seed);
  const cluster = begin(seed, { node: { ...node, retryMs: millis(10_000) } });
  const leader = leaderOf(cluster);
  const [far] = othersThan(cluster, leader) as [NodeId];
  slowDown(cluster.network, leader, far, 1500);
  // The follower loses its leader, and finds it again.
  pass(cluster, 4000);
  check(leaderOf(cluster) === leader, "no node deposes a healthy leader", () => leader);
  setBudget(cluster, 10_000);
  const operation = acquire("job", "alice", 2000);
  const first = send(cluster, alice, { operation, at: far });
  pass(cluster, 1400);
  const second = send(cluster, alice, { operation, at: far, repeats: first.request });
  for (const sent of [first, second]) {
    const result = responseTo(cluster, sent);
    check(result?.type === "granted", "a retry that joins a pending request gets a response", () =>
      JSON.stringify(result),
    );
  }
  pass(cluster, 3000);
}

/** A forwarded request is in the log of the leader, which crashes. No other leader is elected. */
export function leaderLostAfterWrite(seed: number): void {
  const cluster = begin(seed);
  const leader = leaderOf(cluster);
  const [at, other] = othersThan(cluster, leader) as [NodeId, NodeId];
  setBudget(cluster, 3000);
  crash(cluster, other);
  const sent = send(cluster, alice, { operation: acquire("job", "alice", 10_000), isNamed: false, at });
  const isWritten = (): boolean => diskOf(cluster, leader).entries.some(({ command }) => command.type === "write");
  awaitThat(cluster, "it is written", 2000, isWritten);
  crash(cluster, leader);
  responseTo(cluster, sent);
}

/** A renewal arrives while the expiry of its lease is being written. If it is acknowledged, the lease must not end. */
export function renewalMeetsExpiry(seed: number): void {
  let isProposed = false;
  const said = (_node: NodeId, from: string, to: string, message: unknown): void => {
    isProposed ||= from === "lease" && to === "raft" && (message as { type: string }).type === "propose";
  };
  const cluster = begin(seed, {}, { witnesses: [{ said }] });
  const leader = leaderOf(cluster);
  const lease = open(cluster, alice, 1000);
  for (const id of cluster.ids) Object.assign(diskOf(cluster, id).pace, { flushMin: 200, flushMax: 201 });
  awaitThat(cluster, "an expiry is proposed", 3000, () => isProposed);
  const sent = send(cluster, alice, { operation: { type: "renewLease", lease }, isNamed: false, at: leader });
  const result = responseTo(cluster, sent);
  pass(cluster, 600);
  const isKept = result?.type !== "leaseRenewed" || !cluster.beliefs.ended.has(lease);
  check(isKept, "a renewed lease does not end", () => JSON.stringify(result));
}

/** A lease is renewed, and then the leadership is transferred. The next leader does not know of the renewal. */
export function fullSpan(seed: number): void {
  const cluster = begin(seed);
  const lease = open(cluster, alice, 3000);
  pass(cluster, 2000);
  request(cluster, alice, { type: "renewLease", lease });
  requestTransfer(cluster, leaderOf(cluster));
  awaitLeader(cluster);
  awaitThat(cluster, "the lease ends", 5000, () => cluster.beliefs.ended.has(lease));
}

/** Every node restarts from a snapshot of a table with records of every kind. */
export function everythingRestored(seed: number): void {
  const { cluster: whole, node } = calmPlan(seed);
  const plan = {
    cluster: { ...whole, digestEntries: 1 },
    node: { ...node, snapshotEntries: 16, trailingEntries: 0 },
  };
  const cluster = begin(seed, plan);
  setBudget(cluster, 300);
  const sent = loseAnswer(
    cluster,
    acquire("job", "alice", 60_000),
    othersThan(cluster, leaderOf(cluster))[0] as NodeId,
  );
  responseTo(cluster, sent);
  cluster.crowd.unreachable.clear();
  setBudget(cluster, 3000);
  take(cluster, alice, acquireUnder("other", "alice", open(cluster, alice, 60_000)));
  for (const id of cluster.ids) {
    churn(cluster, 12);
    pass(cluster, 500);
    const isLeader = id === leaderOf(cluster);
    crash(cluster, id);
    if (isLeader) awaitLeader(cluster);
    start(cluster, id);
    pass(cluster, 1500);
    open(cluster, alice, 60_000);
  }
  churn(cluster, 5);
  pass(cluster, 1000);
}
