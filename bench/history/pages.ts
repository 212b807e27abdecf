// How long the store needs for a page of one lock: in a full history, and in one with a tenth of its records. It writes
// the files directly, because a node's budget would need days to fill them.

import { join } from "node:path";
import { fencingToken, logIndex, term, wallTime } from "../../src/actors/core/scalars.ts";
import type { HistoryBatch, HistoryQuery, HoldRecord } from "../../src/actors/formats/history.ts";
import { type HistoryStore, openHistoryStore } from "../../src/storage/history/store.ts";
import { removeDirectory, temporaryDirectory } from "../../test/support/nodes/node-process.ts";
import { median } from "../statistics.ts";
import { grouped, type Sample } from "../table.ts";

const batchRecords = 2_000;
const pageRecords = 100;
const pagesPerRound = 200;
const ageMsMax = 7 * 86_400_000;
const firstAt = Date.now() - ageMsMax / 2;
const timeOf = (index: number) => wallTime(firstAt + 10 * index);

/** Every tenth hold is one of the measured lock. All others have a name of their own. */
const holdOf = (index: number): HoldRecord => ({
  type: "hold",
  lock: index % 10 === 0 ? "measured" : `order/${index}`,
  mode: "exclusive",
  owner: `worker-${index % 256}`,
  principal: "",
  beganAt: timeOf(index - 1),
  endedAt: timeOf(index),
  waitedMs: 0,
  index: logIndex(index),
  tier: "routine",
  token: fencingToken(index),
  how: "released",
  forcedBy: "",
  reason: "",
});

function batchAfter(after: number): HistoryBatch {
  const last = after + batchRecords;
  return {
    after: logIndex(after),
    wasAway: false,
    since: timeOf(after),
    position: {
      index: logIndex(last),
      term: term(1),
      at: timeOf(last),
      lastAt: timeOf(last),
      open: [],
      othersSince: null,
    },
    records: Array.from({ length: batchRecords }, (_, place) => holdOf(after + place + 1)),
    tallies: [],
  };
}

const queryUntil = (index: number): HistoryQuery => ({
  lock: "measured",
  prefix: "",
  since: wallTime(0),
  until: timeOf(index),
  limit: pageRecords,
  after: "",
});

/** Writes until the store has so many records, or has to remove some. Returns how many it has written. */
function fill(store: HistoryStore, recordsMax: number): number {
  let records = 0;
  const isFull = () => store.list(queryUntil(records)).gaps.some(({ kind }) => kind === "removed");
  for (; records < recordsMax && !isFull(); records += batchRecords) store.write(batchAfter(records));
  console.log(`${grouped(records)} records take ${grouped(store.bytes() / 2 ** 20)} MiB`);
  return records;
}

/** The median for pages all over the newer half of the history. */
function pageMs(store: HistoryStore, records: number): number {
  const times = Array.from({ length: pagesPerRound }, (_, page) => {
    const query = queryUntil(Math.ceil(records * (1 - page / pagesPerRound / 2)));
    const startedAt = performance.now();
    const { length } = store.list(query).records;
    if (length !== pageRecords) throw new Error(`a page has ${length} records instead of ${pageRecords}`);
    return performance.now() - startedAt;
  });
  return median(times);
}

export async function measurePages({ bytesMax, rounds }: { bytesMax: number; rounds: number }): Promise<Sample[]> {
  const directory = temporaryDirectory();
  const filled = (side: string, recordsMax: number) => {
    const store = openHistoryStore(join(directory, `${side}.mdb`), { bytesMax, ageMsMax });
    return { side, store, records: fill(store, recordsMax) };
  };
  const full = filled("lockmgr", Number.POSITIVE_INFINITY);
  const sides = [full, filled("a tenth", full.records / 10)];
  const question = `a page of ${pageRecords} holds in a full history`;
  const round = () =>
    sides.map(({ side, store, records }) => ({ question, side, unit: "ms", value: pageMs(store, records) }));
  // The first round compiles the code.
  round();
  const samples = Array.from({ length: rounds }, round).flat();
  for (const { store } of sides) await store.close();
  removeDirectory(directory);
  return samples;
}
