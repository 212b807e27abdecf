// Scripted stories about snapshots that meet a log which the leader does not expect. They pass on the service as it
// ships.

import type { Entry, LockToStorage } from "../../../../src/actors/core/messages.ts";
import { logIndex, type NodeId, type Term, term } from "../../../../src/actors/core/scalars.ts";
import { type Cluster, crash, diskOf, goOn, nodeOf, requestTransfer, start, stop } from "../machines/cluster.ts";
import { replaceDisk } from "../machines/disk.ts";
import { lastDurable } from "../machines/disk-contents.ts";
import { type Cargo, partition, unblockAll } from "../machines/network.ts";
import { post } from "../machines/node.ts";
import { runUntil } from "../machines/schedule.ts";
import { calmPlan } from "../plans/plan.ts";
import { acquire, awaitLeader, awaitThat, begin, client, leaderOf, othersThan, pass, send } from "../script.ts";
import { churn } from "./stories-raft.ts";

const smallLogs = (seed: number) => {
  const { node } = calmPlan(seed);
  return { node: { ...node, snapshotEntries: 32, trailingEntries: 0, sliceRecords: 1000 } };
};

function awaitAll(cluster: Cluster): void {
  const { ids, ledger } = cluster;
  pass(cluster, 2000);
  awaitThat(cluster, "all nodes catch up", 8000, () =>
    ids.every((id) => ledger.handed.get(id) === ledger.committed.length),
  );
}

/**
 * A follower has just installed a snapshot when an append request arrives that begins before the snapshot and ends
 * after it, as a leader with a longer log sends it. The follower skips what the snapshot contains, and appends the rest
 * completely (Raft §5.3, §7).
 */
export function entriesSpanSnapshot(seed: number): void {
  const sent = new Map<number, Entry>();
  const transmitted = (_from: NodeId, _to: NodeId, cargo: Cargo): void => {
    if (cargo.type !== "raft" || cargo.message.type !== "appendRequest") return;
    for (const entry of cargo.message.entries) sent.set(entry.index, entry);
  };
  const cluster = begin(seed, smallLogs(seed), { witnesses: [{ transmitted }] });
  const { network, ledger } = cluster;
  const leader = leaderOf(cluster);
  const away = othersThan(cluster, leader)[0] as NodeId;
  const disk = diskOf(cluster, away);
  partition(network, [away], othersThan(cluster, away));
  // After this time the leader keeps no entries for it.
  pass(cluster, 2000);
  churn(cluster, 60);
  pass(cluster, 1000);
  unblockAll(network);
  awaitThat(cluster, "the snapshot is installed", 5000, () => disk.snapshot !== null);
  partition(network, [away], othersThan(cluster, away));
  pass(cluster, 20);
  churn(cluster, 5);
  pass(cluster, 200);
  const from = lastDurable(disk).index - 4;
  const entries = Array.from({ length: 9 }, (_, at) => sent.get(from + 1 + at) as Entry);
  post(nodeOf(cluster, away), "peers", "raft", {
    type: "received",
    from: leader,
    message: {
      type: "appendRequest",
      term: [...ledger.leaders.keys()].at(-1) as Term,
      previousIndex: logIndex(from),
      previousTerm: sent.get(from)?.term as Term,
      entries,
      commitIndex: logIndex(from),
      round: 0,
      digest: null,
    },
  });
  const last = entries.at(-1)?.index as number;
  awaitThat(cluster, "the entries after the snapshot are appended", 200, () => lastDurable(disk).index >= last);
  unblockAll(network);
  awaitAll(cluster);
}

/**
 * A leader that was cut off has written more entries than the snapshot of its successors covers, and all of them
 * conflict. The snapshot must replace the log, however long it is (Raft §7).
 */
export function longTailMeetsSnapshot(seed: number): void {
  const cluster = begin(seed, smallLogs(seed));
  const { network } = cluster;
  const old = leaderOf(cluster);
  partition(network, [old], othersThan(cluster, old));
  for (let at = 0; at < 200; at += 1) {
    const operation = acquire(`job-${at}`, "alice", 60_000);
    send(cluster, client(`alice${at}`), { operation, isNamed: false, at: old });
  }
  awaitLeader(cluster);
  // After this time the leader keeps no entries for it.
  pass(cluster, 2000);
  churn(cluster, 60);
  pass(cluster, 500);
  unblockAll(network);
  awaitAll(cluster);
}

/**
 * A follower takes a snapshot when that of its leader is installed, which ends its own. It must be able to take
 * snapshots again afterwards, or its log grows without limit.
 */
