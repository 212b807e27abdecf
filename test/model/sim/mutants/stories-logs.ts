// Scripted stories about logs that differ. They pass on the service as it ships, and fail on the mutants that refer to
// them.

import type { RaftMessage } from "../../../../src/actors/core/messages.ts";
import type { NodeId, Term } from "../../../../src/actors/core/scalars.ts";
import {
  type Cluster,
  crash,
  diskOf,
  goOn,
  nodeOf,
  requestTransfer,
  start,
  startAll,
  stop,
} from "../machines/cluster.ts";
import { holds } from "../machines/disk-contents.ts";
import { block, type Cargo, partition, unblockAll } from "../machines/network.ts";
import { post } from "../machines/node.ts";
import { calmPlan } from "../plans/plan.ts";
import { acquire, awaitLeader, awaitThat, begin, client, leaderOf, othersThan, pass, send, take } from "../script.ts";
import { churn } from "./stories-raft.ts";

const alice = client("alice");

const holdersOf = (cluster: Cluster, entry: { index: number; term: Term }): NodeId[] =>
  cluster.ids.filter((id) => holds(diskOf(cluster, id), entry));

interface Disagreement {
  readonly cluster: Cluster;
  /** The two nodes that hold an entry which no other node has. The first one led when it was written, and is down. */
  readonly first: NodeId;
  readonly second: NodeId;
  /** A later leader with an entry of its own at the same index. It is down. */
  readonly between: NodeId;
  readonly entry: { readonly index: number; readonly term: Term };
}

/** Five nodes, two of which have written different entries at the same index. */
function disagree(seed: number): Disagreement {
  const { node } = calmPlan(seed);
  const cluster = begin(seed, { regions: [5], node: { ...node, appendEntriesMax: 1 } });
  const { network, ledger } = cluster;
  const first = leaderOf(cluster);
  const [second, ...rest] = othersThan(cluster, first) as [NodeId, ...NodeId[]];
  partition(network, [first, second], rest);
  const entry = { index: ledger.committed.length + 1, term: [...ledger.leaders.keys()].at(-1) as Term };
  send(cluster, alice, { operation: acquire("job", "alice", 60_000), isNamed: false, at: first });
  awaitThat(cluster, "two nodes hold the entry", 400, () => holdersOf(cluster, entry).length === 2);
  crash(cluster, first);
  const between = awaitLeader(cluster);
  partition(network, [between], othersThan(cluster, between));
  pass(cluster, 50);
  crash(cluster, between);
  unblockAll(network);
  return { cluster, first, second, between, entry };
}

function awaitAll(cluster: Cluster): void {
  const { ids, ledger } = cluster;
  pass(cluster, 2000);
  awaitThat(cluster, "all nodes catch up", 8000, () =>
    ids.every((id) => ledger.handed.get(id) === ledger.committed.length),
  );
}

/**
 * Raft §5.4.2, Figure 8: an entry of an older term reaches a majority, and its leader crashes before an entry of its
 * own term does. The node with an entry of a term in between is elected, and must be able to replace the first entry.
 */
export function figureEight(seed: number): void {
  const { cluster, first, second, between, entry } = disagree(seed);
  const { network } = cluster;
  start(cluster, first);
  awaitThat(cluster, "a majority holds the entry", 20_000, () => holdersOf(cluster, entry).length === 3);
  const leader = leaderOf(cluster);
  for (const other of othersThan(cluster, leader)) block(network, leader, other);
  pass(cluster, 50);
  for (const id of [first, second]) crash(cluster, id);
  unblockAll(network);
  start(cluster, between);
  awaitLeader(cluster);
  startAll(cluster);
  awaitAll(cluster);
}

/** The log of a follower conflicts with that of its leader, and the entries of the follower are newer (thesis §3.5). */
export function newerConflict(seed: number): void {
  const { cluster, first, between, entry } = disagree(seed);
  start(cluster, first);
  awaitThat(cluster, "four nodes hold the entry", 20_000, () => holdersOf(cluster, entry).length === 4);
  start(cluster, between);
  awaitAll(cluster);
}

/**
 * A follower receives a snapshot because it was cut off. While its disk replaces the log, an older append request
 * arrives. Its entries must not be appended to a log that is about to be replaced (Raft §7).
 */
