// The LMDB database of a node, with its snapshots: the tables, and the only function that changes them. A commit is
// complete when its flush has returned.
//
// `overlappingSync: false` is required for correctness. With lmdb's default, a failed write of the meta page still
// reports success, and after a failed flush the next commit reports success although pages are lost. Without it, the
// writer thread marks a transaction as committed only after LMDB has flushed data and meta page (lmdb's src/writer.cpp,
// `Write`). The promise of a batch then resolves after the flush, or rejects with nothing changed.

import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { crc32 } from "node:zlib";
import { ABORT, type Database, type Key, open, type RootDatabase } from "lmdb";
import { MalformedError } from "../host/codec/errors.ts";
import { installedProgram } from "../system/installation.ts";
import { withChecksum } from "./checksum.ts";
import { crashOf } from "./crash.ts";
import type { DataDirectory } from "./data-directory.ts";
import { prepareDatabaseFile } from "./file-check.ts";
import { flushSynchronousWrites } from "./flush.ts";
import { withinTime } from "./group-commit.ts";

/** The keys of `meta`. */
export type MetaKey = "snapshot";

export interface Tables {
  /** Single records. */
  readonly meta: Database<Uint8Array, MetaKey>;
  /** The chunks of the snapshot and of unfinished snapshots, by [generation, chunk]. */
  readonly chunks: Database<Uint8Array, [generation: number, chunk: number]>;
}

/**
 * The changes of one commit. They are collected before any of them is written, so an encoding error changes nothing.
 */
export interface Transaction {
  readonly put: <Name extends keyof Tables>(table: Name, key: KeyOf<Name>, body: Uint8Array) => void;
  readonly remove: <Name extends keyof Tables>(table: Name, key: KeyOf<Name>) => void;
}

/** A change for the next commit, and a callback that runs when it is durable. */
export interface Change {
  readonly write: (transaction: Transaction) => void;
  readonly done: () => void;
}

type KeyOf<Name extends keyof Tables> = Parameters<Tables[Name]["get"]>[0];

export interface StorageDatabase {
  readonly tables: Tables;
  /** Resolves when all changes of `collect` are durable. After a rejection, the database must not be used any more. */
  readonly commit: (collect: (transaction: Transaction) => void) => Promise<void>;
  /** The used part of the file, without free pages. */
  readonly usedBytes: () => number;
  /** Uses every structure of the file, and changes nothing. */
  readonly rehearse: () => void;
  readonly close: () => Promise<void>;
}

type AnyTable = Database<Uint8Array, Key>;
type Step = (tables: Tables) => unknown;

export function openDatabase(
  directory: Pick<DataDirectory, "databasePath">,
  options: { mapBytes: number },
): StorageDatabase {
  prepareDatabaseFile(directory.databasePath);
  const root = open<Uint8Array>({
    path: directory.databasePath,
    noSubdir: true,
    encoding: "binary",
    maxDbs: 8,
    mapSize: options.mapBytes,
    overlappingSync: false,
  });
  const table = <K extends Key>(name: keyof Tables) => root.openDB<Uint8Array, K>({ name, encoding: "binary" });
  const tables: Tables = { meta: table("meta"), chunks: table("chunks") };
  return {
    tables,
    commit: async (collect) => {
      await commit(root, tables, collect);
      // LMDB writes the meta page with O_DSYNC.
      await withinTime(flushSynchronousWrites(directory.databasePath));
    },
    usedBytes: () => usedBytes(tables),
    rehearse: () => rehearse(root, tables),
    close: async () => {
      await root.close();
    },
  };
}

const probeProgram = fileURLToPath(installedProgram("storage/database-probe"));

/**
 * Rejects with a `MalformedError` if LMDB cannot use the file. Only our records have checksums. LMDB trusts its own
 * structures, and ends the process with a signal if they are damaged. So another process tries them first.
 */
export function probeDatabase({ databasePath }: Pick<DataDirectory, "databasePath">): Promise<void> {
  // Options such as --inspect or --require are meant for the node.
  const env = { ...process.env, NODE_OPTIONS: "" };
  return new Promise((resolve, reject) => {
    execFile(process.execPath, [probeProgram, databasePath], { env }, (error, output) => {
      const problem = output.slice(output.indexOf("\n") + 1);
      const crash = output === "" ? null : crashOf(error);
      const damage = crash === null ? problem : `LMDB ends with ${crash}`;
      if (damage !== "") reject(new MalformedError(`the database file cannot be used: ${damage}`));
      else if (error === null) resolve();
      else reject(Object.assign(error, { syscall: error.syscall ?? "spawn" }));
    });
  });
}

function rehearse(root: RootDatabase<Uint8Array>, tables: Tables): void {
  root.transactionSync(() => {
    for (const table of Object.values(tables) as AnyTable[]) {
      const keys = Array.from(table.getRange({}), ({ key, value }) => {
        crc32(value);
        return key;
      });
      for (const key of keys) table.removeSync(key);
      table.putSync("probe", new Uint8Array(64 << 10));
    }
    return ABORT;
  });
}

interface Stats {
  readonly pageSize: number;
  readonly treeBranchPageCount: number;
  readonly treeLeafPageCount: number;
  readonly overflowPages: number;
}

async function commit(
  root: RootDatabase<Uint8Array>,
  tables: Tables,
  collect: (transaction: Transaction) => void,
): Promise<void> {
  const steps: Step[] = [];
  collect({
    put: (table, key, body) => {
      const record = withChecksum(body);
      steps.push((all) => (all[table] as AnyTable).put(key, record));
    },
    remove: (table, key) => {
      steps.push((all) => (all[table] as AnyTable).remove(key));
    },
  });
  if (steps.length === 0) return;
  const committed = root.batch(() => {
    for (const step of steps) step(tables);
  });
  // After an LMDB panic, the promise never settles.
  await withinTime(durable(committed));
}

/** lmdb reports the cause of a failed commit through a second promise. */
async function durable(committed: Promise<boolean>): Promise<void> {
  try {
    await committed;
  } catch (error) {
    const { message, commitError } = error as CommitError;
    const cause = await (commitError ?? Promise.reject(new Error(message))).catch((reason: Error) => reason);
    throw new Error(`commit failed: ${cause.message}`, { cause });
  }
}

interface CommitError extends Error {
  readonly commitError?: Promise<never>;
}

function usedBytes(tables: Tables): number {
  let bytes = 0;
  for (const table of Object.values(tables) as Database[]) {
    const { pageSize, treeBranchPageCount, treeLeafPageCount, overflowPages } = table.getStats() as Stats;
    bytes += pageSize * (treeBranchPageCount + treeLeafPageCount + overflowPages);
  }
  return bytes;
}
