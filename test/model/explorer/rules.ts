// Checks every state of the explorer: by the rules that it shares with the simulator (test/model/sim/checkers/raft-rules.ts), and by
// those that need whole logs and tables. Each function takes a fact and the history, and returns the new history.

import type { Entry, LockToLease, RaftToLock, RequestResult } from "../../../src/actors/core/messages.ts";
import type { NodeId } from "../../../src/actors/core/scalars.ts";
import type { LeaseState } from "../../../src/actors/lease/state.ts";
import type { LockState } from "../../../src/actors/lock/state.ts";
import { countAhead } from "../../../src/actors/lock/table/queue-table.ts";
import { isQuorum, votersOf } from "../sim/checkers/electorate.ts";
import { check } from "../sim/checkers/observer.ts";
import {
  checkApplied,
  checkDeparture,
  checkOneLeader,
  checkOneVote,
  checkQuorumsMeet,
  isSameEntry,
  says,
} from "../sim/checkers/raft-rules.ts";
import type { History } from "./history.ts";
import { type Fact, type NodeState, raftOf } from "./node.ts";

/** Checks a message that leaves a node, and notes its vote. */
export function checkPromise(history: History, from: NodeId, sent: Extract<Fact, { type: "sent" }>): History {
  const { to, cargo, stored, lastIndex } = sent;
  if (cargo.type !== "raft") return history;
  const { message } = cargo;
  const isLeader = history.leaders[message.term] === from;
  const vote = checkDeparture({ from, to, message, stored, lastIndex, isLeader });
  if (vote === null) return history;
  const former = history.votes[vote.key];
  checkOneVote(vote, former);
  return former === undefined ? { ...history, votes: { ...history.votes, [vote.key]: vote.candidate } } : history;
}

/** Checks a node that leads. */
export function checkLeader(history: History, node: NodeState): History {
  const { role, term, log } = raftOf(node);
  if (role.type !== "leader") return history;
  const former = history.leaders[term];
  checkOneLeader(term, node.id, former);
  if (former !== undefined) return history;
  for (const [at, entry] of history.committed.entries()) {
    if (entry.term > term) break;
    const own = log.entries[at];
    check(
      own !== undefined && isSameEntry(own, entry),
      "a leader has every committed entry (Raft §5.4)",
      () => `${node.id} leads term ${term} without entry ${at + 1}: ${says(entry)} of term ${entry.term}`,
    );
  }
  return { ...history, leaders: { ...history.leaders, [term]: node.id } };
}

/** Entries that the lock actor receives are committed, and the same on every node. */
export function checkCommitted(history: History, node: NodeState, message: RaftToLock): History {
  if (message.type !== "apply") return history;
  const committed = [...history.committed];
  for (const entry of message.entries) {
    if (checkApplied(node.id, entry, committed)) committed.push(entry);
  }
  return committed.length === history.committed.length ? history : { ...history, committed };
}

/**
 * A committed entry stays on the disks of a quorum: of the members that its entry belongs to, or of later ones, because
 * a leader counts by the newest members in its log.
 */
export function checkDurable({ committed }: History, nodes: readonly NodeState[]): void {
  const newest = committed[committed.length - 1];
  if (newest === undefined) return;
  const index = committed.length;
  const holders = nodes.filter(({ disk }) => disk.entries[index - 1]?.term === newest.term);
  const isHolder = (node: NodeId): boolean => holders.some(({ id }) => id === node);
  const isHeld = holders.some(({ disk: { entries } }) => {
    const before = entries.slice(0, index).findLast(({ membership }) => membership !== undefined);
    return [before, ...entries.slice(index)].some(
      (entry) => entry?.membership !== undefined && isQuorum(votersOf(entry.membership), isHolder),
    );
  });
  check(
    isHeld,
    "a committed entry is durable on a quorum",
    () => `${says(newest)} at ${index} is on ${holders.map(({ id }) => id).join(" ") || "no disk"}`,
  );
}

/** Checks every change of the members in the log of a node. */
export function checkMemberships(node: NodeState): void {
  const { log, config } = raftOf(node);
  const { memberships } = log;
  for (const [at, { index, membership }] of memberships.entries()) {
    check(
      membership.level <= config.node.level,
      "the level rises only when all members are upgraded",
      () => `${node.id} has level ${config.node.level}, and level ${membership.level} in its log at ${index}`,
    );
    const former = memberships[at - 1]?.membership;
    if (former !== undefined) checkQuorumsMeet(`${node.id} at ${index}`, former, membership);
  }
}

