// How the real storage reacts to damaged bytes, missing records, and requests that raft never sends. It stops, or does
// not start. It never returns data that it cannot verify.

import { open } from "lmdb";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, term } from "../../../../src/actors/core/scalars.ts";
import { emptySlice } from "../../../../src/actors/formats/records.ts";
import { exitCodes, type IoActor, StartError } from "../../../../src/host/io-actor.ts";
import { freshDirectory } from "../../../server/transport/actor-context.ts";
import { everyTurn, until } from "../../../support/patience.ts";
import { createRandom, type Random } from "../plans/random.ts";
import type { Said } from "./model-disk.ts";
import { startReal } from "./real-storage.ts";
import { drawAppend, drawSlices, nothingHeld } from "./storage-script.ts";

const test = suite("sim/contracts/storage-rot");

test("entries before the start of the log, and a compaction beyond the snapshot, stop the node", async () => {
  const random = createRandom(1, "never");
  for (const never of ["entries", "compact"]) {
    const said: Said[] = [];
    const { storage, failures } = await startReal(freshDirectory(), said, () => undefined);
    await fill(storage, said, random);
    if (never === "compact") {
      assert.throws(
        () => storage.receive({ type: "compact", through: logIndex(6) }),
        /only entries in a snapshot are compacted/,
      );
    } else {
      storage.receive({ type: "compact", through: logIndex(5) });
      const entry = { index: logIndex(5), term: term(1), command: { type: "noop" } } as const;
      storage.receive({ type: "append", hardState: null, entries: [entry], replacements: 0, release: [] });
      await until("the storage fails", () => failures.length > 0, everyTurn);
      assert.match(failures[0]?.message ?? "", "no gap");
    }
    await storage.stop();
  }
});

test("a missing chunk keeps the node from starting", async () => {
  const dataDir = await filled(3);
  const root = open<Uint8Array>({ path: `${dataDir}/snapshots.mdb`, noSubdir: true, encoding: "binary", maxDbs: 8 });
  const chunks = root.openDB<Uint8Array, never>({ name: "chunks", encoding: "binary" });
  await chunks.remove([...chunks.getKeys()][0] as never);
  await root.close();
  await refuses(dataDir, "a chunk is missing");
});

async function refuses(dataDir: string, why: string): Promise<void> {
  try {
    const { storage } = await startReal(dataDir, [], () => undefined);
    await storage.stop();
  } catch (error) {
    assert.instance(error, StartError, String(error));
    assert.is((error as StartError).exitCode, exitCodes.damagedData);
    return;
  }
  assert.unreachable(`the node starts: ${why}`);
}

/** Writes a log of at least twelve entries, a vote, and a snapshot at 5. */
async function fill({ receive }: IoActor<"storage">, said: readonly Said[], random: Random): Promise<void> {
  const held = nothingHeld(emptySlice);
  while (held.terms.length <= 12) receive(drawAppend(random, held));
  const position = { index: logIndex(5), term: term(held.terms[5] as number) };
  for (const slice of drawSlices(random, position, held.empty)) receive({ type: "snapshotTaken", slice });
  await until("the snapshot is saved", () => said.some(({ message }) => message.type === "snapshotSaved"), everyTurn);
}

/** A data directory with all kinds of records. */
async function filled(seed: number): Promise<string> {
  const dataDir = freshDirectory();
  const said: Said[] = [];
  const { storage } = await startReal(dataDir, said, () => undefined);
  await fill(storage, said, createRandom(seed, "filled"));
  await storage.stop();
  return dataDir;
}

for (const table of ["meta", "chunks"]) {
  test(`a record of ${table} with one bit changed keeps the node from starting`, async () => {
    const random = createRandom(7, table);
    const dataDir = await filled(7);
    for (let attempt = 0; attempt < 12; attempt += 1) {
      const root = open<Uint8Array>({
        path: `${dataDir}/snapshots.mdb`,
        noSubdir: true,
        encoding: "binary",
        maxDbs: 8,
      });
      const records = root.openDB<Uint8Array, never>({ name: table, encoding: "binary" });
      const key = random.pick([...records.getKeys()]) as never;
      const whole = Buffer.from(records.get(key) as Uint8Array);
      const flipped = Buffer.from(whole);
      const at = random.below(flipped.length);
      flipped[at] = (flipped[at] as number) ^ (1 << random.below(8));
      await records.put(key, flipped);
      await root.close();
      await refuses(dataDir, `${table}/${key} is changed at ${at}`);
      const again = open<Uint8Array>({
        path: `${dataDir}/snapshots.mdb`,
        noSubdir: true,
        encoding: "binary",
        maxDbs: 8,
      });
      await again.openDB<Uint8Array, never>({ name: table, encoding: "binary" }).put(key, whole);
      await again.close();
    }
  });
}

test.run();
