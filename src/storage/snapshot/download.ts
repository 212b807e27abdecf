// Stores the snapshot that a leader sends to this node. Chunks can arrive faster than they are stored. They are
// accepted only in order, and every response contains the number of the next expected chunk. The commit of the last
// chunk installs the snapshot, and then the log is restarted. If the node stops between the two, the next start
// restarts the log. Each chunk gets one response, after it is known whether it has replaced the log. Until then raft
// accepts no entries.

import type { RaftToStorage, SnapshotChunk, SnapshotPosition } from "../../actors/core/messages.ts";
import type { NodeId } from "../../actors/core/scalars.ts";
import type { Change } from "../database.ts";
import type { SnapshotCapture, SnapshotContext } from "./capture.ts";
import { type PartialSnapshot, samePosition } from "./catalog.ts";

/** An unfinished snapshot from another node. */
interface Download extends PartialSnapshot {
  readonly from: NodeId;
  readonly chunks: number;
  /** The number of accepted chunks. `next` counts the stored ones. */
  accepted: number;
}

interface DownloadOptions extends SnapshotContext {
  readonly taking: SnapshotCapture;
  /** Replaces the log by an empty one that continues after the snapshot, as soon as the current commit is durable. */
  readonly restartLog: (position: SnapshotPosition) => void;
  /** Sends the lock actor the snapshot that is on disk. */
  readonly restore: () => void;
}

export type ReceiveChunk = (message: Extract<RaftToStorage, { type: "receiveChunk" }>) => void;

export function receiveSnapshots(options: DownloadOptions): ReceiveChunk {
  const { context, catalog, compressor, enqueue, inTurn } = options;
  const { post, log } = context;
  let receiving: Download | null = null;
  /** Whether the current commit replaces the log. */
  let installing = false;

  const respond = (from: NodeId, position: SnapshotPosition, next: number | null): void =>
    post("raft", { type: "chunkReceived", from, position, next });

  const receive: ReceiveChunk = ({ from, chunk }) => {
    const { position, chunks } = chunk;
    // This node has an equal or newer snapshot, or will have one soon. Raft reports it when the leader resends the
    // chunk.
    const isOutdated = (catalog.installed()?.position.index ?? 0) >= position.index;
    if (installing || isOutdated) return respond(from, position, null);
    if (receiving !== null && !continues(receiving, from, chunk)) discard(receiving);
    receiving ??= { ...catalog.open(position), from, chunks, accepted: 0 };
    const partial = receiving;
    // A repeated chunk that is still being stored has its response to come. Another one would make the leader believe
    // that it is missing.
    const isComing = partial.next <= chunk.chunk && chunk.chunk < partial.accepted;
    if (chunk.chunk !== partial.accepted) return respond(from, position, isComing ? null : partial.next);
    partial.accepted += 1;
    inTurn(() => verify(partial, chunk));
  };

  /** Two nodes may divide the same snapshot differently, so chunks of different senders cannot be combined. */
  const continues = (partial: Download, from: NodeId, { position, chunks }: SnapshotChunk): boolean =>
    partial.from === from && partial.chunks === chunks && samePosition(partial.position, position);

  function discard(partial: Download): void {
    receiving = null;
    enqueue({ write: (transaction) => catalog.remove(transaction, partial), done: () => undefined });
  }

  /** After a damaged chunk, the leader starts again with the first one. */
  async function verify(partial: Download, chunk: SnapshotChunk): Promise<void> {
    const { from, position } = partial;
    if (partial !== receiving) return respond(from, position, null);
    const isGood = await compressor.verify(chunk).catch((error: Error) => {
      log.error({ from, position, chunk: chunk.chunk, err: error }, "received a damaged snapshot chunk");
      return false;
    });
    if (isGood) return enqueue(reception(partial, chunk));
    const isCurrent = partial === receiving;
    if (isCurrent) discard(partial);
    respond(from, position, isCurrent ? 0 : null);
  }

  /** The commit of the last chunk installs the snapshot. */
  function reception(partial: Download, { chunk, bytes }: SnapshotChunk): Change {
    const { from, position, chunks, generation } = partial;
    let isInstalled = false;
    return {
      write: (transaction) => {
        if (partial !== receiving) return;
        transaction.put("chunks", [generation, chunk], bytes);
        partial.next += 1;
        if (partial.next < chunks) return;
        receiving = null;
        if (catalog.isOutdated(position)) return catalog.remove(transaction, partial);
        isInstalled = true;
        installing = true;
        options.taking.discard(transaction);
        catalog.install(transaction, { position, chunks, generation });
        options.restartLog(position);
      },
      done: () => {
        if (!isInstalled) return respond(from, position, partial === receiving ? partial.next : null);
        installing = false;
        catalog.settle();
        options.restore();
        post("raft", { type: "snapshotInstalled", from, position });
      },
    };
  }

  return receive;
}
