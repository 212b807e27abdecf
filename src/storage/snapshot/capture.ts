// Stores the snapshot that this node's lock actor takes. Each slice becomes a chunk. Storing the last chunk installs
// the snapshot.

import type { LockToStorage, SnapshotSlice } from "../../actors/core/messages.ts";
import type { ActorContext } from "../../host/io-actor.ts";
import type { Change, Transaction } from "../database.ts";
import { type PartialSnapshot, type SnapshotCatalog, samePosition } from "./catalog.ts";
import type { SnapshotCompressor } from "./compression.ts";

/** The dependencies that capturing and downloading share. */
export interface SnapshotContext {
  readonly context: ActorContext<"storage">;
  readonly catalog: SnapshotCatalog;
  readonly compressor: SnapshotCompressor;
  readonly enqueue: (change: Change) => void;
  /** Runs tasks one after the other. */
  readonly inTurn: (task: () => Promise<void>) => void;
}

export interface SnapshotCapture {
  readonly take: (slice: LockToStorage["slice"]) => void;
  /** Discards the unfinished snapshot, because a newer one has been installed. */
  readonly discard: (transaction: Transaction) => void;
}

/** The most slices that are not durable. */
const slicesMax = 8;

export function captureSnapshots({ context, catalog, compressor, enqueue, inTurn }: SnapshotContext): SnapshotCapture {
  let taking: PartialSnapshot | null = null;
  /** How many slices are not durable. */
  let unsaved = 0;

  function take(slice: SnapshotSlice): void {
    if (slice.slice === 0) {
      if (taking !== null) discard(taking);
      taking = catalog.open(slice.position);
    }
    const partial = taking;
    // Slices of a discarded snapshot can still arrive.
    if (partial === null || !samePosition(partial.position, slice.position)) return;
    inTurn(async () => {
      const body = await compressor.pack(slice);
      if (partial !== taking) return;
      const chunk = partial.next++;
      if (slice.last) taking = null;
      if (slice.last) return enqueue(completion(partial, { chunk, body }));
      unsaved += 1;
      const mustWait = unsaved === slicesMax;
      const proceed = (): void => context.post("lock", { type: "readyForSlice" });
      enqueue({
        write: (transaction) => {
          if (!partial.isRemoved) transaction.put("chunks", [partial.generation, chunk], body);
        },
        done: () => {
          unsaved -= 1;
          if (mustWait) proceed();
        },
      });
      // Several slices share a commit, because each commit also delays the flushes of the log.
      if (!mustWait) proceed();
    });
  }

  const discard = (partial: PartialSnapshot): void =>
    enqueue({ write: (transaction) => catalog.remove(transaction, partial), done: () => undefined });

  /**
   * Stores the last slice. If a newer snapshot from the leader has been installed in the meantime, that one is reported
   * as saved. A snapshot that arrives later in the same commit is not reported here: raft gets `snapshotInstalled` for
   * it, and its log must not be compacted up to it before that.
   */
  function completion(partial: PartialSnapshot, { chunk, body }: { chunk: number; body: Uint8Array }): Change {
    const { position, generation, next: chunks } = partial;
    let saved = position;
    return {
      write: (transaction) => {
        const newest = catalog.newest();
        if (newest !== null && catalog.isOutdated(position)) {
          saved = newest.position;
          return catalog.remove(transaction, partial);
        }
        transaction.put("chunks", [generation, chunk], body);
        catalog.install(transaction, { position, chunks, generation });
      },
      done: () => {
        catalog.settle();
        context.post("raft", { type: "snapshotSaved", position: saved });
      },
    };
  }

  return {
    take,
    discard: (transaction) => {
      if (taking !== null) catalog.remove(transaction, taking);
      taking = null;
    },
  };
}
