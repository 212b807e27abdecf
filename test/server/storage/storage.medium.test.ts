import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Entry, HardState } from "../../../src/actors/core/messages.ts";
import { leaseId, logIndex, millis, nodeId, requestId, term } from "../../../src/actors/core/scalars.ts";
import { emptySlice } from "../../../src/actors/formats/records.ts";
import { exitCodes, StartError } from "../../../src/host/io-actor.ts";
import { openDataDirectory } from "../../../src/storage/data-directory.ts";
import { diskShareOf, isDiskLow } from "../../../src/storage/disk-space.ts";
import { readLogFile, sectorsOf, sizeOnDisk } from "../../../src/storage/log-file.ts";
import { startStorage } from "../../../src/storage/start.ts";
import { openLog, readLog } from "../../../src/storage/write-ahead-log.ts";
import { patienceMs } from "../../support/patience.ts";
import { freshDirectory, settingsOf, testContext } from "../transport/actor-context.ts";

const test = suite("storage");

const entry = (index: number, of = 1): Entry => ({
  index: logIndex(index),
  term: term(of),
  command: {
    type: "write",
    requestId: requestId(`request-${index}`),
    committedAtArrival: logIndex(0),
    attempt: 1,
    write: { type: "openLease", owner: "owner", ttl: millis(1000) },
  },
});
const entries = (from: number, to: number, of = 1): Entry[] =>
  Array.from({ length: to - from + 1 }, (_, offset) => entry(from + offset, of));
const voted: HardState = { term: term(3), votedFor: nodeId("b") };
const append = (appended: readonly Entry[], hardState: HardState | null = null) =>
  ({ type: "append", hardState, entries: appended, replacements: 0, release: [] }) as const;
const envelope = (to: string, of: number) =>
  ({ type: "send", to: nodeId(to), message: { type: "voteResponse", term: term(of), granted: true } }) as const;

async function startIn(dataDir: string, mapBytes = 64 << 20) {
  const room = testContext<"storage">(settingsOf({ dataDir, mapBytes }));
  const storage = await startStorage(room);
  const loaded = await room.message("raft", "loaded");
  return { room, storage, loaded };
}

async function startError(dataDir: string): Promise<StartError> {
  try {
    await startStorage(testContext<"storage">(settingsOf({ dataDir })));
  } catch (error) {
    assert.instance(error, StartError);
    return error as StartError;
  }
  throw new Error("the node starts");
}

test("a new node loads an empty state, and the lock actor restores an empty snapshot", async () => {
  const before = Date.now();
  const { room, storage, loaded } = await startIn(freshDirectory());
  const { directory, loadedAt = 0, ...state } = loaded;
  assert.ok(before <= loadedAt && loadedAt <= Date.now());
  assert.equal(state, { type: "loaded", hardState: { term: 0, votedFor: null }, snapshot: null, entries: [] });
  const { slice } = await room.message("lock", "restore");
  assert.equal([slice.position, slice.slice, slice.last], [{ index: 0, term: 0 }, 0, true]);
  await storage.stop();
});

test("only the lock table may begin to restore before the log has been verified", async () => {
  const room = testContext<"storage">(settingsOf({ dataDir: freshDirectory() }));
  const storage = await startStorage(room);
  assert.equal(
    room.posted.map(({ to, message }) => [to, message.type]),
    [["lock", "restore"]],
  );
  await storage.stop();
});

test("term, vote and log survive a restart", async () => {
  const dataDir = freshDirectory();
  const first = await startIn(dataDir);
  const before = Date.now();
  first.storage.receive(append(entries(1, 5), voted));
  const { flushedAt = 0, ...persisted } = await first.room.message("raft", "persisted");
  assert.ok(before <= flushedAt && flushedAt <= Date.now());
  assert.equal(persisted, { type: "persisted", replacements: 0, hardState: voted, lastIndex: 5, lastTerm: 1 });
  await first.storage.stop();
  const second = await startIn(dataDir);
  const { directory } = first.loaded;
  const { loadedAt, ...loaded } = second.loaded;
  assert.equal(loaded, { type: "loaded", directory, hardState: voted, snapshot: null, entries: entries(1, 5) });
  await second.storage.stop();
});

