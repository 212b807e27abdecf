// Damages a log on disk in every way that a power failure or a bad disk can, and reads it again.

import fs, { copyFileSync, cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Entry, HardState } from "../../../src/actors/core/messages.ts";
import { logIndex, nodeId, requestId, term } from "../../../src/actors/core/scalars.ts";
import { MalformedError } from "../../../src/host/codec/errors.ts";
import { encode } from "../../../src/host/codec/schema.ts";
import { newHardState, withLog } from "../../../src/storage/load.ts";
import { firstBatchAt, logFileBytes, readLogFile, sectorsOf } from "../../../src/storage/log-file.ts";
import { startStorage } from "../../../src/storage/start.ts";
import {
  createLog,
  type LogBatch,
  logBatch,
  openLog,
  readLog,
  readLogInTurns,
} from "../../../src/storage/write-ahead-log.ts";
import { createRandom, type Random } from "../../model/sim/plans/random.ts";
import { freshDirectory, settingsOf, testContext } from "../transport/actor-context.ts";

const test = suite("storage/write-ahead-log");

const sectorBytes = 512;

const entry = (index: number, of: number, bytes: number): Entry => ({
  index: logIndex(index),
  term: term(of),
  command: {
    type: "write",
    requestId: requestId("x".repeat(bytes)),
    committedAtArrival: logIndex(0),
    attempt: 1,
    write: { type: "endLease", lease: 1 as never },
  },
});

/** A path for a log, in a directory that exists. */
function newPath(): string {
  const directory = freshDirectory();
  mkdirSync(directory, { recursive: true });
  return join(directory, "log");
}

/** The log that a correct implementation returns after these batches. */
interface Model {
  hardState: HardState;
  entries: Entry[];
}

const contentsOf = (directory: string): Model => {
  const { hardState, entries } = readLog(directory);
  return { hardState, entries };
};

/** Draws a batch, and applies it to the model. */
function drawBatch(random: Random, model: Model, bytesMax: number, restartChance = 0.05): Omit<LogBatch, "number"> {
  if (random.chance(0.3)) model.hardState = { term: term(random.below(99)), votedFor: nodeId("b") };
  const isRestart = random.chance(restartChance);
  const last = model.entries.at(-1)?.index ?? 0;
  const first = isRestart ? last + 100 : last + 1 - random.below(Math.min(3, model.entries.length + 1));
  const entries = Array.from({ length: random.below(4) }, (_, at) =>
    entry(first + at, random.below(9), 1 + random.below(bytesMax)),
  );
  if (isRestart) model.entries = [];
  if (entries.length > 0) model.entries = [...model.entries.filter(({ index }) => index < first), ...entries];
  return { hardState: model.hardState, isRestart, entries, last: model.entries.at(-1)?.index ?? logIndex(0) };
}

const filesIn = (directory: string): string[] => readdirSync(directory).filter((name) => name.endsWith(".log"));

/** A power failure during a write: each sector that has changed is on disk or not. */
function tear(random: Random, before: string, after: string, torn: string): void {
  cpSync(after, torn, { recursive: true });
  const keeps = random.pick([0.1, 0.5, 0.9]);
  for (const name of filesIn(after)) {
    const bytes = readFileSync(join(after, name));
    const old = filesIn(before).includes(name) ? readFileSync(join(before, name)) : Buffer.alloc(0);
    for (let at = 0; at < old.length; at += sectorBytes) {
      if (!random.chance(keeps)) old.copy(bytes, at, at, at + sectorBytes);
    }
    writeFileSync(join(torn, name), bytes);
  }
}

test("after a power failure during a write, the log contains everything before it, or also the write", async () => {
  for (let seed = 1; seed <= 6; seed++) {
    const random = createRandom(seed, "torn");
    const log = newPath();
    const [before, torn] = [`${log}.before`, `${log}.torn`];
    await createLog(log, newHardState);
    let model: Model = { hardState: newHardState, entries: [] };
    for (let round = 0; round < 15; round++) {
      // The start removes an incomplete batch.
      await openLog(log, readLog(log)).close();
      cpSync(log, before, { recursive: true });
      const former = structuredClone(model);
      const running = openLog(log, readLog(log));
      await running.write(drawBatch(random, model, 2_000));
      await running.close();
      assert.equal(contentsOf(log), model, `seed ${seed}, round ${round}`);
      tear(random, before, log, torn);
      const survived = contentsOf(torn);
      const isComplete = JSON.stringify(survived) === JSON.stringify(model);
      assert.equal(survived, isComplete ? model : former, `seed ${seed}, round ${round}`);
      // Continues with what the power failure has left.
      rmSync(log, { recursive: true });
      cpSync(torn, log, { recursive: true });
      for (const name of [before, torn]) rmSync(name, { recursive: true });
      model = survived;
    }
  }
});

