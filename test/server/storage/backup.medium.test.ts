// The files of backups: damage is detected, a data directory gets all of a backup or nothing, and its node starts with
// it.

import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Command, SnapshotSlice } from "../../../src/actors/core/messages.ts";
import { fencingToken, wallTime } from "../../../src/actors/core/scalars.ts";
import { emptySlice } from "../../../src/actors/formats/records.ts";
import type { LockState } from "../../../src/actors/lock/state.ts";
import { counterAt, counterMax, counterOf, firstTokenMax } from "../../../src/actors/rules/counters.ts";
import { MalformedError } from "../../../src/host/codec/errors.ts";
import { slice as sliceCodec } from "../../../src/host/codec/replication.ts";
import { encode } from "../../../src/host/codec/schema.ts";
import { exitCodes, StartError } from "../../../src/host/io-actor.ts";
import { type BackupHeader, newBackupEncoder, readBackup } from "../../../src/storage/backup/format.ts";
import { createBackup } from "../../../src/storage/backup/new-file.ts";
import { restoreBackup } from "../../../src/storage/backup/restore.ts";
import { saveStopped } from "../../../src/storage/backup/save.ts";
import { summaryOf } from "../../../src/storage/backup/summary.ts";
import { restoreIdIn } from "../../../src/storage/data-directory.ts";
import { pack } from "../../../src/storage/snapshot/compression-job.ts";
import { startStorage } from "../../../src/storage/start.ts";
import { acquire, nextEntry, receive, replica, snapshotOf, stateOf, writeCommand } from "../actors/lock/build.ts";
import { freshDirectory, settingsOf, testContext } from "../transport/actor-context.ts";

const test = suite("storage/backup");

const header: BackupHeader = { id: "id", clusterId: "test", restoreId: null, savedAt: wallTime(1_800_000_000_000) };
const first = counterAt(header.savedAt) + 1;

/** The path of a file that does not exist yet. */
const freshFile = (): string => {
  const path = freshDirectory();
  mkdirSync(dirname(path), { recursive: true });
  return path;
};

const bytesOf = (slices: readonly SnapshotSlice[], savedAt = header.savedAt): Buffer => {
  const encoder = newBackupEncoder();
  return Buffer.concat([
    encoder.begin({ ...header, savedAt }),
    ...slices.map((slice) => encoder.slice(pack(encode(sliceCodec, slice)))),
  ]);
};

function fileOf(bytes: Uint8Array): string {
  const file = freshFile();
  writeFileSync(file, bytes);
  return file;
}

/** Two locks in several slices. */
const small = bytesOf(snapshotOf(lockedReplica()));

function lockedReplica(): LockState {
  const state = replica({ sliceRecords: 2 });
  for (const name of ["a", "b"]) apply(state, writeCommand(state, acquire(name, "anna")));
  return state;
}

function apply(state: LockState, command: Command) {
  const entry = nextEntry(state, command);
  receive(state, { type: "apply", entries: [entry], audience: "none" });
  return entry;
}

async function refusal(work: () => Promise<unknown>): Promise<StartError> {
  const error = await work().then(
    () => null,
    (reason: Error) => reason,
  );
  assert.instance(error, StartError);
  return error as StartError;
}

async function startIn(dataDir: string) {
  const room = testContext<"storage">(settingsOf({ dataDir, restoreId: restoreIdIn(dataDir) }));
  const storage = await startStorage(room);
  const loaded = await room.message("raft", "loaded");
  const table = replica();
  for (let isLast = false; !isLast;) {
    const { slice } = await room.message("lock", "restore");
    receive(table, { type: "restore", slice });
    isLast = slice.last;
  }
  return { storage, loaded, table };
}

test("the contents of a backup are counted", () => {
  assert.equal(summaryOf(fileOf(small)), {
    ...header,
    ...{ index: 2, term: 1, fencingToken: 2, leaseId: 0, leases: 2, locks: 2, waiters: 0 },
  });
});

test("a file that is too short, too long or changed in any byte is rejected, and nothing is restored from it", async () => {
  const damaged = [
    ...Array.from(small.keys(), (length) => small.subarray(0, length)),
    ...Array.from(small.keys(), (at) => small.map((byte, index) => (index === at ? byte ^ 1 : byte))),
    Buffer.concat([small, Buffer.of(0)]),
    Buffer.concat([small, small]),
  ];
  const file = freshFile();
  const directory = freshDirectory();
  for (const [number, bytes] of damaged.entries()) {
    writeFileSync(file, bytes);
    const error = await restoreBackup({ file, directory, firstToken: 0 }).catch((reason: Error) => reason);
    assert.instance(error, MalformedError, `${number}: ${error}`);
    assert.ok((error as Error).message.startsWith(`${file}: `));
    assert.not(existsSync(directory));
  }
});

