// The state of the lock actor: the replicated table, and the progress of its work and its reports.

import { emptyFifo, type Fifo } from "../collections/fifo.ts";
import type { Inbox } from "../core/actor.ts";
import type { Config } from "../core/config.ts";
import type { Audience, CallId, Entry } from "../core/messages.ts";
import { type LogIndex, logIndex, type WallTime, wallTime } from "../core/scalars.ts";
import { type LeaseReserves, leaseReservesAt } from "../rules/limits.ts";
import { newRecorder, type Recorder } from "./history/recorder.ts";
import type { Application } from "./rules/apply.ts";
import type { ApplyContext } from "./rules/apply-context.ts";
import type { ChargedEvent } from "./rules/event-shares.ts";
import type { QueueScan } from "./rules/queue-scan.ts";
import type { Backup } from "./snapshot/backup.ts";
import type { Capture, Restoration } from "./snapshot/snapshot.ts";
import { noStatistics, type Statistics } from "./table/statistics.ts";
import { emptyTable, type Table } from "./table/table.ts";
import type { Pacing, WaitEnds } from "./wait-estimate.ts";
import { noWatching, type Watching } from "./watch/watches.ts";

export interface LockState {
  /** The `incarnation` of this node, which identifies its gateway. */
  readonly gateway: string;
  readonly startedAt: WallTime;
  readonly isDev: boolean;
  readonly auditsGrants: boolean;
  readonly digestEntries: number;
  readonly sliceRecords: number;
  readonly lockTableBytesMax: number;
  readonly freshTable: () => Table;
  table: Table;
  /** Entries that are not completely applied yet, because they need more than one turn of the event loop. */
  applying: Applying | null;
  /** Messages that have arrived in the meantime. They are handled afterwards, in order. */
  readonly backlog: Fifo<LockMessage>;
  /** The snapshot that is being sent to storage. */
  capture: Capture | null;
  /** The backup that is being sent to a client. */
  backup: Backup | null;
  /** The snapshot that is being received from storage. */
  restoration: Restoration | null;
  /**
   * The last entry in the last restored snapshot. Raft may still send entries up to here, which are already in the
   * table.
   */
  restoredIndex: LogIndex;
  /** What the gateway knows of the room in the table. */
  isFull: boolean;
  leaseReserves: LeaseReserves;
  /** Whether an `elapsed` entry was applied since the gateway last received the applied index. */
  isGatewayBehind: boolean;
  /** The index that each `catchUp` waits for. There is at most one for each instance of `clients`. */
  readonly catchUps: Map<CallId, LogIndex>;
  readonly watching: Watching;
  /** For locks with a queue: the time of the last grant, and the average time between two grants. Not replicated. */
  readonly paces: Map<string, Pacing>;
  readonly waitEnds: WaitEnds;
  readonly statistics: Statistics;
  /** The waits that have timed out since `startedAt`. Unlike `statistics`, every node counts all of them. */
  timeouts: number;
  /** Null if this node keeps no history. */
  readonly recorder: Recorder | null;
  /** The last `deadlock` events, newest first. They stay when `watching` has dropped them. */
  lastDeadlocks: readonly ChargedEvent[];
  /** The queries for queues that need more than one turn of the event loop. The first one is in progress. */
  readonly scans: Fifo<QueueScan>;
}

/** What waits while an entry is applied. Of the timeouts, these are only those of `watch` and `history`. */
export type LockMessage = Inbox<"lock">;

export interface Applying {
  readonly entries: readonly Entry[];
  readonly audience: Audience;
  readonly context: ApplyContext;
  /** The position of the next entry in `entries`. */
  next: number;
  /** The entry in progress; null between entries. */
  application: Application | null;
}

export function startLock({ cluster, node }: Config): LockState {
  const freshTable = (): Table => emptyTable(cluster.retention, node.hashSeed);
  return {
    gateway: node.incarnation,
    startedAt: node.startedAt ?? wallTime(0),
    isDev: node.isDev === true,
    auditsGrants: node.auditsGrants === true,
    digestEntries: cluster.digestEntries,
    sliceRecords: node.sliceRecords,
    lockTableBytesMax: node.lockTableBytesMax,
    freshTable,
    table: freshTable(),
    applying: null,
    backlog: emptyFifo(),
    capture: null,
    backup: null,
    restoration: null,
    restoredIndex: logIndex(0),
    isFull: false,
    leaseReserves: leaseReservesAt(0, node.lockTableBytesMax),
    isGatewayBehind: false,
    catchUps: new Map(),
    watching: noWatching(),
    paces: new Map(),
    waitEnds: { recent: new Map(), older: new Map() },
    statistics: noStatistics(),
    timeouts: 0,
    recorder: node.history === undefined ? null : newRecorder(node.history),
    lastDeadlocks: [],
    scans: emptyFifo(),
  };
}
