// How the benchmark selects its rows and sums up its measurements. Nothing is measured here.

import * as assert from "uvu/assert";
import { comparisonsOf, type Row } from "../../../bench/rounds.ts";
import { readOptions } from "../../../bench/small/options.ts";
import { isComparable } from "../../../bench/system.ts";
import { sampleTable } from "../../../bench/table.ts";
import { suite } from "../../support/suite.ts";

const test = suite("bench figures");

test("clients of one lock are compared only with clients of one lock", () => {
  const rest = {
    nodes: 1,
    clients: 64,
    p50: 1,
    p99: 1,
    max: 1,
    serverCpu: 1,
    generatorCpu: 1,
    restingShare: 0,
    limit: null,
    errors: [],
  };
  const rates = { lockmgr: 6_000, "lockmgr, one lock": 900, etcd: 3_000, "etcd, one lock": 300 };
  const rows = Object.entries(rates).map(([system, pairsPerSecond]): Row => ({ ...rest, system, pairsPerSecond }));
  assert.equal(
    comparisonsOf(rows, ["etcd", "etcd, one lock"]).map((each) => [each.own, each.system, each.throughput.ofMedians]),
    [
      ["lockmgr", "etcd", 2],
      ["lockmgr, one lock", "etcd, one lock", 3],
    ],
  );
});

test("a release and grpc-js are compared only with the same kind of clients", () => {
  const own = ["lockmgr", "lockmgr, shared sessions", "lockmgr, one lock", "lockmgr, unary"];
  assert.equal(
    ["release a", "release a, shared sessions", "grpc-js, unary"].map((other) =>
      own.filter((name) => isComparable(name, other)),
    ),
    [["lockmgr"], ["lockmgr, shared sessions"], ["lockmgr, unary"]],
  );
});

test("a question has the medians of both sides and their ratio, whichever side was read first", () => {
  const samples = (question: string, side: string, values: readonly number[]) =>
    values.map((value) => ({ question, side, unit: "MiB", value }));
  const all = [
    ...samples("compared", "etcd", [50, 40, 100]),
    ...samples("alone", "lockmgr", [1.5]),
    ...samples("compared", "lockmgr", [150, 160, 100]),
    ...samples("compared", "release", [300, 160, 200]),
  ];
  assert.equal(sampleTable(all).slice(1), [
    ["compared", "150 MiB", "etcd", "50.0 MiB", "3.00 (1.00 – 4.00)"],
    ["compared", "150 MiB", "release", "200 MiB", "0.75 (0.50 – 1.00)"],
    ["alone", "1.50 MiB"],
  ]);
});

for (const [args, error] of [
  [["--rows", "start,disk"], /unknown name disk; use start, run, /],
  [["--against", "redis"], /unknown name redis; use etcd, release, grpc-js$/],
  [["--later", "0"], /--later must be a positive number up to 3600, not 0/],
] as const) {
  test(`small rejects ${args.join(" ")}`, () => assert.throws(() => readOptions(["small", ...args]), error));
}

test.run();
