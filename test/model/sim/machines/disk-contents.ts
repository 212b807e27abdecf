// What a simulated disk holds: a log, a record of term and vote, and snapshots. Every write takes effect at once here;
// disk.ts decides when a write becomes durable.

import { crc32 } from "node:zlib";
import type {
  Entry,
  Envelope,
  HardState,
  LockToStorage,
  RaftToStorage,
  SnapshotChunk,
  SnapshotPosition,
  SnapshotSlice,
  StorageToLock,
  StorageToRaft,
} from "../../../../src/actors/core/messages.ts";
import { type NodeId, type RegionId, type Term, term, type WallTime } from "../../../../src/actors/core/scalars.ts";
import { formatLevel, type Introduction } from "../../../../src/actors/formats/members.ts";
import { emptySlice } from "../../../../src/actors/formats/records.ts";
import { check } from "../checkers/observer.ts";

type ReadChunk = Extract<RaftToStorage, { type: "readChunk" }>;
type Append = Extract<RaftToStorage, { type: "append" }>;
export type Write = Exclude<RaftToStorage, ReadChunk> | LockToStorage;

/** A message that the `storage` actor sends. */
export type FromStorage =
  | { readonly to: "raft"; readonly message: StorageToRaft }
  | { readonly to: "lock"; readonly message: StorageToLock }
  | { readonly to: "peers"; readonly message: Envelope };

/** The slices as they were taken. A slice becomes bytes only when a chunk is read. */
interface Snapshot {
  readonly position: SnapshotPosition;
  readonly slices: SnapshotSlice[];
}

export interface DiskContents {
  /** The id of the data directory. */
  readonly directory: string;
  hardState: HardState;
  /** Consecutive. */
  entries: Entry[];
  /** The entry before the first of `entries`. */
  base: SnapshotPosition;
  snapshot: Snapshot | null;
  /** A snapshot that is being received. */
  incoming: (Snapshot & { readonly from: NodeId }) | null;
  /** A snapshot that this node is taking. Lost in a crash. */
  taking: Snapshot | null;
}

export const emptyContents = (directory = "disk"): DiskContents => ({
  directory,
  hardState: { term: term(0), votedFor: null },
  entries: [],
  base: emptySlice.position,
  snapshot: null,
  incoming: null,
  taking: null,
});

/** The last entry that is durable. */
export const lastDurable = (disk: DiskContents): SnapshotPosition => disk.entries.at(-1) ?? disk.base;

/** Whether this entry, or a snapshot that contains its index, is durable. */
export const holds = (disk: DiskContents, entry: { index: number; term: Term }): boolean =>
  (disk.snapshot !== null && disk.snapshot.position.index >= entry.index) ||
  disk.entries[entry.index - disk.base.index - 1]?.term === entry.term;

/** What a node says about itself. Every node has one data directory. */
export const introductionOf = (node: NodeId, region: RegionId): Introduction => ({
  node,
  region,
  address: null,
  directory: "disk",
  version: "simulated",
  level: formatLevel,
});

/** The first messages of a node that starts: the log for raft, the snapshot for lock. */
export function load(
  { directory, hardState, snapshot, entries: stored }: DiskContents,
  loadedAt?: WallTime,
): FromStorage[] {
  const position = snapshot?.position ?? null;
  const entries = stored.filter(({ index }) => index > (position?.index ?? 0));
  const message = { type: "loaded", directory, hardState, snapshot: position, entries } as const;
  return [{ to: "raft", message: loadedAt === undefined ? message : { ...message, loadedAt } }, ...restore(snapshot)];
}

function restore(snapshot: Snapshot | null): FromStorage[] {
  if (snapshot === null) return [{ to: "lock", message: { type: "restore", slice: emptySlice } }];
  const { slices } = snapshot;
  return slices.map((slice) => ({ to: "lock", message: { type: "restore", slice } }));
}

/**
 * Makes a group of writes durable and returns the responses. One `persisted` reports all appends of the group, with
 * `time`.
 */
export function writeAll(disk: DiskContents, group: readonly Write[], time: WallTime | null = null): FromStorage[] {
  const responses = group.map((write) => apply(disk, write));
  const last = group.findLastIndex(({ type }) => type === "append");
  if (last >= 0) responses[last]?.unshift(persisted(disk, group[last] as Append, time));
  return responses.flat();
}

function persisted(disk: DiskContents, { replacements }: Append, flushedAt: WallTime | null): FromStorage {
  const { index: lastIndex, term: lastTerm } = lastDurable(disk);
  const message = { type: "persisted", replacements, hardState: disk.hardState, lastIndex, lastTerm } as const;
  return { to: "raft", message: flushedAt === null ? message : { ...message, flushedAt } };
}

