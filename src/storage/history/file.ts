// The LMDB file of the history: tables of bytes, and synchronous transactions. A damaged file can end the process with
// a signal, so a node never opens it in its own process.

import { renameSync, rmSync } from "node:fs";
import { type Database, open } from "lmdb";
import { prepareDatabaseFile } from "../file-check.ts";

export const pageBytes = 4096;
const tableNames = ["meta", "rare", "notable", "routine", "tallies", "sums", "gaps"] as const;
export type TableName = (typeof tableNames)[number];
export type Table = Database<Uint8Array, Buffer>;

type PageCounts = Record<"treeBranchPageCount" | "treeLeafPageCount" | "overflowPages", number>;

function openTables(path: string) {
  prepareDatabaseFile(path);
  const root = open({ path, noSubdir: true, pageSize: pageBytes, overlappingSync: false });
  const tables = tableNames.map((name) => [name, root.openDB({ name, encoding: "binary", keyEncoding: "binary" })]);
  return { root, tables: Object.fromEntries(tables) as Record<TableName, Table> };
}

export class HistoryFile {
  readonly #path: string;
  readonly #copyPath: string;
  #opened: ReturnType<typeof openTables>;

  constructor(path: string) {
    this.#path = path;
    this.#copyPath = `${path}.new`;
    this.#removeCopy();
    this.#opened = openTables(path);
  }

  table(name: TableName): Table {
    return this.#opened.tables[name];
  }

  transaction<Result>(change: () => Result): Result {
    return this.#opened.root.transactionSync(change);
  }

  /** The size of the file, with its free pages. */
  bytes(): number {
    const { lastPageNumber } = this.#opened.root.getStats() as { lastPageNumber: number };
    return (lastPageNumber + 1) * pageBytes;
  }

  bytesOf(name: TableName): number {
    const counts = this.table(name).getStats() as PageCounts;
    return pageBytes * (counts.treeBranchPageCount + counts.treeLeafPageCount + counts.overflowPages);
  }

  /** Replaces the file with a copy that has no free pages, because LMDB never shrinks a file. */
  compact(): void {
    const copy = openTables(this.#copyPath);
    try {
      for (const name of tableNames) {
        copy.root.transactionSync(() => {
          for (const { key, value } of this.table(name).getRange({})) copy.tables[name].putSync(key, value);
        });
      }
    } catch (error) {
      void copy.root.close();
      this.#removeCopy();
      throw error;
    }
    // Without asynchronous writes, lmdb closes a file before `close` returns.
    void copy.root.close();
    void this.close();
    renameSync(this.#copyPath, this.#path);
    this.#removeCopy();
    this.#opened = openTables(this.#path);
  }

  close(): Promise<void> {
    return this.#opened.root.close();
  }

  #removeCopy(): void {
    for (const suffix of ["", "-lock"]) rmSync(this.#copyPath + suffix, { force: true });
  }
}
