// Opens the data directory of a node. `identity.json` records which node it belongs to. A directory of another node, or
// with foreign files, is rejected without changes. A lock prevents two processes from using the directory at the
// same time (see directory-lock.ts). Data are discarded only if they contain no write of a client.
//
// The lock also holds against other containers. But on some file systems, such as NFS with `nolock`, only one machine
// sees it, so a node elsewhere could take the directory over. Lost sectors at the end of the log look like unwritten
// space, so a disk that loses flushed writes has the same effect as an old copy of the directory.
//
//   log/                 the write-ahead log: the vote and the entries, in files of 1 MiB
//   snapshots.mdb        the newest snapshot (LMDB, with snapshots.mdb-lock); it reuses free space, but never shrinks
//   history/             this node's history of locks (LMDB); the node also starts without it
//   history/absences     when this node had no leader, or was down
//   last-backup          the time of the newest known backup, for `lockmgr health`
//   dropped-tokens.json  digests of the current and former tokens of the access file, to detect one that returns
//   identity.json        the node, region, cluster, directory id, restore id and format version
//   restored.backup      the backup to load at the first start; removed afterwards
//   other-cluster        the node of another cluster whose call has made this node stop itself
//   lockmgr.lock         the process that has locked the directory; harmless if a crash leaves it behind

import { randomBytes } from "node:crypto";
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import type { RegionId } from "../actors/core/scalars.ts";
import { emptySlice } from "../actors/formats/records.ts";
import { hasOnlyFirstEntries } from "../actors/raft/log.ts";
import { table } from "../config/table.ts";
import { exitCodes, StartError } from "../host/io-actor.ts";
import { readBackup } from "./backup/format.ts";
import { isPartialOf, makeDirectory } from "./backup/new-file.ts";
import { lockDirectory } from "./directory-lock.ts";
import { flushDirectory } from "./flush.ts";
import { historyDirectory } from "./history/path.ts";
import { lockFile } from "./lock-file.ts";
import { readLog, type StoredLog } from "./write-ahead-log.ts";

/** The version of the files in the directory. */
const format = 7;

const identityFile = "identity.json";
const databaseFile = "snapshots.mdb";
const logDirectory = "log";
/** A backup with which the node starts. `lockmgr snapshot restore` creates it, and the first start imports it. */
export const restoredFile = "restored.backup";
/** Exists when another cluster has named this node, which had created its own. It names the caller. */
const otherClusterFile = "other-cluster";

/**
 * Files that an empty directory may contain: the directory of a file system, the directories of `npm run cluster`, and
 * the files of an interrupted first start.
 */
const isIgnored = (name: string): boolean =>
  name === "lost+found" ||
  name === "cluster" ||
  name === restoredFile ||
  name === lockFile ||
  name.startsWith(`${lockFile}.`) ||
  name === `${identityFile}.new`;

const isPartialBackup = (name: string): boolean => isPartialOf(restoredFile, name);

/** The node that a directory belongs to. */
export interface DirectoryIdentity {
  readonly clusterId: string;
  readonly regionId: RegionId;
  /** NODE_ID as configured. */
  readonly nodeId: string;
  /** Equal for all nodes that were restored from the same backup. Null if this one was not. */
  readonly restoreId: string | null;
}

interface StoredIdentity extends DirectoryIdentity {
  readonly format: number;
  /** A random id of the directory. The cluster rejects a member that returns with another one. */
  readonly directoryId: string;
  /**
   * Whether the database has been created. If it is missing afterwards, the node has lost its vote and must not start.
   */
  readonly inUse: boolean;
}

export interface DataDirectory extends StoppedDirectory {
  readonly directoryId: string;
  /** The backup with which the node starts, if there is one. */
  readonly restoredPath: string;
  /** Whether the directory already contains a database. */
  readonly inUse: boolean;
  /** Whether the directory belongs to this user, and other users can read it. */
  readonly isOpenToOthers: boolean;
  /** Records durably that the database has been created. */
  readonly markInUse: () => void;
}

/** The data of a node that is not running. */
export interface StoppedDirectory {
  readonly databasePath: string;
  /** The directory of the write-ahead log. */
  readonly logPath: string;
  /** Releases the lock, so that another process can use the directory. */
  readonly release: () => void;
}

