import { suite } from "uvu";
import * as assert from "uvu/assert";
import { runLoad } from "../../bench/load.ts";
import { limitOf } from "../../bench/machine.ts";
import { comparisonsOf, mediansOf, type Row } from "../../bench/rounds.ts";
import { median, percentile } from "../../bench/statistics.ts";
import { comparisonTable, textOf } from "../../bench/table.ts";

const test = suite("bench/results");

const row = (system: string, pairsPerSecond: number, p99: number): Row => ({
  system,
  nodes: 1,
  clients: 64,
  pairsPerSecond,
  p50: 1,
  p99,
  max: 10,
  serverCpu: Number.NaN,
  generatorCpu: 5,
  limit: null,
  errors: [],
});
/** Three alternating rounds. */
const rows = [row("lockmgr", 100, 4), row("etcd", 200, 4), row("lockmgr", 400, 2)].concat([
  row("etcd", 400, 1),
  row("lockmgr", 300, 9),
  row("etcd", 100, 3),
]);

test("the median of an even number of values is between the middle ones", () => {
  assert.equal([median([3, 1, 2]), median([4, 1, 3, 2])], [2, 2.5]);
});

test("a percentile is one of the values", () => {
  const sorted = Array.from({ length: 100 }, (_, place) => place + 1);
  assert.equal(
    [0, 0.5, 0.99, 1].map((share) => percentile(sorted, share)),
    [1, 51, 100, 100],
  );
});

test("the rounds of a system are summed up by their medians", () => {
  assert.equal(
    mediansOf(rows).map(({ system, pairsPerSecond, p99 }) => [system, pairsPerSecond, p99]),
    [
      ["lockmgr", 300, 4],
      ["etcd", 200, 3],
    ],
  );
});

test("a ratio is that of the medians, and its spread that of the rounds", () => {
  const comparisons = comparisonsOf(rows, ["etcd"]);
  assert.equal(comparisons[0]?.throughput, { ofMedians: 1.5, lowest: 0.5, highest: 3 });
  assert.is(
    textOf(comparisonTable(comparisons)),
    `ratio           nodes  clients             pairs/s                 p50                 p99  server CPU
lockmgr ÷ etcd      1       64  1.50 (0.50 – 3.00)  1.00 (1.00 – 1.00)  1.33 (1.00 – 3.00)   – (– – –)`,
  );
});

test("with a rate, clients together begin no more pairs than that", async () => {
  const client = { acquire: async () => undefined, release: async () => undefined };
  const { latencies, spanMs } = await runLoad([client, client, client, client], {
    warmUpMs: 0,
    measureMs: 200,
    rate: 100,
    pids: [],
  });
  assert.ok(latencies.length >= 4 && latencies.length <= spanMs / 10 + 4, `${latencies.length} in ${spanMs} ms`);
});

test("the limit is the load generator, the machine or other programs", () => {
  const usage = { servers: 500, generator: 500, busy: 1_000, total: 2_000 };
  const cases = [usage, { ...usage, generator: 950, busy: 1_450 }, { ...usage, servers: 1_450, busy: 1_950 }];
  assert.equal(
    [...cases, { ...usage, busy: 1_300 }].map((each) => limitOf(each, 1_000)),
    [null, "load generator", "machine", "other programs"],
  );
});

test.run();