test("a changed bit is found wherever it is, or changes nothing", async () => {
  const random = createRandom(1, "bits");
  const log = newPath();
  await createLog(log, newHardState);
  const running = openLog(log, readLog(log));
  const model: Model = { hardState: newHardState, entries: [] };
  for (let round = 0; round < 12; round++) await running.write(drawBatch(random, model, 700));
  await running.close();
  const file = join(log, "0000000001.log");
  const whole = readFileSync(file);
  const used = whole.findLastIndex((byte) => byte !== 0) + 1;
  let found = 0;
  for (let at = 0; at < used; at += 7) {
    const bytes = Buffer.from(whole);
    bytes[at] = (bytes[at] as number) ^ (1 << random.below(8));
    writeFileSync(file, bytes);
    try {
      assert.equal(contentsOf(log), model, `byte ${at}`);
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      found++;
    }
  }
  assert.ok(found > used / 7 / 2, `${found} of ${used / 7}`);
});

test("a missing sector is damage before another batch, and a torn write in the last one", async () => {
  const log = newPath();
  await createLog(log, newHardState);
  const running = openLog(log, readLog(log));
  for (const index of [1, 2, 3]) {
    const batch = {
      hardState: newHardState,
      isRestart: false,
      entries: [entry(index, 1, 3_000)],
      last: logIndex(index),
    };
    await running.write(batch);
  }
  await running.close();
  const file = join(log, "0000000001.log");
  const whole = readFileSync(file);
  // After the first sector and the first batch, the batches have 7 sectors each.
  const sectorOf = (batch: number, sector: number): number => (2 + 7 * (batch - 1) + sector) * sectorBytes;
  const withoutSector = (at: number): Buffer => Buffer.from(whole).fill(0, at, at + sectorBytes);
  for (const sector of [0, 3]) {
    writeFileSync(file, withoutSector(sectorOf(2, sector)));
    assert.throws(() => readLog(log), /the batch at byte \d+ is damaged/);
    const torn = withoutSector(sectorOf(3, sector));
    writeFileSync(file, torn);
    assert.is(readLog(log).entries.length, 2);
    // A client may have sent bytes that look like a batch.
    whole.copy(torn, sectorOf(3, 4), sectorBytes, 2 * sectorBytes);
    writeFileSync(file, torn);
    assert.is(readLog(log).entries.length, 2);
  }
});

test("a log of several files is read in order, also with batches that are larger than a file", async () => {
  const random = createRandom(2, "files");
  const log = newPath();
  await createLog(log, newHardState);
  const model: Model = { hardState: newHardState, entries: [] };
  for (let restart = 0; restart < 3; restart++) {
    const running = openLog(log, readLog(log));
    for (let round = 0; round < 6; round++) await running.write(drawBatch(random, model, logFileBytes, 0));
    await running.close();
    assert.equal(contentsOf(log), model);
  }
  const names = filesIn(log);
  assert.ok(names.length > 5);
  // The last file with a batch is the one before the file that was created in advance.
  for (const at of [2, names.length - 2]) {
    const copy = newPath();
    cpSync(log, copy, { recursive: true });
    rmSync(join(copy, names[at] as string));
    assert.throws(() => readLog(copy), /log file \d+ is missing/);
  }
});

test("while a long log is read in turns, other work of the thread goes on", async () => {
  const log = newPath();
  await createLog(log, newHardState);
  const running = openLog(log, readLog(log));
  for (let index = 1; index <= 4; index += 1) {
    const entries = [entry(index, 1, 300_000)];
    await running.write({ hardState: newHardState, isRestart: false, entries, last: logIndex(index) });
  }
  await running.close();
  let turns = 0;
  let other = setImmediate(function count() {
    turns += 1;
    other = setImmediate(count);
  });
  const { entries } = await readLogInTurns(log, false);
  clearImmediate(other);
  assert.equal([entries.length, turns], [4, 4]);
});

