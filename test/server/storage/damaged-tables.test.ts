// Damage that no checksum of a value shows: missing and misplaced rows. Also the damaged file of absences.

import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import * as assert from "uvu/assert";
import { millis } from "../../../src/actors/core/scalars.ts";
import { emptySlice } from "../../../src/actors/formats/records.ts";
import { MalformedError } from "../../../src/host/codec/errors.ts";
import { text } from "../../../src/host/codec/schema.ts";
import type { Tables } from "../../../src/storage/database.ts";
import { HistoryFile, type Table } from "../../../src/storage/history/file.ts";
import { HistoryActor } from "../../../src/storage/history/history.ts";
import { historyPathIn } from "../../../src/storage/history/path.ts";
import { Timeline } from "../../../src/storage/history/timeline.ts";
import type { SnapshotRecord } from "../../../src/storage/load.ts";
import { openCatalog } from "../../../src/storage/snapshot/catalog.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { settingsOf, testContext } from "../transport/actor-context.ts";

const test = suite("storage: damaged tables");

const isDamage = (message: RegExp) => (error: Error) => error instanceof MalformedError && message.test(error.message);

/** Each gets the key of the only row. */
const damages: Readonly<Record<string, (table: Table, key: Buffer) => unknown>> = {
  "is missing": (table, key) => table.removeSync(key),
  "has the wrong key": (table, key) => {
    const row = Buffer.from(table.getBinary(key) ?? []);
    table.putSync(Buffer.from(key).fill(1, 7, 8), row);
  },
  // LMDB ignores the start of a range only in a damaged tree.
  "are out of order": (table, key) => Object.assign(table, { getKeys: () => [key] }),
};

for (const [problem, damage] of Object.entries(damages)) {
  test(`the history is damaged if its check says "${problem}"`, async () => {
    const file = new HistoryFile(join(temporaryDirectory(), "history"));
    const period = { since: 5, until: 6 };
    const kind = { codec: text, periodOf: () => period, nameOf: String, identityOf: () => null, merged: () => null };
    const timeline = new Timeline<string>(file, "rare", kind);
    const rows = () => timeline.candidates("job", period).flatMap((each) => [...each].map(({ row }) => row));
    try {
      timeline.put("job", 1);
      assert.equal(rows(), ["job"]);
      const table = file.table("rare");
      damage(table, Buffer.from([...table.getKeys()].at(-1) ?? []));
      assert.throws(() => [rows(), timeline.removeOldest(7), timeline.removeOldest(7)], isDamage(new RegExp(problem)));
    } finally {
      await file.close();
    }
  });
}

test("a missing chunk is damage, unless its snapshot has been replaced", () => {
  const snapshot = { generation: 2, chunks: 1, position: emptySlice.position } as SnapshotRecord;
  const tables = { chunks: new Map() } as unknown as Tables;
  const { readBody } = openCatalog(tables, { snapshot, nextGeneration: 3 } as Parameters<typeof openCatalog>[1]);
  assert.is(readBody({ ...snapshot, generation: 1 }, 0), null);
  assert.throws(() => readBody(snapshot, 0), isDamage(/^chunk 0 of the snapshot at 0 is missing$/));
});

test("a damaged file of absences causes a warning", async () => {
  const dataDir = temporaryDirectory();
  const folder = dirname(historyPathIn(dataDir));
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "absences"), "no absences");
  const { config } = settingsOf();
  const node = { ...config.node, history: { ageMsMax: millis(86_400_000), bytesMax: 256 << 20 } };
  const context = testContext<"history">(settingsOf({ dataDir, config: { ...config, node } }));
  const actor = new HistoryActor(context);
  await until("it is logged", () => context.logged.length > 0).finally(() => actor.stop());
  assert.equal(
    context.logged.map(({ msg }) => msg),
    ["cannot read the earlier absences of this node"],
  );
});

test.run();