export function lateEntries(seed: number): void {
  const late: RaftMessage[] = [];
  let away: NodeId | null = null;
  const transmitted = (_from: NodeId, to: NodeId, cargo: Cargo): void => {
    if (to !== away || cargo.type !== "raft" || cargo.message.type !== "appendRequest") return;
    if (cargo.message.entries.length > 0 && late.length === 0) late.push(cargo.message);
  };
  const { node } = calmPlan(seed);
  const plan = { node: { ...node, snapshotEntries: 32, trailingEntries: 0, sliceRecords: 1000 } };
  const cluster = begin(seed, plan, { witnesses: [{ transmitted }] });
  const { network } = cluster;
  const leader = leaderOf(cluster);
  away = othersThan(cluster, leader)[0] as NodeId;
  partition(network, [away], othersThan(cluster, away));
  // After this time the leader keeps no entries for it.
  pass(cluster, 2000);
  churn(cluster, 60);
  pass(cluster, 1000);
  const disk = diskOf(cluster, away);
  Object.assign(disk.pace, { flushMin: 300, flushMax: 301 });
  unblockAll(network);
  const isInstalling = (): boolean => disk.flushing.some(({ type }) => type === "receiveChunk");
  awaitThat(cluster, "storage has received the snapshot", 5000, isInstalling);
  const message = late[0] as RaftMessage;
  post(nodeOf(cluster, away), "peers", "raft", { type: "received", from: leader, message });
  awaitAll(cluster);
}

/**
 * A leader that is cut off continues to write, so its log becomes the longest. What the others commit in the meantime
 * must survive a crash of their leader (Raft §5.4.1).
 */
export function longerLog(seed: number): void {
  const cluster = begin(seed);
  const { network } = cluster;
  const old = leaderOf(cluster);
  partition(network, [old], othersThan(cluster, old));
  for (let at = 0; at < 10; at += 1) {
    const operation = acquire(`job-${at}`, "alice", 60_000);
    send(cluster, client(`alice${at}`), { operation, isNamed: false, at: old });
    pass(cluster, 10);
  }
  const dead = awaitLeader(cluster);
  take(cluster, alice, acquire("another", "alice", 60_000), dead);
  pass(cluster, 1500);
  crash(cluster, dead);
  unblockAll(network);
  awaitLeader(cluster);
  startAll(cluster);
  awaitAll(cluster);
}

/**
 * A leader gives up a transfer. Its transferee has campaigned at once, but the requests arrive only after more entries
 * were committed (Raft §5.4.1).
 */
export function lateCampaign(seed: number): void {
  const transferees: NodeId[] = [];
  const voters = new Set<NodeId>();
  const transmitted = (_from: NodeId, to: NodeId, cargo: Cargo): void => {
    if (cargo.type !== "raft") return;
    if (cargo.message.type === "timeoutNow") transferees.push(to);
    if (cargo.message.type === "voteRequest" && cargo.message.transfer) voters.add(to);
  };
  const cluster = begin(seed, {}, { witnesses: [{ transmitted }] });
  const { network } = cluster;
  const leader = leaderOf(cluster);
  requestTransfer(cluster, leader);
  awaitThat(cluster, "a transferee is asked to campaign", 100, () => transferees.length > 0);
  const transferee = transferees[0] as NodeId;
  Object.assign(network.weather, { delayMin: 1040, delayMax: 1050, overtakeChance: 1 });
  awaitThat(cluster, "the transferee campaigns", 100, () => voters.size === 2);
  Object.assign(network.weather, cluster.plan.weather);
  partition(network, [transferee], [leader]);
  pass(cluster, 1004);
  const operation = acquire("job", "alice", 60_000);
  send(cluster, alice, { operation, isNamed: false, at: leader });
  pass(cluster, 500);
  unblockAll(network);
  pass(cluster, 5000);
}

/** The lock actor of a follower is blocked. Earlier entries and a later snapshot wait for it together. */
export function entriesMeetSnapshot(seed: number): void {
  const { node } = calmPlan(seed);
  const plan = { node: { ...node, snapshotEntries: 32, trailingEntries: 0, sliceRecords: 1000 } };
  const cluster = begin(seed, plan);
  const { network } = cluster;
  const away = othersThan(cluster, leaderOf(cluster))[0] as NodeId;
  stop(cluster, away, ["lock"]);
  churn(cluster, 4);
  pass(cluster, 200);
  partition(network, [away], othersThan(cluster, away));
  // After this time the leader keeps no entries for it.
  pass(cluster, 2000);
  churn(cluster, 60);
  pass(cluster, 1000);
  unblockAll(network);
  awaitThat(cluster, "the snapshot is installed", 5000, () => diskOf(cluster, away).snapshot !== null);
  pass(cluster, 500);
  goOn(cluster, away, ["lock"]);
  awaitAll(cluster);
}