export function snapshotMeetsOwn(seed: number): void {
  const taking = new Set<NodeId>();
  const said = (node: NodeId, from: string, to: string, message: unknown): void => {
    if (from === "lock" && to === "storage" && !(message as LockToStorage).slice.last) taking.add(node);
  };
  const { node } = smallLogs(seed);
  const cluster = begin(seed, { node: { ...node, sliceRecords: 2 } }, { witnesses: [{ said }] });
  const { network } = cluster;
  const away = othersThan(cluster, leaderOf(cluster))[0] as NodeId;
  const disk = diskOf(cluster, away);
  for (let at = 0; !taking.has(away); at += 1) {
    send(cluster, client(`alice${at}`), { operation: acquire(`job-${at}`, "alice", 60_000) });
    runUntil(cluster.timetable, cluster.timetable.now + 20, () => taking.has(away));
  }
  stop(cluster, away, ["lock"]);
  partition(network, [away], othersThan(cluster, away));
  // After this time the leader keeps no entries for it.
  pass(cluster, 2000);
  churn(cluster, 60);
  unblockAll(network);
  awaitThat(cluster, "the leader's snapshot is installed", 8000, () => disk.snapshot !== null);
  const installed = disk.snapshot?.position.index ?? 0;
  goOn(cluster, away, ["lock"]);
  churn(cluster, 60);
  awaitThat(cluster, "the node takes a snapshot again", 8000, () => (disk.snapshot?.position.index ?? 0) > installed);
}

/**
 * A follower has acknowledged an entry that is not yet on the slow disk of its leader, and loses its disk. Once the
 * leader knows this, it must not commit the entry until the follower has it again.
 */
export function diskLost(seed: number): void {
  let isHeard = false;
  const transmitted = (from: NodeId, _to: NodeId, cargo: Cargo): void => {
    const message = cargo.type === "raft" ? cargo.message : null;
    isHeard ||= from === near && message?.type === "appendResponse" && message.matchIndex === null;
  };
  let near: NodeId | null = null;
  const cluster = begin(seed, {}, { witnesses: [{ transmitted }] });
  const leader = leaderOf(cluster);
  const [loser, far] = othersThan(cluster, leader) as [NodeId, NodeId];
  const disk = diskOf(cluster, loser);
  partition(cluster.network, [far], [leader, loser]);
  Object.assign(diskOf(cluster, leader).pace, { flushMin: 700, flushMax: 700 });
  const before = lastDurable(disk).index;
  send(cluster, client("alice"), { operation: acquire("job", "alice", 60_000), at: leader });
  awaitThat(cluster, "the follower has the entry", 500, () => lastDurable(disk).index > before);
  pass(cluster, 20);
  crash(cluster, loser);
  replaceDisk(disk);
  start(cluster, loser);
  near = loser;
  awaitThat(cluster, "the leader learns that the entry is lost", 500, () => isHeard);
  Object.assign(disk.pace, { flushMin: 1500, flushMax: 1500 });
  pass(cluster, 2000);
  for (const id of cluster.ids) Object.assign(diskOf(cluster, id).pace, cluster.plan.disk);
  unblockAll(cluster.network);
  awaitAll(cluster);
}

/**
 * A response of a follower from an earlier term arrives late. The entry that it acknowledges has been replaced, and the
 * leader must not count the response for the new entry.
 */
export function lateResponse(seed: number): void {
  const cluster = begin(seed);
  const { network, ledger } = cluster;
  requestTransfer(cluster, leaderOf(cluster));
  const leader = awaitLeader(cluster);
  pass(cluster, 500);
  const others = othersThan(cluster, leader);
  partition(network, [leader], others);
  const index = lastDurable(diskOf(cluster, leader)).index + 1;
  send(cluster, client("alice"), { operation: acquire("job", "alice", 60_000), at: leader });
  awaitThat(cluster, "the leader has written an entry", 200, () => lastDurable(diskOf(cluster, leader)).index >= index);
  post(nodeOf(cluster, leader), "peers", "raft", {
    type: "received",
    from: others[0] as NodeId,
    message: {
      type: "appendResponse",
      term: term(([...ledger.leaders.keys()].at(-1) as Term) - 1),
      round: 0,
      canLead: true,
      matchIndex: logIndex(index),
      conflictTerm: term(0),
      conflictIndex: logIndex(0),
    },
  });
  pass(cluster, 50);
  unblockAll(network);
  awaitAll(cluster);
}
