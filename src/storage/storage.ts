// The storage actor: stores term, vote, log entries and snapshots. The log is a write-ahead log, and the snapshots are
// in a database. Writes are acknowledged after the flush. Messages that arrive during a commit are written together by
// the next one (group commit). A failed commit stops the node, because the contents of the page cache are unknown after
// a failed flush.

import { emptyHistogram, record } from "../actors/collections/histogram.ts";
import type { Inspection } from "../actors/core/actor.ts";
import type { StorageFacts } from "../actors/core/facts.ts";
import { invariant } from "../actors/core/invariant.ts";
import type { Entry, HardState, RaftToStorage, SnapshotPosition } from "../actors/core/messages.ts";
import { type Instant, type LogIndex, logIndex, wallTime } from "../actors/core/scalars.ts";
import { newDiskSpeed, recordFlush } from "../actors/rules/slow-disk.ts";
import { flushRecorderIn } from "../host/batch-times.ts";
import type { ActorContext, IoActor, IoMessage } from "../host/io-actor.ts";
import type { DataDirectory } from "./data-directory.ts";
import type { Change, StorageDatabase } from "./database.ts";
import { watchDiskSpace } from "./disk-space.ts";
import { commitInGroups } from "./group-commit.ts";
import type { Loaded, Stored } from "./load.ts";
import type { SnapshotCatalog } from "./snapshot/catalog.ts";
import type { SnapshotCompressor } from "./snapshot/compression.ts";
import { openSnapshotStore } from "./snapshot/store.ts";
import { replaceFrom, type WriteAheadLog } from "./write-ahead-log.ts";

interface Running {
  readonly context: ActorContext<"storage">;
  readonly directory: DataDirectory;
  readonly database: StorageDatabase;
  readonly catalog: SnapshotCatalog;
  readonly compressor: SnapshotCompressor;
  readonly wal: WriteAheadLog;
  readonly stored: Loaded["stored"];
}

export function runStorage(
  { context, directory, database, catalog, compressor, wal, stored }: Running,
  loadedEntries: Loaded["entries"],
): IoActor<"storage"> {
  const { settings, post, fail } = context;
  const log = openLogStore(context, stored, wal);
  /** The snapshot of the leader that the current commit installs. */
  let restartAfter: SnapshotPosition | null = null;
  const commits = commitInGroups<Change>(async (changes) => {
    // A snapshot of this node is never newer than its log.
    await log.flushed();
    await database.commit((transaction) => {
      for (const change of changes) change.write(transaction);
    });
    if (restartAfter === null) return;
    await log.flushed(restartAfter);
    restartAfter = null;
  }, fail);
  const snapshots = openSnapshotStore({
    context,
    catalog,
    leftovers: stored.leftovers,
    compressor,
    enqueue: commits.enqueue,
    restartLog: (position) => {
      restartAfter = position;
    },
  });
  const diskSpace = watchDiskSpace(
    {
      directory: settings.dataDir,
      mapBytes: settings.mapBytes,
      usedBytes: database.usedBytes,
      historyBytesMax: settings.config.node.history?.bytesMax ?? 0,
    },
    (isLow) => {
      context.log.warn(
        { isLow },
        isLow
          ? "disk space is low: as the leader, this node transfers its leadership, or rejects new locks and leases"
          : "disk space is sufficient again",
      );
      post("gateway", { type: "limit", limit: "disk-full", isReached: isLow });
    },
  );

  let isStopped = false;
  const begin = (entries: Loaded["entries"]): void => {
    if (isStopped) return;
    const { hardState, snapshot } = stored;
    const contents = { directory: directory.directoryId, hardState, snapshot: snapshot?.position ?? null, entries };
    post("raft", { type: "loaded", ...contents, loadedAt: wallTime(Math.max(0, Date.now())) });
    snapshots.removeLeftovers();
    void diskSpace.check().catch(fail);
  };
  void afterStart(context, begin, loadedEntries);

  function receive(message: IoMessage<"storage">): void {
    switch (message.type) {
      case "append":
        log.append(message);
        break;
      case "compact":
        invariant(message.through <= (snapshots.installed()?.index ?? 0), "only entries in a snapshot are compacted");
        log.compact(message.through);
        break;
      case "readChunk":
        snapshots.read(message);
        break;
      case "receiveChunk":
        snapshots.receive(message);
        break;
      case "snapshotTaken":
        snapshots.take(message.slice);
        break;
    }
  }

  return {
    receive,
    inspect: (): StorageFacts & Inspection => ({
      ...log.inspect(),
      snapshotIndex: snapshots.installed()?.index ?? 0,
      historyBytes: diskSpace.historyBytes(),
      snapshotCommits: commits.count(),
      usedBytes: database.usedBytes() + wal.usedBytes(),
      usedShare: diskSpace.usedShare(),
      spaceLow: diskSpace.isDiskLow() ? 1 : 0,
    }),
    stop: async () => {
      isStopped = true;
      diskSpace.close();
      await snapshots.stop();
      const isDurable = await commits.stop();
      await log.stop();
      await compressor.close();
      await wal.close();
      // After a failed commit, closing the database could hang.
      if (isDurable) await database.close();
      directory.release();
    },
  };
}

