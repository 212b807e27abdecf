// Reads the lock table of one old node. The old code works on a copy of the database, because LMDB writes to a file
// that it opens, and to a lock file beside it. It runs in a process of its own, because LMDB crashes on some damage.

import { fork } from "node:child_process";
import { once } from "node:events";
import { chmodSync, constants, copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { DelayRecord, EndedGrant, LeaseRecord, LockRecord } from "../../src/actors/formats/records.ts";
import { exitCodes, StartError } from "../../src/host/io-actor.ts";
import { damageError, type OldDirectory, usageError } from "./directories.ts";

/** The lock table of a node after the last entry of its log. Its records have the same fields as today's. */
export interface OldTable {
  readonly index: number;
  readonly term: number;
  readonly lastToken: number;
  /** The last lease id that each region is known to have issued, in the order of the regions. */
  readonly lastLeaseIds: readonly number[];
  readonly leases: ReadonlyMap<number, LeaseRecord>;
  readonly locks: readonly LockRecord[];
  readonly delays: readonly DelayRecord[];
  readonly ended: readonly EndedGrant[];
  /** The checksums of the entries in the log, by "index/term". */
  readonly checksums: ReadonlyMap<string, number>;
}

export interface Replica extends OldTable {
  readonly directory: OldDirectory;
}

export interface ReplayOptions {
  /** The folder of the built release. */
  readonly build: string;
  /** REQUESTS_REMEMBERED of the old nodes. It decides whether an entry is a retry, and is not stored. */
  readonly requestsRemembered: number;
}

export interface ReplayRequest extends ReplayOptions, Pick<OldDirectory, "databasePath" | "regionId" | "regions"> {}

export type ReplayResult =
  | { readonly type: "table"; readonly table: OldTable }
  | { readonly type: "damaged"; readonly problem: string }
  | { readonly type: "remembersMore"; readonly atLeast: number };

export async function readReplica(directory: OldDirectory, options: ReplayOptions): Promise<Replica> {
  const { path, regionId, regions } = directory;
  const scratch = mkdtempSync(join(tmpdir(), "lockmgr-migrate-"));
  const remove = (): void => rmSync(scratch, { recursive: true, force: true });
  process.once("exit", remove);
  try {
    const databasePath = join(scratch, "raft.mdb");
    copyFileSync(directory.databasePath, databasePath, constants.COPYFILE_FICLONE);
    chmodSync(databasePath, 0o600);
    const result = await replay({ ...options, databasePath, regionId, regions });
    if (result.type === "table") return { ...result.table, directory };
    if (result.type === "damaged") throw damageError(path, result.problem);
    throw usageError(
      `the node of ${path} ran with a REQUESTS_REMEMBERED of at least ${result.atLeast}, not ` +
        `${options.requestsRemembered}. Give its value with --requests-remembered.`,
    );
  } finally {
    process.off("exit", remove);
    remove();
  }
}

async function replay(request: ReplayRequest): Promise<ReplayResult> {
  const child = fork(new URL("./replay.js", import.meta.url), [JSON.stringify(request)], { serialization: "advanced" });
  const stop = (): void => void child.kill("SIGKILL");
  process.once("exit", stop);
  let result: ReplayResult | undefined;
  child.once("message", (message: ReplayResult) => {
    result = message;
    stop();
  });
  const [code, signal] = await once(child, "close");
  process.off("exit", stop);
  if (result !== undefined) return result;
  if (signal === "SIGSEGV" || signal === "SIGBUS") return { type: "damaged", problem: `LMDB crashed with ${signal}` };
  // Windows reports a crash as an exit code.
  if (code >= 0xc000_0000) return { type: "damaged", problem: `LMDB crashed with status 0x${code.toString(16)}` };
  throw new StartError(
    `the old release ended with ${signal ?? `exit code ${code}`} while it read a node of region ${request.regionId}. ` +
      `Either raft.mdb is damaged, memory ran out, or the build is incomplete; then remove ${request.build}.`,
    exitCodes.broken,
  );
}
