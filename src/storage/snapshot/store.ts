// The snapshots of a node: the installed one, from which the lock table is restored and which is sent to other nodes,
// the one that this node takes, and the one that it receives.

import { setImmediate as nextTurn } from "node:timers/promises";
import { crc32 } from "node:zlib";
import type { LockToStorage, RaftToStorage, SnapshotPosition } from "../../actors/core/messages.ts";
import { emptySlice } from "../../actors/formats/records.ts";
import type { ActorContext } from "../../host/io-actor.ts";
import type { Change } from "../database.ts";
import type { StoredSnapshot } from "../load.ts";
import { captureSnapshots, type SnapshotContext } from "./capture.ts";
import { type SnapshotCatalog, samePosition } from "./catalog.ts";
import type { SnapshotCompressor } from "./compression.ts";
import { type ReceiveChunk, receiveSnapshots } from "./download.ts";

interface SnapshotStore {
  readonly installed: () => SnapshotPosition | null;
  /** Removes the chunks of unfinished snapshots. */
  readonly removeLeftovers: () => void;
  readonly take: (slice: LockToStorage["slice"]) => void;
  readonly receive: ReceiveChunk;
  readonly read: (message: Extract<RaftToStorage, { type: "readChunk" }>) => void;
  /** Resolves when no task is running any more. */
  readonly stop: () => Promise<void>;
}

interface StoreOptions {
  readonly context: ActorContext<"storage">;
  readonly catalog: SnapshotCatalog;
  /** The chunks of unfinished snapshots. */
  readonly leftovers: StoredSnapshot["leftovers"];
  readonly compressor: SnapshotCompressor;
  readonly enqueue: (change: Change) => void;
  /** Replaces the log by an empty one that continues after the snapshot, as soon as the current commit is durable. */
  readonly restartLog: (position: SnapshotPosition) => void;
}

export function openSnapshotStore(options: StoreOptions): SnapshotStore {
  const { context, catalog, leftovers, compressor, enqueue, restartLog } = options;
  const { post, log } = context;
  const tasks = taskQueue(context.fail);
  const shared: SnapshotContext = { context, catalog, compressor, enqueue, inTurn: tasks.inTurn };
  const taking = captureSnapshots(shared);
  const receive = receiveSnapshots({ ...shared, taking, restartLog, restore });
  /** Counts the snapshots sent to the lock actor, so that a newer one stops the transfer of an older one. */
  let restores = 0;

  function restore(): void {
    const run = ++restores;
    const isOutdated = () => run !== restores;
    tasks.inTurn(() => sendToLock({ post, catalog, compressor, isOutdated }));
  }

  function removeLeftovers(): void {
    if (leftovers.length === 0) return;
    enqueue({
      write: (transaction) => {
        for (const key of leftovers) transaction.remove("chunks", key);
      },
      done: () => log.info({ chunks: leftovers.length }, "removed unfinished snapshots"),
    });
  }

  const read: SnapshotStore["read"] = ({ to, position, chunk }) => {
    const record = catalog.installed();
    const isThere =
      record !== null && chunk < record.chunks && samePosition(position ?? record.position, record.position);
    const bytes = isThere ? catalog.readBody(record, chunk) : null;
    const found =
      record === null || bytes === null
        ? null
        : { position: record.position, chunk, chunks: record.chunks, bytes, checksum: crc32(bytes) };
    post("raft", { type: "chunkRead", to, chunk: found });
  };

  return {
    installed: () => catalog.installed()?.position ?? null,
    removeLeftovers,
    take: taking.take,
    receive,
    read,
    stop: async () => {
      restores++;
      await tasks.close();
    },
  };
}

interface Restore {
  readonly post: ActorContext<"storage">["post"];
  readonly catalog: SnapshotCatalog;
  readonly compressor: SnapshotCompressor;
  /** Whether a newer snapshot has been installed in the meantime. */
  readonly isOutdated: () => boolean;
}

/** Sends the lock actor the installed snapshot, or an empty one if there is none. */
export async function sendToLock({ post, catalog, compressor, isOutdated }: Restore): Promise<void> {
  const record = catalog.installed();
  if (record === null) return post("lock", { type: "restore", slice: emptySlice });
  for (let chunk = 0; chunk < record.chunks && !isOutdated(); chunk++) {
    const body = catalog.readBody(record, chunk);
    if (body === null) return;
    post("lock", { type: "restore", slice: compressor.unpack(body) });
    // Messages are sent after the turn, so the lock actor can add this slice while the next one is unpacked.
    await nextTurn();
  }
}

/** Runs tasks one after the other until it is closed. */
function taskQueue(fail: (error: Error) => void): Pick<SnapshotContext, "inTurn"> & { close: () => Promise<void> } {
  let open = true;
  let last: Promise<void> = Promise.resolve();
  return {
    inTurn: (task) => {
      last = last
        .then(async () => {
          if (open) await task();
        })
        .catch(fail);
    },
    close: async () => {
      open = false;
      await last;
    },
  };
}
