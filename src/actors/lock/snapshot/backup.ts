// Backups: sends the lock table of this node to a client, slice by slice, and defines how a new cluster starts from it.
// The client reads one slice at a time, so a slow one costs no memory beyond the captured references.

import { type Effect, send } from "../../core/actor.ts";
import type { BackUp, CallId, SnapshotCounters, SnapshotSlice } from "../../core/messages.ts";
import { fencingToken, leaseId, logIndex, type RequestId, type WallTime } from "../../core/scalars.ts";
import { counterAt, firstTokenMax, headStartUnit, perSecond } from "../../rules/counters.ts";
import { outcomeOf } from "../table/deduplication.ts";
import type { Table } from "../table/table.ts";
import { type Capture, captureForBackup, nextSlice, release } from "./snapshot.ts";

type Effects = Effect<"lock">[];

export interface Backup {
  readonly call: CallId;
  /** It contains the outcome of this request. */
  readonly after: RequestId;
  /** Null until the table contains that outcome. */
  capture: Capture | null;
}

/** The parts of the lock actor's state that this file uses. */
interface BackupOwner {
  readonly table: Table;
  readonly sliceRecords: number;
  /** One at a time, because it keeps replaced records in memory. */
  backup: Backup | null;
}

export function backUp(state: BackupOwner, { call, after }: BackUp): Effects {
  if (state.backup !== null) return [endOf(call)];
  state.backup = { call, after, capture: null };
  return beginBackup(state);
}

const endOf = (call: CallId): Effects[number] => send("gateway", { type: "backedUp", call, slice: null });

/** Captures the table for a backup that has waited for the last entries. Must not be called within an entry. */
export function beginBackup(state: BackupOwner): Effects {
  const { backup, table } = state;
  if (backup === null || backup.capture !== null || outcomeOf(table, backup.after) === undefined) return [];
  backup.capture = captureForBackup(table);
  return continueBackup(state);
}

/** Sends the next slice. */
export function continueBackup({ backup, sliceRecords }: BackupOwner): Effects {
  if (backup === null || backup.capture === null) return [];
  const slice = nextSlice(backup.capture, sliceRecords);
  return [send("gateway", { type: "backedUp", call: backup.call, slice })];
}

export function endBackup(state: BackupOwner): void {
  if (state.backup?.capture) release(state.backup.capture);
  state.backup = null;
}

/** The table is being replaced, and there is memory for one table only. */
export function abandonBackup(state: BackupOwner): Effects {
  const { backup } = state;
  endBackup(state);
  return backup === null ? [] : [endOf(backup.call)];
}

// New clusters. The old one may have issued tokens, lease ids and revisions after the backup, and a backup may be
// restored several times. None of these numbers may occur again.

/** More than a cluster issues in years. For counters that do not follow the time. */
export const room = 2 ** 40;

/** How far a counter may be ahead of the clock of the node that has saved it. */
const tolerance = 16 * perSecond;

/** Where a counter of a backup continues. */
function raised(counter: number, { savedAt, firstToken }: Beginning): number {
  const clock = counterAt(savedAt);
  // The cluster may have had a head start itself. A clock that is decades ahead has whole units too.
  const units = Math.floor(counter / headStartUnit) - Math.floor(clock / headStartUnit);
  const time = Math.max(0, units) * headStartUnit + clock;
  // Otherwise a clock is wrong, or an earlier `firstToken` was high. Then later times may not be above the counter.
  const followsTime = time > 0 && clock < firstTokenMax && counter <= time + tolerance;
  return Math.max(followsTime ? counter : counter + room, time, firstToken - 1);
}

interface Beginning {
  /** When the backup was taken. */
  readonly savedAt: WallTime;
  /** No lower token is issued. */
  readonly firstToken: number;
}

type Counters = Pick<SnapshotCounters, "fencingToken" | "leaseId">;

/** The higher of the counters of the new cluster. */
export const highestFor = ({ fencingToken, leaseId }: Counters, beginning: Beginning): number =>
  Math.max(raised(fencingToken, beginning), raised(leaseId, beginning));

/** The head start with which the time is above the counters of the new cluster. So every restore gives new tokens. */
export function headStartFor(counters: Counters, beginning: Beginning): number {
  const ahead = highestFor(counters, beginning) - counterAt(beginning.savedAt) - tolerance;
  return Math.max(Math.ceil(ahead / headStartUnit), 0) * headStartUnit;
}

/**
 * A slice of the lock table with which a new cluster starts. The counters continue as if many entries without an effect
 * had followed. The first leader raises tokens and lease ids again, because only it knows the time.
 *
 * Waiting requests are left out. Clients that still wait repeat their requests. The others would be granted locks that
 * they do not know of. Leader time is left out too, because the old cluster may have renewed any lease since.
 */
export function forNewCluster(slice: SnapshotSlice, beginning: Beginning): SnapshotSlice {
  const { position, counters, records, leaderTime: _, ...rest } = slice;
  return {
    ...rest,
    // No leader can raise the index.
    position: { ...position, index: logIndex(raised(position.index, beginning) + room) },
    counters: {
      ...counters,
      fencingToken: fencingToken(raised(counters.fencingToken, beginning)),
      leaseId: leaseId(raised(counters.leaseId, beginning)),
    },
    records: { ...records, waiters: [] },
  };
}