/** If two logs have an entry with the same index and term, they are equal up to it (Raft §5.3). */
export function checkLogs(one: NodeState, other: NodeState): void {
  const a = raftOf(one).log.entries;
  const b = raftOf(other).log.entries;
  let agreed = Math.min(a.length, b.length);
  while (agreed > 0 && a[agreed - 1]?.term !== b[agreed - 1]?.term) agreed -= 1;
  for (let at = 0; at < agreed; at += 1) {
    const x = a[at] as Entry;
    const y = b[at] as Entry;
    check(
      isSameEntry(x, y),
      "logs that agree in an entry agree before it (Raft §5.3)",
      () => `${one.id} and ${other.id} at ${at + 1}: ${says(x)}, ${says(y)}`,
    );
  }
}

/** A read is released after its confirmation round. No later leader may have been elected before the read was sent. */
export function checkRead(
  history: History,
  node: NodeState,
  { message, term, applied }: { message: RaftToLock; term: number; applied: number },
): void {
  if (message.type !== "read") return;
  for (const query of message.queries) {
    if (query.type === "confirm") continue;
    const { requestId } = query;
    checkFloor(history, { node: node.id, requestId, term, what: "read" });
    const committed = history.clients.find(({ waiting }) => waiting?.requestId === requestId)?.waiting?.committedFloor;
    check(
      applied >= (committed ?? 0),
      "a read sees everything that was committed before it came",
      () => `${node.id} answers ${requestId} after entry ${applied}, and ${committed} were committed when it was sent`,
    );
  }
}

/** The same for renewals that the lease actor acknowledges. */
export function checkRenewals(history: History, node: NodeState, results: readonly RequestResult[]): void {
  const { leading } = node.actors.get("lease") as LeaseState;
  for (const { requestId, result } of results) {
    if (result.type !== "leaseRenewed") continue;
    checkFloor(history, { node: node.id, requestId, term: leading ?? 0, what: "renewal" });
  }
}

function checkFloor(
  { clients }: History,
  { node, requestId, term, what }: { node: NodeId; requestId: string; term: number; what: string },
): void {
  for (const { waiting } of clients) {
    if (waiting === null || waiting.requestId !== requestId) continue;
    check(
      term >= waiting.floor,
      `no ${what} is answered by a leader that was deposed before it came (thesis §6.4)`,
      () =>
        `${node} answers ${requestId} as leader of term ${term}; term ${waiting.floor} had a leader when it was sent`,
    );
  }
}

/** For exclusive locks only: a waiting request has a live lease and a blocker. */
export function checkQueues({ id, actors }: NodeState): void {
  const { table } = (actors.get("lock") ?? {}) as Partial<LockState>;
  if (table === undefined || table.waiters.size === 0) return;
  for (const waiter of table.waiters.values()) {
    const { requestId, lease, demands } = waiter;
    const isHindered = demands.some(({ lock }) => table.locks.has(lock) || countAhead(table, lock, waiter) > 0);
    check(isHindered, "a waiting request has a blocker", () => `${id}: ${requestId}`);
    check(
      table.leases.has(lease),
      "a waiting request has a live lease",
      () => `${id}: ${requestId} under lease ${lease}`,
    );
  }
}

/** When a replica ends a lease, no client may rely on it. */
export function checkEnded(history: History, message: LockToLease, now: number): History {
  if (message.type !== "changed") return history;
  let ended = history.ended;
  for (const change of message.changes) {
    if (change.type !== "ended" || ended[change.lease] !== undefined) continue;
    const { lease } = change;
    ended = { ...ended, [lease]: now };
    for (const [at, client] of history.clients.entries()) {
      const until = Math.max(
        client.lease?.id === lease ? client.lease.until : 0,
        ...client.holds.filter((hold) => hold.lease === lease && !hold.releasing).map((hold) => hold.until),
      );
      check(
        until <= now,
        "no lease ends early",
        () => `lease ${lease} ends at ${now}, client ${at + 1} relies on it until ${until}`,
      );
    }
  }
  return ended === history.ended ? history : { ...history, ended };
}