test("messages are released only after the flush of everything before them", async () => {
  const dataDir = freshDirectory();
  const { room, storage } = await startIn(dataDir);
  storage.receive({ ...append(entries(1, 2), voted), release: [envelope("b", 3)] });
  await undefined;
  assert.is(room.posted.filter(({ to }) => to === "peers").length, 0);
  await room.message("peers", "send");
  assert.is(readLog(join(dataDir, "log")).entries.length, 2);
  await storage.stop();
});

test("writes that queue during a commit form one commit, are reported by one message and released in order", async () => {
  const { room, storage } = await startIn(freshDirectory());
  const before = Number(storage.inspect().commits);
  storage.receive({ ...append(entries(1, 1)), release: [envelope("b", 1)] });
  await new Promise(setImmediate);
  for (let index = 2; index <= 9; index++) {
    storage.receive({ ...append(entries(index, index)), release: [envelope("b", index)] });
  }
  assert.is((await room.message("raft", "persisted")).lastIndex, 1);
  assert.is((await room.message("raft", "persisted")).lastIndex, 9);
  assert.is(room.posted.filter(({ message }) => message.type === "persisted").length, 2);
  assert.is(Number(storage.inspect().commits) - before, 2);
  const released = room.posted.filter(({ to }) => to === "peers").map(({ message }) => message.message.term);
  assert.equal(released, [1, 2, 3, 4, 5, 6, 7, 8, 9]);
  await storage.stop();
});

test("conflicting entries replace the log from their first index on", async () => {
  const dataDir = freshDirectory();
  const first = await startIn(dataDir);
  first.storage.receive(append(entries(1, 9)));
  first.storage.receive(append(entries(4, 5, 2)));
  const persisted = await first.room.message("raft", "persisted");
  assert.equal([persisted.lastIndex, persisted.lastTerm], [5, 2]);
  await first.storage.stop();
  const second = await startIn(dataDir);
  assert.equal(second.loaded.entries, [...entries(1, 3), ...entries(4, 5, 2)]);
  await second.storage.stop();
});

test("entries that leave a gap stop the node", async () => {
  const { room, storage } = await startIn(freshDirectory());
  storage.receive(append(entries(2, 3)));
  assert.match((await room.failure()).message, "no gap");
  await storage.stop();
});

test("a node does not start if its database file is not a database", async () => {
  const dataDir = freshDirectory();
  const { storage } = await startIn(dataDir);
  await storage.stop();
  for (const junk of [Buffer.alloc(100), Buffer.alloc(8192), Buffer.alloc(20_000, 7)]) {
    writeFileSync(join(dataDir, "snapshots.mdb"), junk);
    assert.is((await startError(dataDir)).exitCode, exitCodes.damagedData);
  }
});

test("damage to LMDB's own structures is reported with the remedy, and does not end the process", async () => {
  const dataDir = freshDirectory();
  await (await startIn(dataDir)).storage.stop();
  const file = join(dataDir, "snapshots.mdb");
  const whole = readFileSync(file);
  const pageBytes = whole.readUInt32LE(48);
  const otherVersion = Buffer.from(whole).fill(9, 28, 29);
  const otherPages = Buffer.from(whole).fill(0xfe, 2 * pageBytes);
  for (const damaged of [otherVersion, otherPages]) {
    writeFileSync(file, damaged);
    const { exitCode, message } = await startError(dataDir);
    assert.is(exitCode, exitCodes.damagedData);
    assert.match(message, /is damaged: the database file cannot be used.*Nothing was changed/s);
    assert.ok(readFileSync(file).equals(damaged));
  }
});

