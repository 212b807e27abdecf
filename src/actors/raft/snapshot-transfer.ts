// Sends the newest snapshot in chunks to a follower that needs compacted entries (Raft §7). Several chunks are in
// flight at a time, so that a long round trip does not slow the transfer down. The follower stores them in order and
// reports which one it needs next. If storage has replaced the snapshot in the meantime, the transfer starts again with
// the newest one.

import { send } from "../core/actor.ts";
import type { RaftMessage, StorageToRaft } from "../core/messages.ts";
import { between, type Instant, type NodeId } from "../core/scalars.ts";
import { awaitSnapshot, type Progress, type SnapshotTransfer } from "./progress.ts";
import { type Leader, type RaftEffect, type RaftState, sendMessage } from "./state.ts";

/**
 * The maximum number of chunks in flight to one follower, and their maximum size, which only the last chunk may exceed.
 * A connection between nodes can hold far more, but heartbeats and responses wait behind the chunks.
 */
export const chunksMax = 32;
const bytesMax = 2 * 1024 * 1024;

/**
 * Without progress for this number of election timeouts, chunks count as lost. Resending them earlier would only add to
 * the load of a slow link.
 */
const stalledTimeouts = 4;

export function beginSnapshot(follower: Progress, to: NodeId, now: Instant): RaftEffect[] {
  return readNext(to, awaitSnapshot(follower, now));
}

/**
 * Storage reads one chunk at a time. The next one is read when the previous one has been sent, unless too much is in
 * flight.
 */
function readNext(to: NodeId, transfer: SnapshotTransfer): RaftEffect[] {
  const { snapshot, next, sizes } = transfer;
  const chunk = next + sizes.length;
  const isFull = sizes.length >= chunksMax || sizes.reduce((sum, size) => sum + size, 0) >= bytesMax;
  if (transfer.isReading || isFull || chunk === snapshot?.chunks) return [];
  transfer.isReading = true;
  return [send("storage", { type: "readChunk", to, position: snapshot?.position ?? null, chunk })];
}

/** Called with every heartbeat. Starts a transfer, or resends chunks that count as lost. */
export function keepSendingSnapshot(state: RaftState, to: NodeId, follower: Progress, now: Instant): RaftEffect[] {
  const { snapshotTransfer: transfer } = follower;
  if (transfer === null) return follower.nextIndex <= state.log.base.index ? beginSnapshot(follower, to, now) : [];
  const isSilent = follower.lastContactAt < transfer.movedAt;
  if (isSilent || between(transfer.movedAt, now) < stalledTimeouts * state.config.node.electionMsMin) return [];
  transfer.movedAt = now;
  transfer.sizes = [];
  return readNext(to, transfer);
}

export function onChunkRead(
  state: RaftState,
  leader: Leader,
  { to, chunk }: Extract<StorageToRaft, { type: "chunkRead" }>,
  now: Instant,
): RaftEffect[] {
  const follower = leader.followers.get(to);
  const transfer = follower?.snapshotTransfer;
  if (follower === undefined || transfer == null) return [];
  if (chunk === null) return beginSnapshot(follower, to, now);
  const { snapshot, next, sizes } = transfer;
  const { position, chunks, bytes } = chunk;
  transfer.isReading = false;
  // The follower may have requested another chunk in the meantime, or a new transfer may have started.
  const isOfTransfer = snapshot === null || snapshot.position.index === position.index;
  if (!isOfTransfer || chunk.chunk !== next + sizes.length) return readNext(to, transfer);
  transfer.snapshot = { position, chunks };
  sizes.push(bytes.length);
  transfer.unanswered += 1;
  return [sendMessage(to, { type: "snapshotRequest", term: state.term, chunk }), ...readNext(to, transfer)];
}

/**
 * The follower has stored every chunk before `next`. If it has lost what it had stored, `next` is lower than before. It
 * responds to every chunk, but accepts them only in order. So once it has responded to all, those that it has not
 * stored are sent again.
 */
export function onChunkStored(
  { snapshotTransfer: transfer }: Progress,
  from: NodeId,
  { position, next }: Extract<RaftMessage, { type: "snapshotResponse" }>,
  now: Instant,
): RaftEffect[] {
  if (transfer?.snapshot?.position.index !== position.index) return [];
  transfer.unanswered = Math.max(0, transfer.unanswered - 1);
  const isOver = transfer.unanswered === 0;
  if (next === transfer.next && !isOver) return [];
  transfer.sizes = next < transfer.next || isOver ? [] : transfer.sizes.slice(next - transfer.next);
  transfer.next = next;
  transfer.movedAt = now;
  return readNext(from, transfer);
}
