// How the benchmark selects its rows and sums up its measurements. Nothing is measured here.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { comparisonsOf, type Row } from "../../../bench/rounds.ts";
import { archiveVersion } from "../../../bench/runtime.ts";
import { isComparable } from "../../../bench/system.ts";
import { peers } from "../../../bench/systems/peers.ts";
import { root } from "../../support/run.ts";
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

test("the clients of a release follow the leader within a region, like those of the checkout", () => {
  const follows = (latencyMs: number) => [peers.release?.open(process.execPath, latencyMs)].flat()[0]?.followsLeader;
  assert.equal([follows(0), follows(30)], [true, false]);
});

test("a release is compared only with the same kind of clients", () => {
  const own = ["lockmgr", "lockmgr, shared sessions", "lockmgr, one lock", "lockmgr, unary"];
  assert.equal(
    ["release a", "release a, shared sessions", "release a, unary"].map((other) =>
      own.filter((name) => isComparable(name, other)),
    ),
    [["lockmgr"], ["lockmgr, shared sessions"], ["lockmgr, unary"]],
  );
});

test("nodes are measured on the major version of Node.js that a release packs", () => {
  const workflow = readFileSync(join(root, ".github/workflows/release.yml"), "utf8");
  assert.match(workflow, `node-version: ${archiveVersion.split(".")[0]}\n`);
});

test.run();