for (const part of ["snapshots.mdb", "log"]) {
  test(`a node whose ${part} is missing does not start as a new node`, async () => {
    const dataDir = freshDirectory();
    const { storage } = await startIn(dataDir);
    await storage.stop();
    rmSync(join(dataDir, part), { recursive: true });
    const error = await startError(dataDir);
    assert.is(error.exitCode, exitCodes.damagedData);
    assert.match(error.message, `${part} is missing`);
    assert.not(existsSync(join(dataDir, part)));
  });
}

test("files of the log are deleted when a snapshot contains their entries", async () => {
  const dataDir = freshDirectory();
  const files = () => readdirSync(join(dataDir, "log")).filter((name) => !name.endsWith(".new")).length;
  const first = await startIn(dataDir);
  for (let index = 1; index <= 50_000; index += 1_000) {
    first.storage.receive(append(entries(index, index + 999)));
    await first.room.message("raft", "persisted");
  }
  const before = files();
  const position = { index: logIndex(49_950), term: term(1) };
  first.storage.receive({ type: "snapshotTaken", slice: { ...emptySlice, position } });
  assert.equal((await first.room.message("raft", "snapshotSaved")).position, position);
  first.storage.receive({ type: "compact", through: logIndex(49_900) });
  assert.ok(before > 2 && files() <= 2, `${before} files before, and ${files()} after`);
  first.storage.receive(append(entries(50_001, 50_002)));
  await first.storage.stop();
  const second = await startIn(dataDir);
  assert.equal(second.loaded.entries, entries(49_951, 50_002), "raft needs only what comes after the snapshot");
  assert.equal(second.loaded.snapshot, position);
  await second.storage.stop();
});

test("only entries in a snapshot are compacted", async () => {
  const { room, storage } = await startIn(freshDirectory());
  storage.receive(append(entries(1, 5)));
  await room.message("raft", "persisted");
  assert.throws(() => storage.receive({ type: "compact", through: logIndex(3) }), /only entries in a snapshot/);
  await storage.stop();
});

test("disk space is low above 80% of map or disk, and sufficient again only a little below", () => {
  const room = (used: number, diskShare: number) => ({ usedBytes: used, mapBytes: 100, diskShare });
  assert.is(isDiskLow(room(79, 0.1), false), false);
  assert.is(isDiskLow(room(80, 0.1), false), true);
  assert.is(isDiskLow(room(10, 0.8), false), true);
  assert.is(isDiskLow(room(79, 0.1), true), true);
  assert.is(isDiskLow(room(77, 0.77), true), false);
});

test("the share of used disk space is the same as in df: reserved blocks are neither used nor free", () => {
  assert.is(diskShareOf({ blocks: 1_000, bfree: 850, bavail: 150 }), 0.5);
  assert.is(diskShareOf({ blocks: 1_000, bfree: 1_000, bavail: 950 }), 0);
  assert.is(diskShareOf({ blocks: 1_000, bfree: 50, bavail: 0 }), 1);
});

test("the gateway is notified when the map of the snapshots is nearly full, and when it has space again", async () => {
  const { room, storage } = await startIn(freshDirectory(), 2 << 20);
  // Random owners are hardly smaller when compressed.
  const owner = () => randomBytes(375).toString("base64");
  const lease = (id: number) => ({ id: leaseId(id), owner: owner(), ttl: millis(1_000), renewals: 0 });
  const take = async (index: number, slices: number) => {
    const position = { index: logIndex(index), term: term(1) };
    storage.receive(append(entries(index, index)));
    for (let slice = 0; slice < slices; slice++) {
      const leases = Array.from({ length: 110 }, (_, at) => lease(at + 1));
      storage.receive({
        type: "snapshotTaken",
        slice: {
          ...emptySlice,
          position,
          slice,
          last: slice === slices - 1,
          records: { ...emptySlice.records, leases },
        },
      });
    }
    await room.message("raft", "snapshotSaved");
  };
  await take(1, 39);
  assert.is((await room.message("gateway", "limit")).isReached, true);
  await take(2, 1);
  assert.is((await room.message("gateway", "limit")).isReached, false);
  await storage.stop();
});