test("parts of two backups cannot be combined", () => {
  const other = replica({ sliceRecords: 2 });
  for (const name of ["c", "d"]) apply(other, writeCommand(other, acquire(name, "anna")));
  const slices = snapshotOf(lockedReplica());
  const last = snapshotOf(other).at(-1) as SnapshotSlice;
  const mixed = bytesOf([...slices.slice(0, -1), last]);
  const tail = mixed.length - bytesOf(slices.slice(0, -1)).length;
  assert.throws(() => summaryOf(fileOf(Buffer.concat([small.subarray(0, -tail), mixed.subarray(-tail - 1)]))));
  assert.throws(() => summaryOf(fileOf(bytesOf(slices.slice(1)))), /slice 0 of the backup is missing/);
});

test("other files and later formats are named as such", () => {
  assert.throws(() => summaryOf(fileOf(Buffer.from("#!/bin/sh\necho\n"))), /this is not a backup of lockmgr/);
  assert.throws(() => summaryOf(fileOf(Buffer.from("lockmgr backup 7\n"))), /has format 7, but this version needs/);
});

test("a file appears when it is complete, only for its owner, and replaces none", async () => {
  const file = freshFile();
  const failing = createBackup(file, (append) => {
    append(small.subarray(0, 50));
    throw new Error("connection lost");
  });
  assert.is(await failing.catch(({ message }: Error) => message), "connection lost");
  const incomplete = createBackup(file, (append) => append(small.subarray(0, 50)));
  assert.instance(await incomplete.catch((error) => error), MalformedError);
  assert.equal(readdirSync(dirname(file)), []);
  await createBackup(file, (append) => append(small));
  assert.is(statSync(file).mode & 0o777, 0o600);
  assert.match((await refusal(() => createBackup(file, () => undefined))).message, /exists already/);
  assert.equal(readFileSync(file), small);
});

test("a node starts from a restored backup, and keeps it when it starts again", async () => {
  const directory = freshDirectory();
  const summary = await restoreBackup({ file: fileOf(small), directory, firstToken: 0 });
  assert.equal([summary.index, summary.fencingToken], [first - 1 + 2 ** 40, first - 1]);
  const before = Math.floor(Date.now() / 1000);
  for (let starts = 0; starts < 2; starts += 1) {
    const { storage, loaded, table } = await startIn(directory);
    assert.is(loaded.hardState.votedFor, null);
    assert.ok(loaded.hardState.term >= before, "the terms of two clusters from one backup differ");
    assert.equal([loaded.snapshot, loaded.entries], [{ index: summary.index, term: 1 }, []]);
    assert.equal(stateOf(table).locks, stateOf(lockedReplica()).locks);
    assert.is(restoreIdIn(directory), summary.restoreId);
    assert.not(existsSync(join(directory, "restored.backup")));
    await storage.stop();
  }
});

test("a node that stops during its first start imports the backup again", async () => {
  const directory = freshDirectory();
  const { restoreId } = await restoreBackup({ file: fileOf(small), directory, firstToken: 0 });
  const restored = join(directory, "restored.backup");
  const backup = readFileSync(restored);
  const first = await startIn(directory);
  await first.storage.stop();
  const identity = join(directory, "identity.json");
  // As if it had stopped before the log was complete, and then before the backup was removed.
  writeFileSync(identity, readFileSync(identity, "utf8").replace('"inUse": true', '"inUse": false'));
  for (let starts = 0; starts < 2; starts += 1) {
    writeFileSync(restored, backup);
    const { storage, table } = await startIn(directory);
    assert.is(table.table.locks.size, 2);
    assert.is(restoreIdIn(directory), restoreId);
    assert.not(existsSync(restored));
    await storage.stop();
  }
});

test("only an empty directory is accepted, and a part of a backup does not count as one", async () => {
  const directory = freshDirectory();
  const file = fileOf(small);
  await restoreBackup({ file, directory, firstToken: 0 });
  const again = () => restoreBackup({ file, directory, firstToken: 0 });
  assert.match((await refusal(again)).message, /is not empty: it contains restored.backup/);
  // As if it had been interrupted.
  renameSync(join(directory, "restored.backup"), join(directory, "restored.backup.partial"));
  const start = () => startStorage(testContext<"storage">(settingsOf({ dataDir: directory })));
  assert.match((await refusal(start)).message, /only a part of a backup. Run `lockmgr snapshot restore` again/);
  await again();
  assert.equal(readdirSync(directory), ["restored.backup"]);
  // Leftovers beside a whole backup do not stop the start, and nothing is written through them.
  const notes = join(freshDirectory(), "notes");
  writeFileSync(join(directory, "restored.backup.0123456789ab.partial"), "");
  symlinkSync(notes, join(directory, "identity.json.new"));
  const { storage } = await startIn(directory);
  assert.not.ok(existsSync(notes));
  assert.is((await refusal(again)).exitCode, exitCodes.unavailable);
  await storage.stop();
  assert.match((await refusal(again)).message, /it contains identity.json/);
});

