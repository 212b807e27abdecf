// When the leader has appended, flushed and committed its latest batches of log entries. The thread of raft writes one
// row per batch to a ring in shared memory. Other threads look a request up only if it was slow or is traced.
//
// The key is the attempt number in a command. It grows with every command that the gateway proposes, so a request is in
// the first batch whose last attempt is not below its own.
//
// The durations of the node's latest flushes follow the ring, for admission control. Followers record them too.

import type { Behaviour } from "../actors/core/actor.ts";
import type { Entry } from "../actors/core/messages.ts";
import { type Instant, instant } from "../actors/core/scalars.ts";
import type { RaftState } from "../actors/raft/state.ts";
import { unsealed } from "./codec/replication.ts";

/** A leader appends one batch at a time, so this covers seconds even with the fastest disks. */
export const batchesMax = 16_384;
/** The oldest rows are not read, because the other thread may be replacing them. */
const marginRows = 256;

const columns = { attempt: 0, index: 1, appendedAt: 2, flushedAt: 3, committedAt: 4 } as const;
const rowLength = 5;
/** The first cell has the number of all batches so far. */
const cellOf = (batch: number, column: number): number => 1 + (batch % batchesMax) * rowLength + column;

const never = instant(Number.POSITIVE_INFINITY);

/** Enough that a disk with a third of slow flushes almost always has one among them. */
const flushesKept = 8;
const ringBytes = (1 + batchesMax * rowLength) * Float64Array.BYTES_PER_ELEMENT;

export const newBatchTimes = (): SharedArrayBuffer =>
  new SharedArrayBuffer(ringBytes + flushesKept * Float64Array.BYTES_PER_ELEMENT);

/** Returns the function with which storage records the duration of a flush. */
export function flushRecorderIn(memory: SharedArrayBuffer): (flushMs: number) => void {
  const cells = new Float64Array(memory, ringBytes);
  let flushes = 0;
  return (flushMs) => {
    cells[flushes++ % flushesKept] = flushMs;
  };
}

/** Returns a function for the duration of the slowest of the latest flushes. */
export function slowestFlushIn(memory: SharedArrayBuffer): () => number {
  const cells = new Float64Array(memory, ringBytes);
  return () => Math.max(...cells);
}

/** `raft`, observed: it behaves as before, and the times of its batches are written to `memory`. */
export function withBatchTimes(
  raft: Behaviour<"raft", RaftState>,
  memory: SharedArrayBuffer,
): Behaviour<"raft", RaftState> {
  const cells = new Float64Array(memory);
  let batches = 0;
  let attempt = 0;
  /** The first batches that are not flushed, and not committed. */
  let unflushed = 0;
  let uncommitted = 0;

  function add(entries: readonly Entry[], now: Instant): void {
    attempt = lastAttempt(entries) ?? attempt;
    cells[cellOf(batches, columns.attempt)] = attempt;
    cells[cellOf(batches, columns.index)] = (entries.at(-1) as Entry).index;
    cells[cellOf(batches, columns.appendedAt)] = now;
    cells[cellOf(batches, columns.flushedAt)] = never;
    cells[cellOf(batches, columns.committedAt)] = never;
    cells[0] = ++batches;
  }

  /** Sets `column` in the batches from `first` on that end at or before `index`. Returns the next batch. */
  function mark(first: number, index: number, column: number, now: Instant): number {
    let batch = first;
    while (batch < batches && (cells[cellOf(batch, columns.index)] as number) <= index) {
      cells[cellOf(batch++, column)] = now;
    }
    return batch;
  }

  return {
    ...raft,
    receive: (state, message, now) => {
      const effects = raft.receive(state, message, now);
      if (state.role.type !== "leader") {
        // Another leader may replace these entries.
        unflushed = uncommitted = batches;
        return effects;
      }
      for (const effect of effects) {
        if (effect.type !== "send" || effect.message.type !== "append") continue;
        if (effect.message.entries.length > 0) add(effect.message.entries, now);
      }
      unflushed = mark(unflushed, state.durableIndex, columns.flushedAt, now);
      uncommitted = mark(uncommitted, state.commitIndex, columns.committedAt, now);
      return effects;
    },
  };
}

function lastAttempt(entries: readonly Entry[]): number | null {
  for (let position = entries.length - 1; position >= 0; position -= 1) {
    const command = unsealed((entries[position] as Entry).command);
    if (command.type === "write") return command.attempt;
  }
  return null;
}

/** The moments of one batch. Infinity: it has not happened. */
export interface BatchTimes {
  /** When the previous batch was flushed or committed. The leader waits for that before it appends. */
  readonly diskIdleAt: Instant;
  readonly appendedAt: Instant;
  readonly flushedAt: Instant;
  readonly committedAt: Instant;
}

/** The times of the batch that contains an attempt, or will contain it. Null if the ring no longer has them. */
export function batchTimesOf(memory: SharedArrayBuffer, attempt: number): BatchTimes | null {
  const cells = new Float64Array(memory);
  const batches = cells[0] as number;
  const oldest = Math.max(0, batches - batchesMax + marginRows);
  let [low, high] = [oldest, batches];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if ((cells[cellOf(middle, columns.attempt)] as number) < attempt) low = middle + 1;
    else high = middle;
  }
  // The first batch of a leader contains no request.
  if (low === oldest) return null;
  const read = (batch: number, column: number): Instant =>
    batch < batches ? instant(cells[cellOf(batch, column)] as number) : never;
  return {
    diskIdleAt: instant(Math.min(read(low - 1, columns.flushedAt), read(low - 1, columns.committedAt))),
    appendedAt: read(low, columns.appendedAt),
    flushedAt: read(low, columns.flushedAt),
    committedAt: read(low, columns.committedAt),
  };
}