test("a node does not start without the snapshot that has replaced its log", async () => {
  const dataDir = freshDirectory();
  const { storage } = await startIn(dataDir);
  await storage.stop();
  const directory = join(dataDir, "log");
  const log = openLog(directory, readLog(directory));
  await log.write({ hardState: voted, isRestart: true, entries: [], last: logIndex(200) });
  await log.close();
  const error = await startError(dataDir);
  assert.is(error.exitCode, exitCodes.damagedData);
  assert.match(error.message, "the snapshot at 200 is missing");
});

test("a log with an unknown kind of entry is not skipped: the node asks for the newer version", async () => {
  const dataDir = freshDirectory();
  const { room, storage } = await startIn(dataDir);
  storage.receive(append([{ index: logIndex(1), term: term(1), command: { type: "noop" } }], voted));
  await room.message("raft", "persisted");
  await storage.stop();
  const path = join(dataDir, "log", "0000000001.log");
  const bytes = readFileSync(path);
  const { id, bodies, end } = readLogFile(bytes);
  const body = Buffer.from(bodies.at(-1) ?? []);
  // After the kind of the command come its absent counter, the flag of its membership and the last index of the log.
  body[body.length - 4] = 99;
  const at = end - sizeOnDisk(body.length);
  bytes.set(sectorsOf(body, id, at), at);
  writeFileSync(path, bytes);

  const error = await startError(dataDir);
  assert.is(error.exitCode, 65);
  assert.match(error.message, /was written by a newer version: .*unknown kind of command.*Start the newer version/);
  assert.ok(readFileSync(path).equals(bytes));
});

test("a file that the system cannot read is not reported as damaged", async () => {
  const dataDir = freshDirectory();
  const { storage } = await startIn(dataDir);
  await storage.stop();
  mkdirSync(join(dataDir, "log", "0000000003.log"));
  const error = await startError(dataDir);
  assert.is(error.exitCode, exitCodes.io);
  assert.match(error.message, /cannot use DATA_DIR .*EISDIR/);
});

test("a database that cannot be created is not reported as damaged", async () => {
  const dataDir = freshDirectory();
  const { clusterId, regionId } = settingsOf().config.cluster;
  const identity = { clusterId, regionId, nodeId: "a", restoreId: null };
  const { databasePath, release } = await openDataDirectory(dataDir, identity, () => assert.unreachable());
  release();
  mkdirSync(databasePath);
  const error = await startError(dataDir);
  assert.is(error.exitCode, exitCodes.cannotCreate);
  assert.match(error.message, /^cannot create the database in DATA_DIR/);
});

test("a failed write stops the node, and durable entries are kept", async () => {
  const dataDir = freshDirectory();
  const program = new URL("./full-disk.js", import.meta.url).pathname;
  // A limit on the size of files simulates a full disk on every machine.
  const { status, stdout } = spawnSync(
    "sh",
    ["-c", `ulimit -f 4096; exec "${process.execPath}" "${program}" "${dataDir}"`],
    {
      encoding: "utf8",
      timeout: patienceMs,
    },
  );
  assert.is(status, 74, stdout);
  const { durable } = JSON.parse(stdout.trim().split("\n").at(-1) ?? "") as { durable: number };
  const { storage, loaded } = await startIn(dataDir);
  assert.ok(durable > 0);
  assert.is(loaded.entries.length, durable);
  await storage.stop();
});

test("a stopped node removes its lock", async () => {
  const dataDir = freshDirectory();
  const { storage } = await startIn(dataDir);
  await storage.stop();
  assert.not(readdirSync(dataDir).includes("lockmgr.lock"));
});

test.run();
