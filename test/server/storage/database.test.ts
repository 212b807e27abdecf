// A commit must be reported only after its flush. This depends on flags of lmdb, whose effect is not visible from
// outside unless a disk fails. So this test reads the flags from the environment.

import * as lmdb from "lmdb";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { openDataDirectory } from "../../../src/storage/data-directory.ts";
import { openDatabase } from "../../../src/storage/database.ts";
import { freshDirectory, settingsOf } from "../transport/actor-context.ts";

const test = suite("storage/database");

/** The native part of lmdb, which its types do not contain. */
interface Lmdb {
  readonly nativeAddon: { readonly getEnvFlags: (environment: number) => number };
}

/** Flags that would allow a commit to be reported before its flush, by their names in lmdb. */
const harmful = {
  overlappingSync: 0x1000,
  noSync: 0x10000,
  noMetaSync: 0x40000,
  useWritemap: 0x80000,
  mapAsync: 0x100000,
} as const;

test("every commit is flushed: no flag that skips or delays the flush is set", async () => {
  const { nativeAddon } = lmdb as unknown as Lmdb;
  const { config } = settingsOf();
  const { clusterId, regionId, regions, voters } = config.cluster;
  const identity = { clusterId, regionId, regions, voters, nodeId: config.node.nodeId, restoreId: null };
  const directory = await openDataDirectory(freshDirectory(), identity, () => assert.unreachable());
  const database = openDatabase(directory, { mapBytes: 1 << 20 });
  const { env } = database.tables.meta as unknown as { env: { address: number } };
  const flags = nativeAddon.getEnvFlags(env.address);
  // MDB_NOSUBDIR is set, which shows that these are the flags.
  assert.is(flags & 0x4000, 0x4000);
  for (const [name, bit] of Object.entries(harmful)) assert.is(flags & bit, 0, name);
  await database.close();
  directory.release();
});

test.run();