test("a directory that is restored while its node starts is not used", async () => {
  const directory = freshDirectory();
  await restoreBackup({ file: fileOf(small), directory, firstToken: 0 });
  const start = () => startStorage(testContext<"storage">(settingsOf({ dataDir: directory, restoreId: null })));
  assert.match((await refusal(start)).message, /was changed while this node started/);
});

test("all nodes get the same data and restore id from a backup, and others with another backup or first token", async () => {
  const restore = async (file: string | null, firstToken = 0) => {
    const directory = freshDirectory();
    const { restoreId, fencingToken } = await restoreBackup({ file, directory, firstToken });
    return { restoreId, fencingToken, bytes: readFileSync(join(directory, "restored.backup")) };
  };
  const file = fileOf(small);
  const one = await restore(file);
  assert.equal(await restore(fileOf(small)), one);
  const higher = await restore(file, first + 10);
  assert.is(higher.fencingToken, first + 9);
  const empty = await restore(null, 5_000);
  assert.is(empty.fencingToken, 2 ** 40);
  assert.is(new Set([one, higher, empty, await restore(null, 5_001)].map(({ restoreId }) => restoreId)).size, 4);
  const tooHigh = await refusal(() => restore(file, 2 ** 53 - 1));
  assert.match(tooHigh.message, /is too high: the limit is 2251799813685248 \(2\^51\)/);
});

test("a restore that would pass the limit of the tokens is refused, but not one from a clock that is far ahead", async () => {
  const directory = freshDirectory();
  const restore = (last: number, savedAt = header.savedAt) => {
    const slice = { ...emptySlice, counters: { ...emptySlice.counters, fencingToken: fencingToken(last) } };
    return restoreBackup({ file: fileOf(bytesOf([slice], savedAt)), directory, firstToken: 0 });
  };
  const { message } = await refusal(() => restore(counterMax));
  assert.match(message, `(maximum ${counterMax}): restore an older backup`);
  const restored = await restore(firstTokenMax + 9, wallTime(Date.UTC(9999, 0)));
  assert.is(restored.fencingToken, firstTokenMax + 9 + 2 ** 40);
});

test("every restore of a backup begins above the earlier ones, also if its tokens are far ahead of the time", async () => {
  const high = 1_800_000_000_000_000;
  const at = (seconds: number) => wallTime(header.savedAt + seconds * 1_000);
  const withTokens = (token: number) =>
    fileOf(bytesOf([{ ...emptySlice, counters: { ...emptySlice.counters, fencingToken: fencingToken(token) } }]));
  const restore = (file: string | null, firstToken = 0) =>
    restoreBackup({ file, directory: freshDirectory(), firstToken });
  for (const restored of [
    await restore(withTokens(high)),
    await restore(withTokens(5), high),
    await restore(null, high),
  ]) {
    const [first, second] = [60, 61].map((seconds) => counterOf(restored.restoreId as string, at(seconds)));
    assert.ok((first as number) > Math.max(restored.fencingToken, high));
    assert.is(second, (first as number) + 2 ** 16);
  }
  const uid = (await restore(withTokens(high))).restoreId as string;
  const again = (await restore(withTokens(counterOf(uid, at(0))))).restoreId as string;
  assert.is(counterOf(again, at(60)), counterOf(uid, at(60)), "a backup of the new cluster keeps its head start");
  assert.match((await restore(withTokens(5))).restoreId as string, /^[0-9a-f]{16}$/, "as release 9e4d005c makes it");
});

test("the backup of a stopped node contains its snapshot and all entries of its log", async () => {
  const directory = freshDirectory();
  await restoreBackup({ file: fileOf(small), directory, firstToken: 0 });
  const { storage, table } = await startIn(directory);
  const file = freshFile();
  assert.is(
    (await refusal(() => saveStopped(directory, (write) => createBackup(file, write)))).exitCode,
    exitCodes.unavailable,
  );
  const entries = ["c", "d"].map((name) => apply(table, writeCommand(table, acquire(name, "bert"))));
  storage.receive({ type: "append", hardState: null, entries, replacements: 0, release: [] });
  await storage.stop();
  const { id, savedAt, ...summary } = await saveStopped(directory, (write) => createBackup(file, write));
  const { index, term, fencingToken, leaseId } = table.table;
  const restoreId = restoreIdIn(directory);
  const counters = { index, term, fencingToken, leaseId };
  assert.equal(summary, { clusterId: "test", restoreId, ...counters, leases: 4, locks: 4, waiters: 0 });
  assert.match(
    (await refusal(() => saveStopped(freshDirectory(), (write) => createBackup(file, write)))).message,
    /contains no data of a node/,
  );
});

test("a backup that shrinks while it is read is incomplete", () => {
  const [file, encoder] = [freshFile(), newBackupEncoder()];
  writeFileSync(file, Buffer.concat([encoder.begin(header), encoder.slice(pack(encode(sliceCodec, emptySlice)))]));
  const read = () =>
    readBackup(file, ({ slices }) => {
      truncateSync(file);
      return [...slices];
    });
  assert.throws(read, /the backup ends at byte \d+/);
});

test.run();