/**
 * Locks the directory for this process, and creates it if it is missing. Throws a `StartError`, without changes, if the
 * directory belongs to another node, contains foreign files, is in use, or cannot be written.
 * `onLost` is called if another process takes over the lock later.
 */
export async function openDataDirectory(
  directory: string,
  identity: DirectoryIdentity,
  onLost: (error: Error) => void,
): Promise<DataDirectory> {
  const path = resolve(directory);
  prepare(path);
  checkIdentity(path, identity);
  const release = await lockDirectory(path, onLost);
  try {
    const stored = withoutOwnCluster(path, checkIdentity(path, identity));
    if (readRestoreId(path, stored) !== identity.restoreId) {
      throw new StartError(`DATA_DIR ${path} was changed while this node started. Start it again.`, exitCodes.usage);
    }
    const inUse = stored?.inUse ?? false;
    const directoryId = stored?.directoryId ?? newDirectoryId();
    if (stored?.regionId !== identity.regionId) writeIdentity(path, { ...identity, directoryId, inUse });
    return {
      databasePath: join(path, databaseFile),
      logPath: join(path, logDirectory),
      directoryId,
      restoredPath: join(path, restoredFile),
      inUse,
      isOpenToOthers: isOpenToOthers(path),
      markInUse: () => writeIdentity(path, { ...identity, directoryId, inUse: true }),
      release,
    };
  } catch (error) {
    release();
    throw error;
  }
}

const newDirectoryId = (): string => randomBytes(9).toString("base64url");

/** Records durably that another cluster names the node that runs with this directory. Throws a `StartError`. */
export function recordOtherCluster(directory: string, caller: string): void {
  const path = resolve(directory);
  try {
    writeFileSync(join(path, otherClusterFile), `${caller}\n`, { flush: true });
    flushDirectory(path);
  } catch (error) {
    throw new StartError(
      `another cluster names this node, and that cannot be recorded in DATA_DIR ${path}: ${reason(error)}`,
      exitCodes.cannotCreate,
    );
  }
}

/**
 * Empties the directory if another cluster names its node, and returns the new identity. Throws a `StartError` if
 * something was written. After a crash between two steps, the next start repeats them.
 */
function withoutOwnCluster(path: string, stored: StoredIdentity | null): StoredIdentity | null {
  const marker = join(path, otherClusterFile);
  if (stored === null || !existsSync(marker)) return stored;
  if (stored.inUse && !logHolds(path, isBlank)) {
    throw new StartError(
      `this node has created a cluster of its own, or has joined one, and has served writes, but ${readFileSync(marker, "utf8").trim()} belongs to another cluster that names it or one of its members. Both could grant the same lock. First check which of them your clients use. To join that cluster, stop the clients that hold locks of this node, move DATA_DIR ${path} away, and start the node with CREATE_CLUSTER=false. To keep the data of this node instead, stop all nodes of that cluster or remove the named node there, and then delete ${marker}.`,
      exitCodes.usage,
    );
  }
  const emptied = { ...stored, directoryId: newDirectoryId(), inUse: false };
  writeIdentity(path, emptied);
  for (const name of [databaseFile, `${databaseFile}-lock`, logDirectory, historyDirectory, otherClusterFile]) {
    rmSync(join(path, name), { recursive: true, force: true });
    flushDirectory(path);
  }
  return emptied;
}

/** Whether the log is complete, and contains only the entries with which leaders begin their terms. */
const isBlank = ({ entries, last }: StoredLog): boolean =>
  entries.length === last && hasOnlyFirstEntries({ base: emptySlice.position, entries });

/** Whether the node has never had a leader, and has never voted. */
const isUntouched = ({ hardState, last }: StoredLog): boolean => hardState.term === 0 && last === 0;

/** False if the log cannot be read: then nothing is known about it. */
function logHolds(path: string, condition: (log: StoredLog) => boolean): boolean {
  try {
    return condition(readLog(join(path, logDirectory)));
  } catch {
    return false;
  }
}

/** The region of the node that a directory belongs to. Null if there is none; see `restoreIdIn`. */
export function regionIn(directory: string): RegionId | null {
  try {
    return readIdentity(resolve(directory))?.regionId ?? null;
  } catch {
    return null;
  }
}