/**
 * The node takes part in the cluster only when it can serve clients. `argument` is not captured by `run`, because the
 * closures of an actor would keep it in memory.
 */
async function afterStart<Argument>(
  { nodeStarted }: ActorContext<"storage">,
  run: (argument: Argument) => void,
  argument: Argument,
): Promise<void> {
  await nodeStarted();
  setImmediate(run, argument);
}

// The log: writes term, vote and entries to the write-ahead log, and notifies raft when they are durable.

type Append = Extract<RaftToStorage, { type: "append" }>;

type Job =
  | { readonly type: "append"; readonly message: Append; readonly done: () => void }
  /** If a snapshot has replaced the log, it continues after `restartAfter`. */
  | {
      readonly type: "barrier";
      readonly restartAfter: SnapshotPosition | null;
      readonly done: () => void;
      readonly failed: (error: Error) => void;
    };

interface LogStore {
  readonly append: (message: Append) => void;
  readonly compact: (through: LogIndex) => void;
  /**
   * Resolves when everything that was appended before is durable. With a position, the log is then replaced by an empty
   * one that continues after it.
   */
  readonly flushed: (restartAfter?: SnapshotPosition) => Promise<void>;
  readonly stop: () => Promise<boolean>;
  readonly inspect: () => Inspection;
}

function openLogStore(context: ActorContext<"storage">, stored: Stored, wal: WriteAheadLog): LogStore {
  const { post, fail, now, log, settings } = context;
  // The state after the batch that is currently written.
  let { hardState, last } = stored;
  let compacted = stored.snapshot?.position.index ?? logIndex(0);
  let entriesAppended = 0;
  const flushDurations = emptyHistogram();
  const speed = newDiskSpeed();
  const shareFlush = flushRecorderIn(context.batchTimes);

  const commits = commitInGroups<Job>(async (jobs) => {
    const entries: Entry[] = [];
    let changed: HardState | null = null;
    let isRestart = false;
    for (const job of jobs) {
      if (job.type === "barrier") {
        if (job.restartAfter === null) continue;
        entries.length = 0;
        isRestart = true;
        last = job.restartAfter;
        compacted = last.index;
        continue;
      }
      const { message } = job;
      changed = message.hardState ?? changed;
      const first = message.entries[0];
      if (first === undefined) continue;
      invariant(first.index > compacted && first.index <= last.index + 1, "appended entries leave no gap in the log");
      replaceFrom(entries, message.entries);
      const { index, term } = message.entries.at(-1) as Entry;
      last = { index, term };
      entriesAppended += message.entries.length;
    }
    hardState = changed ?? hardState;
    if (changed !== null || isRestart || entries.length > 0) {
      const startedAt = now();
      await wal.write({ hardState, isRestart, entries, last: last.index });
      onFlushed(startedAt, now());
    }
    reportPersisted(jobs);
  }, fail);

  function onFlushed(startedAt: Instant, endedAt: Instant): void {
    record(flushDurations, endedAt - startedAt);
    shareFlush(endedAt - startedAt);
    const { nodeId, electionMsMin } = settings.config.node;
    if (!recordFlush(speed, startedAt, endedAt, electionMsMin)) return;
    const flushMs = Math.round(endedAt - startedAt);
    if (speed.isSlow) log.warn({ flushMs }, `the disk of ${nodeId} is slow: flushes take over ${electionMsMin} ms`);
    else log.info({ flushMs }, `the disk of ${nodeId} is fast again`);
    post("raft", { type: "diskSpeed", isSlow: speed.isSlow });
  }

  /** One message reports all appends of a batch. */
  function reportPersisted(jobs: readonly Job[]): void {
    const append = jobs.findLast((job) => job.type === "append");
    if (append === undefined) return;
    const { replacements } = append.message;
    const flushedAt = wallTime(Math.max(0, Date.now()));
    post("raft", { type: "persisted", replacements, hardState, lastIndex: last.index, lastTerm: last.term, flushedAt });
  }

  return {
    append: (message) =>
      commits.enqueue({
        type: "append",
        message,
        done: () => {
          for (const envelope of message.release) post("peers", envelope);
        },
      }),
    compact: (through) => {
      compacted = logIndex(Math.max(compacted, through));
      wal.compact(through);
    },
    flushed: (restartAfter) =>
      new Promise((done, failed) => {
        commits.enqueue({ type: "barrier", restartAfter: restartAfter ?? null, done, failed });
      }),
    stop: commits.stop,
    inspect: () => ({
      lastIndex: last.index,
      entriesAppended,
      commits: commits.count(),
      flushDurations,
      diskSlow: Number(speed.isSlow),
    }),
  };
}