test("a log that was cut short is damage: within a file, within a large batch, and by whole files", async () => {
  const log = newPath();
  await createLog(log, newHardState);
  const running = openLog(log, readLog(log));
  for (const [index, bytes] of [100, 2 * logFileBytes].entries()) {
    const entries = [entry(index + 1, 1, bytes)];
    await running.write({ hardState: newHardState, isRestart: false, entries, last: logIndex(index + 1) });
  }
  await running.close();
  const [, second, third] = filesIn(log) as [string, string, string];
  for (const [cut, problem] of [
    [(copy: string) => fs.truncateSync(join(copy, second), 8_000), /log file 2: it was cut short: it has 8000 bytes/],
    [(copy: string) => fs.truncateSync(join(copy, second), logFileBytes + 512), /log file 2: it was cut short/],
    [(copy: string) => [second, third].map((name) => rmSync(join(copy, name))), /log file 2 is missing or empty/],
    [(copy: string) => filesIn(copy).map((name) => rmSync(join(copy, name))), /the log with term and vote is missing/],
  ] as const) {
    const copy = newPath();
    cpSync(log, copy, { recursive: true });
    cut(copy);
    assert.throws(() => readLog(copy), problem);
  }
  assert.is(readLog(log).entries.length, 2);
});

test("a gap is damage: between the batches of two files, and between the snapshot and the log", async () => {
  const [shorter, longer] = [newPath(), newPath()];
  for (const [log, sizes] of [
    [shorter, [100, 2 * logFileBytes]],
    [longer, [100, 100, 2 * logFileBytes]],
  ] as const) {
    await createLog(log, newHardState);
    const running = openLog(log, readLog(log));
    for (const [index, bytes] of sizes.entries()) {
      const entries = [entry(index + 1, 1, bytes)];
      await running.write({ hardState: newHardState, isRestart: false, entries, last: logIndex(index + 1) });
    }
    await running.close();
  }
  const second = filesIn(longer)[1] as string;
  copyFileSync(join(longer, second), join(shorter, second));
  assert.throws(() => readLog(shorter), /batch 3 is missing from the log/);

  const whole = readLog(longer);
  const database = { snapshot: null, leftovers: [], nextGeneration: 1 };
  assert.is(withLog(database, whole).entries.length, 3);
  const withoutFirst = { ...whole, entries: whole.entries.slice(1) };
  assert.throws(() => withLog(database, withoutFirst), /entries 1 to 1 are neither in the log nor in a snapshot/);
});

test("a file of release 9e4d005c that ends within a large batch has a torn write, and the log continues", async () => {
  const log = newPath();
  await createLog(log, newHardState);
  const batch = (index: number, bytes: number) => ({
    hardState: newHardState,
    isRestart: false,
    entries: [entry(index, 1, bytes)],
    last: logIndex(index),
  });
  const first = openLog(log, readLog(log));
  await first.write(batch(1, 100));
  await first.close();
  // That release writes the batch to the next file, which grows as the write proceeds.
  const second = join(log, "0000000002.log");
  const created = readFileSync(second);
  const body = encode(logBatch, { ...batch(2, 3 * logFileBytes), number: 3 });
  const written = Buffer.concat([
    created.subarray(0, firstBatchAt),
    sectorsOf(body, readLogFile(created).id, firstBatchAt),
  ]);
  for (const size of [logFileBytes, 2.5 * logFileBytes]) {
    writeFileSync(second, written.subarray(0, size));
    assert.is(readLog(log).last, 1);
  }
  const continued = openLog(log, readLog(log));
  await continued.write(batch(2, 2 * logFileBytes));
  await continued.close();
  assert.is(readLog(log).last, 2);
  fs.truncateSync(second, 2 * logFileBytes);
  assert.throws(() => readLog(log), /log file 2: it was cut short/);
});