/** Locks the directory of a stopped node for reading. Throws a `StartError` if it has no data, or is in use. */
export async function openStoppedDirectory(
  directory: string,
): Promise<StoppedDirectory & Pick<DirectoryIdentity, "clusterId" | "restoreId">> {
  const path = resolve(directory);
  const stored = readIdentity(path);
  if (stored === null || !stored.inUse) throw new StartError(`${path} contains no data of a node`, exitCodes.usage);
  checkFormat(path, stored);
  const { clusterId, restoreId } = stored;
  const release = await lockDirectory(path, () => undefined, { onlyReads: true });
  return { databasePath: join(path, databaseFile), logPath: join(path, logDirectory), clusterId, restoreId, release };
}

/** Whether a node has used the directory, or a restore to it is complete. */
export const hasNodeData = (directory: string): boolean =>
  [identityFile, restoredFile].some((name) => existsSync(join(directory, name)));

/**
 * Creates and locks a directory for a backup with which its node will start. Returns the path of that backup. Throws a
 * `StartError` if the directory is not empty.
 */
export async function openEmptyDirectory(directory: string): Promise<Pick<DataDirectory, "restoredPath" | "release">> {
  const path = resolve(directory);
  prepare(path);
  const release = await lockDirectory(path, () => undefined);
  const file = listing(path).find((name) => name === restoredFile || (!isIgnored(name) && !isPartialBackup(name)));
  if (file === undefined) {
    for (const name of listing(path).filter(isPartialBackup)) rmSync(join(path, name));
    return { restoredPath: join(path, restoredFile), release };
  }
  release();
  throw new StartError(`${path} is not empty: it contains ${file}. Use an empty directory.`, exitCodes.usage);
}

/**
 * The restore id of the node that a directory belongs to. A directory that cannot be read has none: the storage actor
 * opens it next, and reports the problem.
 */
export function restoreIdIn(directory: string): string | null {
  const path = resolve(directory);
  try {
    return readRestoreId(path, readIdentity(path));
  } catch {
    return null;
  }
}

function readRestoreId(path: string, stored: StoredIdentity | null): string | null {
  if (stored !== null) return stored.restoreId;
  const backup = join(path, restoredFile);
  if (!existsSync(backup)) return null;
  try {
    return readBackup(backup, ({ header }) => header.restoreId);
  } catch (error) {
    throw new StartError(`cannot read the backup with which this node starts: ${reason(error)}`, exitCodes.damagedData);
  }
}

const reason = (error: unknown): string => (error instanceof Error ? error.message : String(error));

function prepare(path: string): void {
  try {
    makeDirectory(resolve(path));
  } catch (error) {
    throw new StartError(`cannot create DATA_DIR ${path}: ${reason(error)}`, exitCodes.cannotCreate);
  }
}

/**
 * Whether other users can read the directory. Volumes that belong to another user do not count: on Kubernetes they are
 * shared through the group, and only the owner could change that.
 */
function isOpenToOthers(path: string): boolean {
  const { uid, mode } = statSync(path);
  return uid === process.getuid?.() && (mode & 0o077) !== 0;
}

/** Verifies that the directory belongs to this node. Returns its identity, or null if the directory is empty. */
function checkIdentity(path: string, identity: DirectoryIdentity): StoredIdentity | null {
  const stored = readIdentity(path);
  if (stored === null) {
    // A restore that is killed in its last step leaves the backup under both names.
    const isRestored = existsSync(join(path, restoredFile));
    const foreign = listing(path).find((name) => !isIgnored(name) && !(isRestored && isPartialBackup(name)));
    if (foreign === undefined) return null;
    if (isPartialBackup(foreign)) {
      throw new StartError(
        `DATA_DIR ${path} contains only a part of a backup. Run \`lockmgr snapshot restore\` again.`,
        exitCodes.usage,
      );
    }
    throw new StartError(
      `DATA_DIR ${path} contains ${foreign}, but not identity.json, so it is not a data directory of lockmgr. Use an empty directory. If this node has used this one before, restore identity.json.`,
      exitCodes.usage,
    );
  }
  checkFormat(path, stored);
  const differences = (["clusterId", "regionId", "nodeId"] as const)
    .filter((field) => stored[field] !== identity[field] && !(field === "regionId" && isRegionOpen(path, stored)))
    .map((field) => `${field} is "${stored[field]}" in the directory and "${identity[field]}" in the settings`);
  if (differences.length > 0) {
    throw new StartError(`DATA_DIR ${path} belongs to another node: ${differences.join(", ")}.`, exitCodes.usage);
  }
  const missing = [databaseFile, logDirectory].find((name) => !existsSync(join(path, name)));
  if (stored.inUse && missing !== undefined) {
    throw new StartError(`DATA_DIR ${path} is damaged: ${missing} is missing. ${howToRejoin}`, exitCodes.damagedData);
  }
  return stored;
}

