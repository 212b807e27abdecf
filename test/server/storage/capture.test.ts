// How a snapshot that is being taken waits for the disk.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, term } from "../../../src/actors/core/scalars.ts";
import { emptySlice } from "../../../src/actors/formats/records.ts";
import type { Change } from "../../../src/storage/database.ts";
import { captureSnapshots } from "../../../src/storage/snapshot/capture.ts";
import { openCatalog } from "../../../src/storage/snapshot/catalog.ts";
import { openCompressor } from "../../../src/storage/snapshot/compression.ts";
import { freshDirectory, settingsOf, testContext } from "../transport/actor-context.ts";

const test = suite("storage/capture");

/** Takes a snapshot whose commits end only when the test says so. */
function startCapture() {
  const room = testContext<"storage">(settingsOf({ dataDir: freshDirectory() }));
  const changes: Change[] = [];
  const stored: string[] = [];
  const chunks = { get: () => undefined };
  const catalog = openCatalog({ chunks } as never, { snapshot: null, nextGeneration: 1 } as never);
  let running: Promise<void> = Promise.resolve();
  const capture = captureSnapshots({
    context: room,
    catalog,
    compressor: openCompressor(),
    enqueue: (change) => void changes.push(change),
    inTurn: (task) => {
      running = running.then(task);
    },
  });
  const take = async (slice: number): Promise<void> => {
    capture.take({ ...emptySlice, position: { index: logIndex(7), term: term(1) }, slice, last: false });
    await running;
  };
  const write = (change: Change): void =>
    change.write({ put: (_, key) => void stored.push(String(key)), remove: () => undefined });
  const ready = () => room.posted.filter(({ message }) => message.type === "readyForSlice").length;
  return { capture, changes, stored, take, write, ready };
}

test("at most eight slices wait for the disk", async () => {
  const { changes, take, ready } = startCapture();
  let taken = 0;
  for (; taken === ready(); taken += 1) await take(taken);
  assert.is(taken, 8);
  for (const { done } of changes) done();
  assert.is(ready(), 8);
});

test("slices of a snapshot that has been replaced are not stored", async () => {
  const { capture, changes, stored, take, write } = startCapture();
  await take(0);
  await take(1);
  write(changes[0] as Change);
  capture.discard({ put: () => undefined, remove: () => undefined });
  write(changes[1] as Change);
  assert.equal(stored, ["1,0"]);
});

test.run();
