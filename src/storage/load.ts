// Reads and verifies all data of a node at its start: the log, and every chunk of the snapshot. A node with damaged
// data does not start, because it could break its vote or lose committed entries.

import type { Entry, HardState, SnapshotPosition } from "../actors/core/messages.ts";
import { term } from "../actors/core/scalars.ts";
import { emptySlice } from "../actors/formats/records.ts";
import { MalformedError, UnknownKindError } from "../host/codec/errors.ts";
import { position } from "../host/codec/replication.ts";
import { decode, integer, record } from "../host/codec/schema.ts";
import { checkedBody } from "./checksum.ts";
import type { Tables } from "./database.ts";
import type { StoredLog } from "./write-ahead-log.ts";

/** The position of the node's snapshot, and the generation of its chunks. */
export interface SnapshotRecord {
  readonly position: SnapshotPosition;
  readonly chunks: number;
  readonly generation: number;
}

export const snapshotRecord = record<SnapshotRecord>({ position, chunks: integer, generation: integer });

/** What the database contains. */
export interface StoredSnapshot {
  readonly snapshot: SnapshotRecord | null;
  /** The keys of chunks that belong to unfinished snapshots. */
  readonly leftovers: readonly [generation: number, chunk: number][];
  /** Higher than every generation in use. */
  readonly nextGeneration: number;
}

/** The state of a node on disk, without its log entries. */
export interface Stored extends StoredSnapshot {
  readonly hardState: HardState;
  /** The last entry of the log, or the position of the snapshot if the log is empty. */
  readonly last: SnapshotPosition;
}

/** The hard state of a new node. */
export const newHardState: HardState = { term: term(0), votedFor: null };

/**
 * `entries` are the entries after the snapshot. They are separate because raft owns them, and storage must not keep
 * them in memory.
 */
export interface Loaded {
  readonly stored: Stored;
  readonly entries: readonly Entry[];
  /** Whether the node stopped after it had installed a snapshot, but before the log was restarted. */
  readonly mustRestartLog: boolean;
}

/** Reads and verifies the snapshot. Throws a `MalformedError` that describes the damage. */
export function loadSnapshot(tables: Tables): StoredSnapshot {
  const record = tables.meta.get("snapshot");
  const snapshot =
    record === undefined
      ? null
      : decodeRecord("record snapshot", record, (body) => decode(snapshotRecord, body, "snapshot"));
  return { snapshot, ...readChunks(tables, snapshot) };
}

/** Combines the snapshot with the log. Throws a `MalformedError` if something between them is missing. */
export function withLog(database: StoredSnapshot, log: StoredLog): Loaded {
  const covered = database.snapshot?.position ?? emptySlice.position;
  const first = log.entries[0]?.index ?? covered.index + 1;
  if (first > covered.index + 1) {
    throw new MalformedError(`entries ${covered.index + 1} to ${first - 1} are neither in the log nor in a snapshot`);
  }
  if (log.entries.length === 0 && log.last > covered.index) {
    throw new MalformedError(`the snapshot at ${log.last} is missing, or a later one`);
  }
  // The log has the entry at which the snapshot was taken, unless the snapshot is another node's.
  const isContinued = first === covered.index + 1 || log.entries[covered.index - first]?.term === covered.term;
  const entries = isContinued ? log.entries.slice(covered.index + 1 - first) : [];
  const { index, term } = entries.at(-1) ?? covered;
  const stored = { ...database, hardState: log.hardState, last: { index, term } };
  return { stored, entries, mustRestartLog: !isContinued };
}

/** Decodes a record. Errors start with `what`. */
function decodeRecord<Value>(what: string, record: Uint8Array, read: (body: Uint8Array) => Value): Value {
  try {
    return read(checkedBody(record));
  } catch (error) {
    const reason = `${what}: ${(error as Error).message}`;
    throw error instanceof UnknownKindError ? new UnknownKindError(reason) : new MalformedError(reason);
  }
}

function readChunks(
  tables: Tables,
  snapshot: SnapshotRecord | null,
): { leftovers: [generation: number, chunk: number][]; nextGeneration: number } {
  const leftovers: [number, number][] = [];
  let nextGeneration = (snapshot?.generation ?? 0) + 1;
  let chunks = 0;
  for (const { key, value } of tables.chunks.getRange({})) {
    const [generation, chunk] = key;
    nextGeneration = Math.max(nextGeneration, generation + 1);
    if (generation !== snapshot?.generation) {
      leftovers.push([generation, chunk]);
      continue;
    }
    if (chunk !== chunks) break;
    decodeRecord(`chunk ${chunk} of the snapshot`, value, () => undefined);
    chunks++;
  }
  if (snapshot !== null && chunks !== snapshot.chunks) {
    throw new MalformedError(`chunk ${chunks} of the snapshot is missing`);
  }
  return { leftovers, nextGeneration };
}