test("a file is deleted only when the next one has a durable batch, and after a restart of the log", async () => {
  const log = newPath();
  await createLog(log, newHardState);
  const running = openLog(log, readLog(log));
  const append = (index: number) =>
    running.write({
      hardState: newHardState,
      isRestart: false,
      entries: [entry(index, 1, 600_000)],
      last: logIndex(index),
    });
  await append(1);
  await append(2);
  const flushes: (() => void)[] = [];
  const delayed = ((file, callback) => void flushes.push(() => fs.fsync(file, callback))) as typeof fs.fdatasync;
  await withFlush(delayed, async () => {
    const third = append(3);
    while (flushes.length === 0) await new Promise(setImmediate);
    running.compact(logIndex(2));
    assert.ok(filesIn(log).includes("0000000002.log"), "a power failure now would leave only this file");
    flushes[0]?.();
    await third;
  });
  running.compact(logIndex(2));
  assert.is(filesIn(log)[0], "0000000003.log");
  await append(4);
  await running.write({ hardState: newHardState, isRestart: true, entries: [], last: logIndex(9) });
  assert.is(filesIn(log)[0], "0000000004.log");
  await running.close();
  assert.equal(contentsOf(log), { hardState: newHardState, entries: [] });
});

test("a start that was interrupted leaves nothing behind", async () => {
  const log = newPath();
  mkdirSync(log);
  writeFileSync(join(log, "0000000001.log"), "incomplete");
  await createLog(log, newHardState);
  const running = openLog(log, readLog(log));
  await running.close();
  copyFileSync(join(log, "0000000002.log"), join(log, "0000000002.log.new"));
  assert.equal(contentsOf(log), { hardState: newHardState, entries: [] });
});

/** Replaces the flush of files while `run` runs. */
async function withFlush(flush: typeof fs.fdatasync, run: () => Promise<void>): Promise<void> {
  const { fdatasync } = fs;
  fs.fdatasync = flush;
  syncBuiltinESMExports();
  try {
    await run();
  } finally {
    fs.fdatasync = fdatasync;
    syncBuiltinESMExports();
  }
}

test("a start flushes what an earlier process may have left in the page cache", async () => {
  const log = newPath();
  await createLog(log, newHardState);
  const calls: string[] = [];
  const { writeSync, fdatasyncSync } = fs;
  fs.writeSync = ((...given: Parameters<typeof writeSync>) => {
    calls.push("write");
    return writeSync(...given);
  }) as typeof writeSync;
  fs.fdatasyncSync = (file) => {
    calls.push("flush");
    fdatasyncSync(file);
  };
  syncBuiltinESMExports();
  const running = openLog(log, readLog(log));
  Object.assign(fs, { writeSync, fdatasyncSync });
  syncBuiltinESMExports();
  // After a failed flush, the page cache considers the data clean, so a flush without a write would do nothing.
  assert.equal(calls, ["write", "flush"]);
  await running.close();
});

const vote = {
  type: "append",
  hardState: { term: term(3), votedFor: nodeId("b") },
  entries: [],
  replacements: 0,
  release: [{ type: "send", to: nodeId("b"), message: { type: "voteResponse", term: term(3), granted: true } }],
} as const;

test("nothing is acknowledged before the flush has returned", async () => {
  const context = testContext<"storage">(settingsOf({ dataDir: freshDirectory() }));
  const storage = await startStorage(context);
  await context.message("raft", "loaded");
  const flushes: (() => void)[] = [];
  const delayed = ((file, callback) => void flushes.push(() => fs.fsync(file, callback))) as typeof fs.fdatasync;
  await withFlush(delayed, async () => {
    storage.receive(vote);
    const acknowledged = () =>
      context.posted.filter(({ to, message }) => to === "peers" || message.type === "persisted");
    while (flushes.length === 0 && acknowledged().length === 0) await new Promise(setImmediate);
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
    assert.equal(acknowledged(), []);
    flushes[0]?.();
    await context.message("peers", "send");
  });
  await storage.stop();
});

test("a flush that fails stops the node, and is not repeated", async () => {
  const context = testContext<"storage">(settingsOf({ dataDir: freshDirectory() }));
  const storage = await startStorage(context);
  await context.message("raft", "loaded");
  let flushes = 0;
  const failing = ((_file, callback) => {
    flushes++;
    setImmediate(callback, Object.assign(new Error("EIO: i/o error, fdatasync"), { code: "EIO" }));
  }) as typeof fs.fdatasync;
  await withFlush(failing, async () => {
    storage.receive(vote);
    assert.match((await context.failure()).message, "EIO");
    storage.receive(vote);
    await storage.stop();
  });
  assert.is(flushes, 1);
  assert.not(context.posted.some(({ to }) => to === "peers"));
});

test.run();
