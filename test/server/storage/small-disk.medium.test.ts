// The files of LMDB on a disk that is too small for a write.

import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { openDatabase } from "../../../src/storage/database.ts";
import { HistoryFile } from "../../../src/storage/history/file.ts";
import { needing } from "../../support/needs.ts";
import { at } from "../../support/nodes/cluster.ts";
import { mountSmallDisks, type SmallDisk } from "../../support/nodes/full-disk.ts";

const test = suite("storage/small-disk");
/** Larger than 1 % of the disk. */
const large = Buffer.alloc(1 << 20, 1);

function onSmallDisk(name: string, use: (disk: SmallDisk, directory: string) => Promise<void>): void {
  needing("namespaces", test)(name, async () => {
    const { disks, unmount } = await mountSmallDisks(1);
    const disk = at(disks, 0);
    mkdirSync(disk.site.dataDir);
    await use(disk, disk.site.dataDir).finally(unmount);
  });
}

onSmallDisk("a compaction without room keeps the history, and leaves no copy", async (disk, directory) => {
  const file = new HistoryFile(join(directory, "history"));
  const key = Buffer.from("a");
  file.table("rare").putSync(key, large);
  disk.fill(0.01);
  assert.throws(() => file.compact());
  assert.equal(readdirSync(directory).sort(), ["history", "history-lock"]);
  disk.empty();
  file.compact();
  assert.ok(large.equals(file.table("rare").get(key) ?? Buffer.of()));
  await file.close();
});

onSmallDisk("a commit without room fails with its cause, and stores nothing", async (disk, directory) => {
  const database = openDatabase({ databasePath: join(directory, "snapshots.mdb") }, { mapBytes: 16 << 20 });
  disk.fill(0);
  const outcome = await database.commit(({ put }) => put("meta", "snapshot", large)).then(() => "committed", String);
  assert.match(outcome, /commit failed: No space left/);
  assert.is(database.tables.meta.doesExist("snapshot"), false);
  // lmdb also rejects a promise of its own, which stays unhandled unless the database is closed in this turn.
  await database.close();
});

test.run();
