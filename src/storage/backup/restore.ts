// Prepares the data directory of a node of a new cluster: writes a backup with raised counters, which the node imports
// when it starts. Every node gets the same contents from the same file, whenever and wherever this runs.

import { createHash, randomUUID } from "node:crypto";
import { wallTime } from "../../actors/core/scalars.ts";
import { emptySlice } from "../../actors/formats/records.ts";
import { forNewCluster, headStartFor, highestFor, room } from "../../actors/lock/snapshot/backup.ts";
import { counterMax, firstTokenMax, withHeadStart } from "../../actors/rules/counters.ts";
import { slice as sliceCodec } from "../../host/codec/replication.ts";
import { encode } from "../../host/codec/schema.ts";
import { exitCodes, StartError } from "../../host/io-actor.ts";
import { openEmptyDirectory, restoredFile } from "../data-directory.ts";
import { pack } from "../snapshot/compression-job.ts";
import { type Backup, type BackupSource, newBackupEncoder, readBackup } from "./format.ts";
import { createBackup } from "./new-file.ts";
import { type BackupSummary, summaryOf } from "./summary.ts";

export { hasNodeData } from "../data-directory.ts";

interface RestoreOptions {
  /** The backup. Null starts an empty cluster. */
  readonly file: BackupSource | null;
  readonly directory: string;
  /** The new cluster issues no lower token. */
  readonly firstToken: number;
}

type Origin = Omit<RestoreOptions, "directory">;

/** Returns what the new cluster starts with. Changes nothing if the backup is damaged or the directory is not empty. */
export async function restoreBackup({ directory, ...origin }: RestoreOptions): Promise<BackupSummary> {
  const write = writerOf(origin, "");
  const { restoredPath, release } = await openEmptyDirectory(directory);
  try {
    return await createBackup(restoredPath, write);
  } finally {
    release();
  }
}

/**
 * The files for the data directories of all nodes at once. So they can have a restore id of their own, which keeps the
 * nodes of an earlier restore of the same backup out.
 */
export function restoredFiles(origin: Origin): { files: Record<string, Uint8Array>; summary: BackupSummary } {
  const parts: Uint8Array[] = [];
  writerOf(origin, randomUUID())((part) => void parts.push(Buffer.from(part)));
  const bytes = Buffer.concat(parts);
  return { files: { [restoredFile]: bytes }, summary: summaryOf({ name: restoredFile, bytes }) };
}

function writerOf({ file, firstToken }: Origin, nonce: string): (append: (bytes: Uint8Array) => void) => void {
  if (firstToken > firstTokenMax) {
    const limit = `${firstTokenMax} (2^51)`;
    throw new StartError(`--first-token ${firstToken} is too high: the limit is ${limit}`, exitCodes.usage);
  }
  const options = { firstToken, nonce, headStart: newHeadStart(file, firstToken) };
  return (append) =>
    file === null
      ? writeRaised(noBackup, options, append)
      : readBackup(file, (backup) => writeRaised(backup, options, append));
}

/** An empty lock table. */
const noBackup: Backup = {
  header: { id: "", clusterId: "", restoreId: null, savedAt: wallTime(0) },
  slices: [{ slice: emptySlice, body: encode(sliceCodec, emptySlice) }],
};

function newHeadStart(file: BackupSource | null, firstToken: number): number {
  const summary = file === null ? { ...noBackup.header, ...emptySlice.counters } : summaryOf(file);
  const beginning = { savedAt: summary.savedAt, firstToken };
  const highest = highestFor(summary, beginning);
  if (highest > counterMax) {
    const remedy =
      "restore an older backup; if stores have seen higher tokens, stop all writers and reset their fences";
    throw new StartError(
      `the tokens of this backup would continue at ${highest} (maximum ${counterMax}): ${remedy}`,
      exitCodes.usage,
    );
  }
  // Without a backup no time is known, but every clock shows more than `room`.
  return file === null && firstToken <= room ? 0 : headStartFor(summary, beginning);
}

function writeRaised(
  { header, slices }: Backup,
  { firstToken, nonce, headStart }: { readonly firstToken: number; readonly nonce: string; readonly headStart: number },
  append: (bytes: Uint8Array) => void,
): void {
  const encoder = newBackupEncoder();
  append(encoder.begin({ ...header, restoreId: withHeadStart(restoreIdOf(header.id + nonce, firstToken), headStart) }));
  for (const { slice } of slices) {
    append(encoder.slice(pack(encode(sliceCodec, forNewCluster(slice, { savedAt: header.savedAt, firstToken })))));
  }
}

/** Nodes with equal ids have started with the same lock table and the same counters. */
const restoreIdOf = (backupId: string, firstToken: number): string =>
  createHash("sha256").update(`${backupId} ${firstToken}`).digest("hex").slice(0, 16);
