// The rules of Raft and of the lock table, checked after every event against messages and disks, never against the
// state of an actor. raft-rules.ts has those that the explorer shares, and client-view.ts checks the responses
// to clients.

import type {
  ActorName,
  Entry,
  LockToLease,
  LockToRaft,
  RaftMessage,
  RaftToLease,
  RaftToLock,
  RaftToStorage,
  StorageToRaft,
} from "../../../../src/actors/core/messages.ts";
import { type NodeId, type Term, term } from "../../../../src/actors/core/scalars.ts";
import { type Beliefs, noteAnswer, noteAsked, noteCommitted, noteEnded } from "../clients/client-view.ts";
import type { ClientWitness } from "../clients/clients.ts";
import type { Disk } from "../machines/disk.ts";
import { type DiskContents, holds, lastDurable } from "../machines/disk-contents.ts";
import type { Cargo } from "../machines/network.ts";
import { type Electorate, isQuorum } from "./electorate.ts";
import type { MemberLog } from "./member-log.ts";
import { check, type Witness } from "./observer.ts";
import { checkApplied, checkDeparture, checkOneLeader, checkOneVote, isSameEntry, says } from "./raft-rules.ts";

export interface Ledger {
  readonly disks: ReadonlyMap<NodeId, Disk>;
  /** The disks that members have lost. What they have acknowledged still counts. */
  readonly lostDisks: { readonly node: NodeId; readonly contents: DiskContents }[];
  readonly electorate: Electorate;
  readonly members: MemberLog;
  readonly beliefs: Beliefs;
  readonly leaders: Map<Term, NodeId>;
  /** The candidate that each node has voted for, by `node/term`. */
  readonly votes: Map<string, NodeId>;
  /** Every entry that was ever written, by index. An index seldom has more than two. */
  readonly written: Map<number, Entry[]>;
  /** The entry with which the cluster began: 0, or the last one of the backup from which it was restored. */
  began: number;
  /** The entries that are known to be committed, from `began` on. */
  readonly committed: Entry[];
  /** The voters by whose quorum the last of them was committed. */
  committedBy: readonly Electorate[];
  /** The digest of the lock table, by index. */
  readonly digests: Map<number, string>;
  /** The last entry that each node's lock actor has received since its process started. */
  readonly handed: Map<NodeId, number>;
  /** The last term that each node has announced since its process started. */
  readonly terms: Map<NodeId, number>;
  /** If a node saved its last snapshot as the leader: how many of its entries the slowest node lacked then. */
  readonly lagAtSnapshot: Map<NodeId, number>;
  /** Called for each entry when it is first known to be committed. */
  onCommitted: ((entry: Entry, node: NodeId) => void) | null;
}

export const createLedger = (parts: Pick<Ledger, "disks" | "electorate" | "members" | "beliefs">): Ledger => ({
  ...parts,
  lostDisks: [],
  leaders: new Map(),
  votes: new Map(),
  written: new Map(),
  began: 0,
  committed: [],
  committedBy: [],
  digests: new Map(),
  handed: new Map(),
  terms: new Map(),
  lagAtSnapshot: new Map(),
  onCommitted: null,
});

/** The last entry that is known to be committed. */
export const lastCommitted = ({ began, committed }: Ledger): number => began + committed.length;

/** A new cluster begins after this entry. */
export function beginAgain(ledger: Ledger, index: number): void {
  const { leaders, votes, written, committed, digests } = ledger;
  for (const noted of [leaders, votes, written, digests]) noted.clear();
  committed.length = 0;
  ledger.members.clear();
  ledger.began = index;
}

