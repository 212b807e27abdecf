// The data directory and the backup of release 9e4d005c stay usable as they are. They contain locks of every mode,
// lock-delays and waiting requests, once in the snapshot and once in the log after it.

import { join } from "node:path";
import * as assert from "uvu/assert";
import { suite } from "../../suite.ts";
import {
  type Contents,
  checkBehaviour,
  checkContents,
  expectationOf,
  lockmgr,
  restore,
  unpack,
  withNode,
  withoutWaiters,
} from "./fixtures.ts";

const test = suite("released/data/9e4d005c");

const fixture = "data-9e4d005c";
const contents = expectationOf<Contents>(fixture);

const checkNode = (dataDir: string, expected: Contents): Promise<void> =>
  withNode(dataDir, async (http) => {
    await checkContents(http, expected);
    await checkBehaviour(http, expected);
  });

test("a node has all leases, locks and waiters of the directory, also after a second start", async () => {
  const dataDir = join(unpack(fixture), "data");
  await withNode(dataDir, (http) => checkContents(http, contents));
  await checkNode(dataDir, contents);
});

test("snapshot save --data-dir reads the directory, and its backup restores", async () => {
  const directory = unpack(fixture);
  const { code, stderr } = await lockmgr(directory, "snapshot", "save", "saved.backup", "--data-dir", "data");
  assert.is(code, 0, stderr);
  await checkNode(await restore(directory, "saved.backup"), withoutWaiters(contents));
});

test("the backup restores", async () => {
  await checkNode(await restore(unpack(fixture), "locks.backup"), withoutWaiters(contents));
});

test.run();