function apply(disk: DiskContents, write: Write): FromStorage[] {
  switch (write.type) {
    case "append":
      return append(disk, write);
    case "compact":
      return compact(disk, write.through);
    case "receiveChunk":
      return receiveChunk(disk, write);
    case "snapshotTaken":
      return takeSlice(disk, write.slice);
  }
}

function append(disk: DiskContents, { hardState, entries, release }: Append): FromStorage[] {
  if (hardState !== null) {
    check(hardState.term >= disk.hardState.term, "a stored term never falls", () => JSON.stringify({ hardState }));
    disk.hardState = hardState;
  }
  const first = entries[0];
  if (first !== undefined) {
    const kept = first.index - disk.base.index - 1;
    check(kept >= 0 && kept <= disk.entries.length, "entries are appended without a gap", () =>
      JSON.stringify({ first: first.index, base: disk.base, last: lastDurable(disk) }),
    );
    disk.entries.length = kept;
    disk.entries.push(...entries);
  }
  return release.map((message) => ({ to: "peers", message }));
}

function compact(disk: DiskContents, through: number): FromStorage[] {
  const gone = Math.min(through - disk.base.index, disk.entries.length);
  if (gone <= 0) return [];
  const last = disk.entries[gone - 1] as Entry;
  check((disk.snapshot?.position.index ?? 0) >= through, "only what a snapshot contains is dropped", () =>
    JSON.stringify({ through, snapshot: disk.snapshot?.position }),
  );
  disk.base = { index: last.index, term: last.term };
  disk.entries = disk.entries.slice(gone);
  return [];
}

// Snapshots. A chunk is a slice.

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const decode = (chunk: SnapshotChunk): SnapshotSlice => JSON.parse(decoder.decode(chunk.bytes)) as SnapshotSlice;

const isSame = (one: SnapshotPosition, other: SnapshotPosition): boolean =>
  one.index === other.index && one.term === other.term;

function takeSlice(disk: DiskContents, slice: SnapshotSlice): FromStorage[] {
  const { position } = slice;
  if (slice.slice === 0) disk.taking = { position, slices: [] };
  const { taking } = disk;
  // The slice belongs to a snapshot that was dropped when the leader's snapshot was installed.
  if (taking === null || !isSame(taking.position, position)) return [];
  check(taking.slices.length === slice.slice, "slices of a snapshot arrive in order", () => JSON.stringify(slice));
  taking.slices.push(slice);
  if (!slice.last) return [{ to: "lock", message: { type: "readyForSlice" } }];
  disk.taking = null;
  if (position.index > (disk.snapshot?.position.index ?? 0)) disk.snapshot = taking;
  return [{ to: "raft", message: { type: "snapshotSaved", position: disk.snapshot?.position ?? position } }];
}

/** The response to `readChunk`. */
export function readChunk({ snapshot }: DiskContents, { to, position, chunk: at }: ReadChunk): FromStorage {
  const slice = snapshot?.slices[at];
  const isGone = position !== null && snapshot !== null && !isSame(position, snapshot.position);
  if (snapshot === null || slice === undefined || isGone) {
    return { to: "raft", message: { type: "chunkRead", to, chunk: null } };
  }
  const bytes = encoder.encode(JSON.stringify(slice));
  const [chunks, checksum] = [snapshot.slices.length, crc32(bytes)];
  const chunk = { position: snapshot.position, chunk: at, chunks, bytes, checksum };
  return { to: "raft", message: { type: "chunkRead", to, chunk } };
}

function receiveChunk(
  disk: DiskContents,
  { from, chunk }: Extract<RaftToStorage, { type: "receiveChunk" }>,
): FromStorage[] {
  const { position } = chunk;
  check(crc32(chunk.bytes) === chunk.checksum, "a chunk arrives as it was sent", () => JSON.stringify(position));
  const received = (next: number | null): FromStorage[] => [
    { to: "raft", message: { type: "chunkReceived", from, position, next } },
  ];
  if (position.index <= (disk.snapshot?.position.index ?? 0)) return received(null);
  const former = disk.incoming;
  // Slices from two nodes need not fit together, even if both snapshots have the same position.
  const continues = former !== null && former.from === from && isSame(former.position, position);
  const incoming = continues ? former : { from, position, slices: [] };
  disk.incoming = incoming;
  if (chunk.chunk === incoming.slices.length) incoming.slices.push(decode(chunk));
  if (incoming.slices.length < chunk.chunks) return received(incoming.slices.length);
  disk.snapshot = { position, slices: incoming.slices };
  disk.taking = null;
  disk.incoming = null;
  disk.entries = [];
  disk.base = position;
  return [{ to: "raft", message: { type: "snapshotInstalled", from, position } }, ...restore(disk.snapshot)];
}
