// Starts the storage actor: opens the data directory, and reads and verifies its data. Every failure becomes an error
// for the operator, with an exit code.

import { rmSync } from "node:fs";
import type { Settings } from "../config/settings.ts";
import { UnknownKindError } from "../host/codec/errors.ts";
import { type ActorContext, exitCodes, type IoActor, StartError } from "../host/io-actor.ts";
import { importBackup } from "./backup/import.ts";
import { howToRejoin, openDataDirectory } from "./data-directory.ts";
import { openDatabase, probeDatabase, type StorageDatabase } from "./database.ts";
import { type Loaded, loadSnapshot, type StoredSnapshot, withLog } from "./load.ts";
import { openCatalog } from "./snapshot/catalog.ts";
import { openCompressor } from "./snapshot/compression.ts";
import { sendToLock } from "./snapshot/store.ts";
import { runStorage } from "./storage.ts";
import { createLog, openLog, readLogInTurns, type WriteAheadLog } from "./write-ahead-log.ts";

/** Resolves when all data on disk has been read and verified. */
export async function startStorage(context: ActorContext<"storage">): Promise<IoActor<"storage">> {
  const { settings, fail } = context;
  const { clusterId, regionId } = settings.config.cluster;
  const identity = { clusterId, regionId, nodeId: settings.nodeName, restoreId: settings.restoreId };
  const directory = await openDataDirectory(settings.dataDir, identity, fail);
  if (directory.isOpenToOthers) {
    const remedy = `chmod -R go= ${settings.dataDir}`;
    context.log.warn({ remedy }, `other users of this machine can read DATA_DIR ${settings.dataDir}`);
  }
  const compressor = openCompressor(isSealed(settings));
  let database: StorageDatabase | null = null;
  try {
    if (directory.inUse) await probeDatabase(directory);
    database = openDatabase(directory, { mapBytes: settings.mapBytes });
    if (!directory.inUse) {
      await createLog(directory.logPath, await importBackup(database, directory.restoredPath));
      directory.markInUse();
    }
    rmSync(directory.restoredPath, { force: true });
    const inDatabase = loadSnapshot(database.tables);
    const catalog = openCatalog(database.tables, inDatabase);
    // The lock actor restores the table while the log is read.
    await sendToLock({ post: context.post, catalog, compressor, isOutdated: () => false });
    const { wal, stored, entries } = await loadLog(directory.logPath, inDatabase, isSealed(settings));
    return runStorage({ context, directory, database, catalog, compressor, wal, stored }, entries);
  } catch (error) {
    await compressor.close();
    await database?.close();
    directory.release();
    throw asStartError(error, { dataDir: settings.dataDir, inUse: directory.inUse });
  }
}

/** Whether commands and the records of snapshots stay encoded, because only another thread reads them. */
const isSealed = ({ threads }: Settings): boolean => threads === "separate";

async function loadLog(
  path: string,
  inDatabase: StoredSnapshot,
  keepSealed: boolean,
): Promise<Pick<Loaded, "stored" | "entries"> & { readonly wal: WriteAheadLog }> {
  const log = await readLogInTurns(path, keepSealed);
  const { stored, entries, mustRestartLog } = withLog(inDatabase, log);
  const wal = openLog(path, log);
  if (mustRestartLog) {
    await wal.write({ hardState: stored.hardState, isRestart: true, entries: [], last: stored.last.index });
  }
  return { wal, stored, entries };
}

function asStartError(error: unknown, { dataDir, inUse }: { dataDir: string; inUse: boolean }): StartError {
  if (error instanceof StartError) return error;
  const reason = error instanceof Error ? error.message : String(error);
  if (error instanceof UnknownKindError) {
    const message = `DATA_DIR ${dataDir} was written by a newer version: ${reason}. Nothing was changed. Start the newer version.`;
    return new StartError(message, exitCodes.damagedData);
  }
  if (!inUse)
    return new StartError(`cannot create the database in DATA_DIR ${dataDir}: ${reason}`, exitCodes.cannotCreate);
  if (isSystemError(error)) return new StartError(`cannot use DATA_DIR ${dataDir}: ${reason}`, exitCodes.io);
  return new StartError(`DATA_DIR ${dataDir} is damaged: ${reason}. ${howToRejoin}`, exitCodes.damagedData);
}

/** Whether the system has rejected an operation, which says nothing about the data. */
const isSystemError = (error: unknown): boolean =>
  error instanceof Error && typeof (error as NodeJS.ErrnoException).syscall === "string";