/** Watches the actors, the network and the disks. */
export function checkersOf(ledger: Ledger): Witness {
  const said = (node: NodeId, from: ActorName, to: ActorName, message: unknown): void => {
    if (from === "raft") {
      if (to === "lock") noteHanded(ledger, node, message as RaftToLock);
      else if (to === "storage") noteWritten(ledger, message as RaftToStorage);
      else if (to === "lease") noteLeadership(ledger, node, message as RaftToLease);
      else if (to === "gateway") noteTerm(ledger, node, (message as { term?: Term }).term);
    } else if (from === "lock") {
      if (to === "lease") noteLeases(ledger, message as LockToLease);
      else if (to === "raft") noteTable(ledger, node, message as LockToRaft);
    } else if (from === "storage" && to === "raft") noteSnapshot(ledger, node, message as StorageToRaft);
  };
  const transmitted = (from: NodeId, to: NodeId, cargo: Cargo): void => {
    if (cargo.type === "raft") notePromise(ledger, from, to, cargo.message);
  };
  const stopped = (node: NodeId): void => {
    ledger.handed.delete(node);
    ledger.terms.delete(node);
  };
  return { said, transmitted, stopped, flushed: (node) => requireQuorum(ledger, node) };
}

/** Watches the clients. */
export const clientCheckersOf = ({ beliefs }: Ledger): ClientWitness => ({
  asked: (request) => noteAsked(beliefs, request),
  attempted: () => undefined,
  settled: (request, result, attempt) => {
    if (result !== null && attempt !== null) noteAnswer(beliefs, request, result, attempt);
  },
});

// Leaders, terms, votes.

function noteLeadership(ledger: Ledger, node: NodeId, message: RaftToLease): void {
  if (message.type !== "leading") return;
  const former = ledger.leaders.get(message.term);
  checkOneLeader(message.term, node, former);
  if (former === node) return;
  ledger.leaders.set(message.term, node);
  // The new leader was elected with this log, so its disk already has every entry that is committed now.
  const last = lastCommitted(ledger);
  const newest = ledger.committed.at(-1);
  const disk = ledger.disks.get(node) as Disk;
  check(
    newest === undefined || newest.term > message.term || holds(disk, { index: last, term: newest.term }),
    "a leader has every committed entry (Raft §5.4)",
    () =>
      `${node} leads ${message.term} without ${last}/${newest?.term}; its log ends at ${JSON.stringify(lastDurable(disk))}`,
  );
}

/** Messages about other things have no term. */
function noteTerm(ledger: Ledger, node: NodeId, seen: Term | undefined): void {
  if (seen === undefined) return;
  check(seen >= (ledger.terms.get(node) ?? 0), "a term never falls", () => `${node}: ${seen}`);
  ledger.terms.set(node, seen);
}

function notePromise(ledger: Ledger, from: NodeId, to: NodeId, message: RaftMessage): void {
  const disk = ledger.disks.get(from) as Disk;
  const lastIndex = Math.max(lastDurable(disk).index, disk.snapshot?.position.index ?? 0);
  const isLeader = ledger.leaders.get(message.term) === from;
  const vote = checkDeparture({ from, to, message, stored: disk.hardState, lastIndex, isLeader });
  if (vote === null) return;
  checkOneVote(vote, ledger.votes.get(vote.key));
  ledger.votes.set(vote.key, vote.candidate);
}

// The log.

/** The entry of this index and term, if any node has ever written one. */
export const everWritten = ({ written }: Ledger, index: number, at: number): Entry | undefined =>
  written.get(index)?.find((entry) => entry.term === at);

function noteWritten(ledger: Ledger, message: RaftToStorage): void {
  if (message.type !== "append") return;
  for (const entry of message.entries) {
    const former = everWritten(ledger, entry.index, entry.term);
    if (former === undefined) {
      const others = ledger.written.get(entry.index);
      if (others === undefined) ledger.written.set(entry.index, [entry]);
      else others.push(entry);
      continue;
    }
    check(
      isSameEntry(former, entry),
      "entries with the same index and term are equal (Raft §5.3)",
      () => `${entry.index}/${entry.term}: ${says(former)}; ${says(entry)}`,
    );
  }
}

