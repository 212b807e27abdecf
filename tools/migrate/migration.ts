// The steps of a migration. The file appears when it is complete and verified, and nothing else is changed. Everything
// that can be checked without the old release is checked before that is built.

import { accessSync, constants, lstatSync, realpathSync, statSync } from "node:fs";
import { dirname, sep } from "node:path";
import { retention } from "../../src/actors/core/config.ts";
import { addSlice, finishRestoration } from "../../src/actors/lock/snapshot/snapshot.ts";
import { emptyTable } from "../../src/actors/lock/table/table.ts";
import { createBackup } from "../../src/storage/backup/new-file.ts";
import type { BackupSummary } from "../../src/storage/backup/summary.ts";
import { appendTable } from "../../src/storage/backup/table.ts";
import { buildRelease } from "../releases.ts";
import { checkCluster, checkStopped, type OldDirectory, readDirectory, usageError } from "./directories.ts";
import { merge } from "./merge.ts";
import { type Replica, readReplica } from "./replica.ts";

export interface Migration {
  /** All paths are absolute. */
  readonly file: string;
  readonly paths: readonly string[];
  readonly requestsRemembered: number;
}

export interface Migrated {
  readonly summary: BackupSummary;
  readonly warnings: readonly string[];
}

export async function migrate({ file, paths, requestsRemembered }: Migration): Promise<Migrated> {
  const directories = paths.map(readDirectory);
  checkFile(file, directories);
  const incomplete = checkCluster(directories);
  await Promise.all(directories.map(checkStopped));

  const build = await buildRelease("b606a57");
  const replicas: Replica[] = [];
  for (const directory of directories) replicas.push(await readReplica(directory, { build, requestsRemembered }));
  await Promise.all(directories.map(checkStopped));

  const { slice, warnings } = merge(replicas);
  // Building the table checks its invariants now, and not when a node starts with it.
  const table = finishRestoration(addSlice(null, slice, () => emptyTable(retention, 0)));
  const { clusterId } = directories[0] as OldDirectory;
  const summary = await createBackup(file, (append) => appendTable(table, { clusterId, restoreId: null }, append));
  return { summary, warnings: [...warnings, ...incomplete] };
}

function checkFile(file: string, directories: readonly OldDirectory[]): void {
  const folder = dirname(file);
  if (!statSync(folder, { throwIfNoEntry: false })?.isDirectory()) {
    throw usageError(`cannot create ${file}: ${folder} is not a directory`);
  }
  const around = directories.find(({ path }) => `${realpathSync(folder)}${sep}`.startsWith(`${path}${sep}`));
  if (around !== undefined) throw usageError(`${file} is inside ${around.path}, which must not change`);
  if (lstatSync(file, { throwIfNoEntry: false }) !== undefined) {
    throw usageError(`${file} exists already. The first argument is the backup, and must be a new file.`);
  }
  accessSync(folder, constants.W_OK);
}