/** A node without REGION_ID waits in the default region until it knows that of its cluster. */
const isRegionOpen = (path: string, { regionId, restoreId }: StoredIdentity): boolean =>
  regionId === table.REGION_ID.defaultValue && restoreId === null && logHolds(path, isUntouched);

function checkFormat(path: string, { format: found }: StoredIdentity): void {
  if (found === format) return;
  throw new StartError(
    `DATA_DIR ${path} has format ${found}, but this version needs format ${format}. ${remedyFor(found, path)}`,
    exitCodes.usage,
  );
}

function remedyFor(found: number, path: string): string {
  if (found > format) return "Start the version that created it.";
  if (found === 1 || found === 2) {
    return (
      "Release b606a57 wrote it. Do not start with an empty directory: held locks would be granted again. Stop all " +
      `nodes of all regions. In a git checkout of lockmgr, run \`npm run migrate -- FILE ${path}\`, with the ` +
      "directories of the other nodes as further arguments. Then run `lockmgr snapshot restore FILE --data-dir NEW` " +
      'for every node. See "Migrate the data of b606a57" in docs/operate/UPGRADING.md.'
    );
  }
  return (
    "No release wrote this format, and it cannot be migrated. Start the version that created it, or start an empty " +
    "cluster: stop all nodes of all regions, wait until all leases have expired, and run " +
    "`lockmgr snapshot restore --first-token N --data-dir NEW` for every node, with an N above every token so far."
  );
}

/** The remedy for a damaged directory. */
export const howToRejoin =
  "Nothing was changed. If the other members are a quorum, move the directory away and start this node with CREATE_CLUSTER=false: the cluster then replaces it. Otherwise restore a backup.";

function listing(path: string): string[] {
  try {
    return readdirSync(path);
  } catch (error) {
    throw new StartError(`cannot read DATA_DIR ${path}: ${reason(error)}`, exitCodes.cannotCreate);
  }
}

function readIdentity(path: string): StoredIdentity | null {
  const file = join(path, identityFile);
  let text: string;
  try {
    text = readFileSync(file, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw new StartError(`cannot read DATA_DIR ${path}: ${reason(error)}`, exitCodes.cannotCreate);
  }
  const stored = parseIdentity(text);
  if (stored === null) {
    throw new StartError(
      `DATA_DIR ${path} is damaged: ${identityFile} is invalid. ${howToRejoin}`,
      exitCodes.damagedData,
    );
  }
  return stored;
}

function parseIdentity(text: string): StoredIdentity | null {
  try {
    const stored = JSON.parse(text) as Partial<StoredIdentity>;
    const { clusterId, regionId, nodeId, inUse } = stored;
    const isComplete =
      typeof stored.format === "number" &&
      typeof clusterId === "string" &&
      typeof regionId === "string" &&
      typeof nodeId === "string" &&
      typeof inUse === "boolean";
    if (!isComplete) return null;
    // Other formats may not have these ids.
    const missing = stored.format === format ? undefined : "";
    const { directoryId = missing, restoreId = missing } = stored;
    if (typeof directoryId !== "string" || restoreId === undefined) return null;
    return { format: stored.format as number, clusterId, regionId, nodeId, directoryId, restoreId, inUse };
  } catch {
    return null;
  }
}

/** Replaces the identity atomically: a crash leaves either the old or the new one. */
function writeIdentity(path: string, identity: Omit<StoredIdentity, "format">): void {
  const { clusterId, regionId, nodeId, directoryId, restoreId, inUse } = identity;
  const written = { format, clusterId, regionId, nodeId, directoryId, restoreId, inUse };
  const file = join(path, identityFile);
  try {
    rmSync(`${file}.new`, { force: true });
    writeFileSync(`${file}.new`, `${JSON.stringify(written, null, 2)}\n`, { flag: "wx", flush: true });
    renameSync(`${file}.new`, file);
    flushDirectory(path);
  } catch (error) {
    throw new StartError(`cannot write to DATA_DIR ${path}: ${reason(error)}`, exitCodes.cannotCreate);
  }
}