function noteSnapshot({ leaders, terms, disks, lagAtSnapshot }: Ledger, node: NodeId, message: StorageToRaft): void {
  if (message.type !== "snapshotSaved") return;
  const isLeader = leaders.get(term(terms.get(node) ?? 0)) === node;
  const lags = [...disks.values()].map((disk) => message.position.index - lastDurable(disk).index);
  lagAtSnapshot.set(node, isLeader ? Math.max(0, ...lags) : 0);
}

function noteHanded(ledger: Ledger, node: NodeId, message: RaftToLock): void {
  const handed = ledger.handed.get(node) ?? 0;
  if (message.type === "takeSnapshot") {
    const last = lastDurable(ledger.disks.get(node) as Disk).index;
    check(
      last >= handed,
      "a snapshot contains only entries that are durable in the log",
      () => `${node}: ${handed}, and ${last}`,
    );
  }
  if (message.type !== "apply") return;
  const first = message.entries[0]?.index ?? 1;
  check(first <= handed + 1, "entries are applied without a gap", () => `${node}: ${first} after ${handed}`);
  for (const entry of message.entries) noteCommittedEntry(ledger, node, entry);
  ledger.handed.set(node, Math.max(handed, message.entries.at(-1)?.index ?? 0));
}

function noteCommittedEntry(ledger: Ledger, node: NodeId, entry: Entry): void {
  const { index, command } = entry;
  if (!checkApplied(node, entry, ledger.committed, ledger.began)) return;
  ledger.committed.push(entry);
  ledger.committedBy = electoratesOf(ledger).filter((voters) => isHeldByQuorum(ledger, voters));
  requireQuorum(ledger, node);
  if (command.type === "write") noteCommitted(ledger.beliefs, command.requestId, index);
  ledger.onCommitted?.(entry, node);
}

/** The voters by whose quorum the last entry may have been committed. A leader counts by the newest in its log. */
function electoratesOf({ members, committed }: Ledger): readonly Electorate[] {
  return members.inForce(committed).map(({ voters }) => voters);
}

function holdsLastCommitted(ledger: Ledger, id: NodeId): boolean {
  const last = { index: lastCommitted(ledger), term: ledger.committed.at(-1)?.term ?? term(0) };
  const wasLost = (): boolean => ledger.lostDisks.some(({ node, contents }) => node === id && holds(contents, last));
  return holds(ledger.disks.get(id) as Disk, last) || wasLost();
}

const isHeldByQuorum = (ledger: Ledger, voters: Electorate): boolean =>
  isQuorum(voters, (id) => holdsLastCommitted(ledger, id));

/**
 * A committed entry stays on the disks of a quorum, whatever happens to the nodes. The voters that have committed it
 * still count if the change that defined them is lost ("Changes of members" in docs/internals/DESIGN.md).
 */
function requireQuorum(ledger: Ledger, node: NodeId): void {
  const last = ledger.committed.at(-1);
  if (last === undefined) return;
  const holders = () => [...ledger.disks.keys()].filter((id) => holdsLastCommitted(ledger, id));
  check(
    [...ledger.committedBy, ...electoratesOf(ledger)].some((voters) => isHeldByQuorum(ledger, voters)),
    "a committed entry is durable on a quorum",
    () => `${last.index}/${last.term} is on the disks of ${holders()}, seen at ${node}`,
  );
}

// The lock table.

function noteTable(ledger: Ledger, node: NodeId, message: LockToRaft): void {
  if (message.type === "restored") {
    ledger.handed.set(node, Math.max(ledger.handed.get(node) ?? 0, message.index));
    return;
  }
  const { index, digest } = message.digest;
  const former = ledger.digests.get(index);
  check(
    former === undefined || former === digest,
    "replicas at the same index have the same state",
    () => `${node} at ${index}: ${digest}, elsewhere ${former}`,
  );
  if (former === undefined) ledger.digests.set(index, digest);
}

function noteLeases(ledger: Ledger, message: LockToLease): void {
  if (message.type !== "changed") return;
  for (const change of message.changes) if (change.type === "ended") noteEnded(ledger.beliefs, change.lease);
}
