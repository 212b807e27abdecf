// Tracks the node's snapshot and the generations of chunks on disk. The chunks of a new snapshot are stored under a new
// generation. The commit of the last chunk makes this generation the node's snapshot and removes the previous one. A
// crash at any step leaves either the old or the new snapshot, and unused chunks that the next start removes.

import type { SnapshotPosition } from "../../actors/core/messages.ts";
import { MalformedError } from "../../host/codec/errors.ts";
import { encode } from "../../host/codec/schema.ts";
import { checkedBody } from "../checksum.ts";
import type { Tables, Transaction } from "../database.ts";
import { type SnapshotRecord, type StoredSnapshot, snapshotRecord } from "../load.ts";

/** A snapshot that is not complete yet. */
export interface PartialSnapshot {
  readonly generation: number;
  readonly position: SnapshotPosition;
  /** The number of chunks so far, which is the number of the next one. */
  next: number;
  /** Whether its chunks have been removed, and the next ones must not be stored. */
  isRemoved: boolean;
}

export interface SnapshotCatalog {
  /** The snapshot on disk. */
  readonly installed: () => SnapshotRecord | null;
  /** The snapshot after the commit that is currently collected. */
  readonly newest: () => SnapshotRecord | null;
  /** Starts a snapshot in a new generation. */
  readonly open: (position: SnapshotPosition) => PartialSnapshot;
  /** Whether a snapshot at `position` is not newer than `newest`. */
  readonly isOutdated: (position: SnapshotPosition) => boolean;
  /** Makes the chunks of a generation the node's snapshot. */
  readonly install: (transaction: Transaction, record: SnapshotRecord) => void;
  /** Called when the commit that installed a snapshot is durable. */
  readonly settle: () => void;
  /** Removes the chunks of a discarded snapshot. */
  readonly remove: (transaction: Transaction, partial: PartialSnapshot) => void;
  /** The body of a chunk; null if the snapshot has just been replaced. */
  readonly readBody: (record: SnapshotRecord, chunk: number) => Uint8Array | null;
}

export const samePosition = (a: SnapshotPosition, b: SnapshotPosition): boolean =>
  a.index === b.index && a.term === b.term;

export function openCatalog(
  tables: Tables,
  { snapshot, nextGeneration: firstGeneration }: StoredSnapshot,
): SnapshotCatalog {
  let installed = snapshot;
  let newest = snapshot;
  let nextGeneration = firstGeneration;

  function remove(transaction: Transaction, { generation, chunks }: { generation: number; chunks: number }): void {
    for (let chunk = 0; chunk < chunks; chunk++) transaction.remove("chunks", [generation, chunk]);
  }

  return {
    installed: () => installed,
    newest: () => newest,
    open: (position) => ({ generation: nextGeneration++, position, next: 0, isRemoved: false }),
    isOutdated: (position) => newest !== null && newest.position.index >= position.index,
    install: (transaction, next) => {
      transaction.put("meta", "snapshot", encode(snapshotRecord, next));
      if (newest !== null) remove(transaction, newest);
      newest = next;
    },
    settle: () => {
      installed = newest;
    },
    remove: (transaction, partial) => {
      partial.isRemoved = true;
      remove(transaction, { generation: partial.generation, chunks: partial.next });
    },
    readBody: (record, chunk) => {
      const stored = tables.chunks.get([record.generation, chunk]);
      if (stored !== undefined) return checkedBody(stored);
      if (newest?.generation !== record.generation) return null;
      throw new MalformedError(`chunk ${chunk} of the snapshot at ${record.position.index} is missing`);
    },
  };
}
